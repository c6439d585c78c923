# The hidden steps of docs/damage.md.

. "$repository/tests/suite/docs/judges.sh"

# Copies the sample to db, with zeros in one page, as after a lost write. Page 3 is the root, and
# page 2 the bucket `comments`. Do not give db to bbolt: its check can run for minutes on such a page.
copy_without_page() { # NUMBER
    cp examples/app.db db
    dd if=/dev/zero of=db bs=4096 seek="$1" count=1 conv=notrunc
    cp db "$scratch/damaged"
}

# Makes a backup of the sample, without the bucket `settings` that its last commit has created.
back_up_without_settings() {
    boltfs dump examples/app.db | boltfs load yesterday.db
    boltfs rm -r yesterday.db settings
}

# Copies the sample to db, and lets the real bbolt delete users/bob.
copy_without_bob() {
    cp examples/app.db db
    echo '[[{"do": "delete", "path": ["7573657273"], "key": "626f62"}]]' >"$scratch/edits"
    "$oracle" edit db "$scratch/edits"
    not boltfs cat db users/bob
}
