# The hidden steps of docs/guide.md.

. "$repository/tests/suite/docs/judges.sh"

fresh() {
    cp examples/app.db db
    mkdir mnt
    mask 'since 20…' 'since DATE'
}

# Checks the kinds of names that app.db lacks.
escaped_and_long_names_work() {
    local long
    long=$(printf 'long%.0s' {1..100})
    boltfs load "$scratch/names.db" <<END
{"path":"b/0x612f6225","text":"slash "}
{"path":"b/0x6368756e6b00","text":"chunk "}
{"path":"b/0x0a1b","text":"binary "}
{"path":"b/$long","text":"long"}
END
    boltfs "$scratch/names.db" -- sh -c \
        'cd "$BOLTFS_MOUNT"/b && cat a%2Fb%25 chunk%00 0x0a1b long*%~*' |
        grep -x 'slash chunk binary long'
}

# Changes the node ID in the raft configuration of a real Vault.
nested_field_of_vault_can_be_changed() {
    gzip -dc "$fixtures/programs/vault.db.gz" >"$scratch/vault.db"
    boltfs --values all "$scratch/vault.db" mnt
    jq '."2"."2" = "vault-1"' mnt/config/latest_config >"$scratch/config.json"
    mv "$scratch/config.json" mnt/config/latest_config
    boltfs umount --strict mnt
    boltfs cat "$scratch/vault.db" config/latest_config |
        cmp - <(printf '\b\1\22\31\22\7vault-1\32\016127.0.0.1:8201')
}
