# The hidden steps of docs/scripts.md.

. "$repository/tests/suite/docs/guide.sh"

# Writes the script of the page, and a validator that compares the sizes of two buckets.
create_validator() {
    cat >delete-post <<'END'
rm "$BOLTFS_MOUNT/posts/3"
boltfs commit --output trial.db "$BOLTFS_MOUNT"
trap 'rm trial.db' EXIT
./validate trial.db
END
    cat >validate <<'END'
#!/bin/sh
posts=$(boltfs ls "$1" posts | wc -l) entries=$(boltfs ls "$1" posts_by_author | wc -l)
[ "$posts" = "$entries" ] || { echo "posts_by_author has $entries entries for $posts posts"; exit 1; }
END
    chmod +x validate
}
