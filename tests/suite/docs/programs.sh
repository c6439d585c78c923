# The hidden steps of docs/programs.md.

. "$repository/tests/suite/docs/judges.sh"

# The name is 4 bytes longer, and so is the message around it.
only_the_node_id_is_new() {
    gzip -dc "$fixtures/programs/vault.db.gz" >"$scratch/vault.db"
    bbolt_finds vault.db "$scratch/vault.db" \
        '/^config\/latest_config\t/s/\\x15\\x12\\x03one/\\x19\\x12\\x07vault-1/'
}

# The 8 bytes before the JSON stay as they are.
only_the_subnet_is_new() {
    gzip -dc "$fixtures/programs/docker.db.gz" >"$scratch/local-kv.db"
    bbolt_finds local-kv.db "$scratch/local-kv.db" 's/10\.20\.0\./192.168.77./g'
    bbolt_finds local-kv.db.bak "$scratch/local-kv.db"
}

# One byte differs: the last of the entry.
only_the_type_is_new() {
    gzip -dc "$fixtures/programs/nomad-raft.db.gz" >"$scratch/raft.db"
    bbolt_finds raft.db "$scratch/raft.db" '\,^logs/0x0+9\t,s/Type\\x00(.)$/Type\\x01\1/'
    bbolt_finds raft.db.bak "$scratch/raft.db"
}
