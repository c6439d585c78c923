# The hidden steps of docs/programs.md.

. "$repository/tests/docs/judges.sh"

# The name is 4 bytes longer, and so is the message around it.
only_the_node_id_is_new() {
    gzip -dc "$fixtures/programs/vault.db.gz" >"$scratch/vault.db"
    bbolt_finds vault.db "$scratch/vault.db" \
        '/^config\/latest_config\t/s/\\x15\\x12\\x03one/\\x19\\x12\\x07vault-1/'
}
