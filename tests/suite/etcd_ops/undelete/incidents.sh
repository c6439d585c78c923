# Extends functions.sh with objects of the namespace shop, and stores the CRD of the kind Thing.

things=example.com/things/shop

# The MORE_METADATA of an object that belongs to the Helm release web.
released=', annotations: {meta.helm.sh/release-name: web, meta.helm.sh/release-namespace: shop}'

put /registry/apiextensions.k8s.io/customresourcedefinitions/things.example.com '{
    "apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
    "metadata":{"name":"things.example.com","uid":"d"},"spec":{"group":"example.com",
    "scope":"Namespaced","names":{"kind":"Thing","plural":"things"},"versions":[{"name":"v1",
    "served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]}}'

# thing NAME
thing() {
    local metadata=$(printf '{"name":"%s","namespace":"shop","uid":"%s"}' $1 $1)
    printf '{"apiVersion":"example.com/v1","kind":"Thing","metadata":%s}' "$metadata" |
        put /registry/$things/$1
}

# pod NAME MORE_METADATA
pod() {
    object pods/shop/$1 v1 Pod "name: $1, namespace: shop, uid: $1$2" \
        'spec: {containers: [{name: c, image: c}]}\nstatus: {phase: Pending}'
}

# record VERSION STATUS: stores a record of the Helm release web.
record() {
    local name=sh.helm.release.v1.web.v$1
    object secrets/shop/$name v1 Secret \
        "name: $name, namespace: shop, uid: r$1, labels: {owner: helm, name: web, status: $2}"
}

# owner API_VERSION KIND NAME UID: prints the MORE_METADATA of a dependent of that object.
owner() {
    echo ", ownerReferences: [{apiVersion: $1, kind: $2, name: $3, uid: $4}]"
}

# marked_at SECOND: prints the MORE_METADATA of an object whose deletion began in that second.
marked_at() {
    echo ", deletionTimestamp: \"2026-01-01T00:00:$1Z\""
}
