# Runs a client on the database, whichever cluster its arguments or the environment name.
# usage: sh client.sh CLIENT ARGUMENT...
. "$BOLTFS_SHELL_DIR/variables.sh"
client=$1
shift
if ! command -v "$client" >/dev/null; then
    echo "boltfs: $client is not on the PATH, and its aliases are removed in this shell" >&2
    exit 127
fi
state=options flag=
for argument; do
    shift
    case $state:$client:$argument in
    value:*) state=options; continue ;;
    rest:*) ;;
    *:helm:-s*) ;; # --show-only
    *)
        case $argument in
        --) state=rest ;;
        -s | -s?*) flag=-s ;;
        --kubeconfig | --context | --cluster | --server | --kube-context | --kube-apiserver | \
            --kube-token | --kubeconfig=* | --context=* | --cluster=* | --server=* | \
            --kube-context=* | --kube-apiserver=* | --kube-token=*) flag=${argument%%=*} ;;
        esac
        ;;
    esac
    if [ -z "$flag" ]; then
        set -- "$@" "$argument"
        continue
    fi
    echo "boltfs: $flag is ignored: in this shell $client reads the database" >&2
    [ "$argument" != "$flag" ] || state=value
    flag=
done
# The client on the PATH may be a wrapper with its own --kubeconfig, as in MicroK8s. The last such
# flag wins. kubectl gets one only then, because it takes no flag before the name of a plugin.
case $client in
helm) set -- --kubeconfig "$KUBECONFIG" "$@" ;;
kubectl | oc)
    if [ "$("$client" config current-context 2>/dev/null </dev/null)" != boltfs ]; then
        set -- --kubeconfig "$KUBECONFIG" "$@"
    fi
    ;;
esac
exec "$client" "$@"
