# Prints the names and the content of the files for values of every format. 0.6.0 has printed
# expected.txt.gz. $tests is the directory of the tests.
render() {
    rm -rf rendered.db files
    gzip -dcf "$tests/$1" >rendered.db
    boltfs rendered.db -r "${@:2}" -- sh -c 'cd "$BOLTFS_MOUNT" &&
        find . -type f -print0 | LC_ALL=C sort -z | xargs -0 tail -v -n +1' >files
    echo "=== $*"
    cat -v files
}

for values in binary json all; do
    render released/0.6.0/renderings/values.db.gz --values $values
done
for program in bolthold consul containerd docker nomad-raft; do
    render fixtures/programs/$program.db.gz --values all
done
for form in yaml json; do
    render fixtures/etcd/k136.snap.db.gz --etcd -o k8s=$form
done
render fixtures/etcd/k134-cbor.db.gz --etcd
