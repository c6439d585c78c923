# The hidden steps of docs/etcd/kubernetes.md.

. "$repository/tests/suite/docs/judges.sh"

sample_without_shop() {
    cp examples/cluster.db db
    boltfs rm -r db .etcd/registry/{configmaps,deployments,example.com/databases,namespaces,secrets}/shop
}

only_the_webhook_and_the_finalizer_are_gone() {
    local key=/registry/example.com/databases/shop/orders orders
    orders=$(boltfs etcd get examples/cluster.db $key -o raw | jq -cj 'del(.metadata.finalizers)')
    etcd_serves db examples/cluster.db \
        "/\/broken\t/d; s,^($key\t).*,\1$(echo "$orders" | base64 -w 0),"
}
