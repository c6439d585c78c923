# Bash functions for the tests that follow a hint.

# ask COMMAND...: runs the command, which may fail, and keeps its output for `follow`.
ask() {
    "$@" >said 2>&1 || true
}

# follow WORDS [SED_SCRIPT]: runs the command on the first line with WORDS. The sed script fills in
# its placeholders.
follow() {
    local line
    line=$(grep -m1 -F -- "$1" said) || { cat said >&2; return 3; }
    line=${line#*"$1"}
    eval "$(sed "${2-}" <<<"${line#*: }")"
}

# leave_journal NAME [OPTION...]: leaves NAME.boltfs-journal, in which b/k of db is `new`.
leave_journal() {
    boltfs db mnt "${@:2}"
    printf new >mnt/b/k
    sync mnt/b/k
    cp "$1.boltfs-journal" kept
    boltfs umount --discard mnt
    mv kept "$1.boltfs-journal"
}

# put_new: sets b/k to `new`.
put_new() {
    printf new | boltfs put db b/k
}

# commit_behind PATH: empties the key PATH, as a program does that knows nothing of the journal.
commit_behind() {
    cp db other
    boltfs put --no-strict other "$1" /dev/null
    cat other >db
    rm other
}

# add_ids: adds the bucket `ids`, with the IDs 1 and 2 and the sequence 2.
add_ids() {
    for id in 1 2; do
        boltfs put -p db "ids/$(boltfs name --int $id)" <<<x
    done
    boltfs sequence db ids 2
}
