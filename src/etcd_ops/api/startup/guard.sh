# Runs in bash, zsh and sh after the user's startup files, and leads the clients to the database.
for boltfs_name in kubectl helm k9s oc; do
    # An alias may be the only way to a client, as to the kubectl of RKE2.
    if alias $boltfs_name >/dev/null 2>&1; then
        boltfs_path=$(alias $boltfs_name |
            command sed -n "s|.*[ '=]\(/[^ ']*\)/$boltfs_name\([ '].*\)\{0,1\}\$|\1|p")
        PATH=$PATH${boltfs_path:+:$boltfs_path}
        unalias $boltfs_name
    fi
    unset -f $boltfs_name 2>/dev/null
done

boltfs_held=$(set | LC_ALL=C command sed -nE -f "$BOLTFS_SHELL_DIR/names.sed" |
    command sed -n -e H -e '$!d' -e x -e 's/\n//gp')

# Removes the alias or function $2 if its definition, $3, may bypass the functions below.
boltfs_review() {
    case $3 in
    *kube* | *KUBE* | *helm* | *k9s* | *oc* | *'$'*) ;;
    *) return 0 ;;
    esac
    [ -n "$(printf '%s\n' "$3" | LC_ALL=C command sed -nE -f "$BOLTFS_SHELL_DIR/review.sed" \
        -e '/[$][{=]*('"$boltfs_held"'KUBECTL)([^[:alnum:]_]|$)/p')" ] || return 0
    if [ "$1" = alias ]; then unalias -- "$2"; else unset -f -- "$2"; fi
    echo "boltfs: the $1 $2 could reach the live cluster, and is removed in this shell" >&2
}

# Runs before each prompt, after hooks such as those of direnv and of prompt themes.
boltfs_prompt() {
    . "$BOLTFS_SHELL_DIR/variables.sh"
    case ${PS1-} in
    *'(boltfs) '*) ;;
    *) PS1="(boltfs) ${PS1-}" ;;
    esac
}

# A script may name a second cluster on purpose.
case $- in
*i*)
    kubectl() { /bin/sh "$BOLTFS_SHELL_DIR/client.sh" kubectl "$@"; }
    helm() { /bin/sh "$BOLTFS_SHELL_DIR/client.sh" helm "$@"; }
    k9s() { /bin/sh "$BOLTFS_SHELL_DIR/client.sh" k9s "$@"; }
    oc() { /bin/sh "$BOLTFS_SHELL_DIR/client.sh" oc "$@"; }
    ;;
esac
