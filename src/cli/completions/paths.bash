
# Prints a typed word without its quotes and backslashes, and with a leading ~/ expanded. Nothing in
# the word is executed.
_boltfs_unquote() {
    local typed=$1 word= quote= char
    if [[ $typed == '~/'* ]]; then
        word=$HOME typed=${typed:1}
    fi
    while [[ $typed ]]; do
        char=${typed:0:1} typed=${typed:1}
        case $quote$char in
            \' | \") quote=$char ;;
            \'\' | \"\") quote= ;;
            \\ | \"\\) word+=${typed:0:1} typed=${typed:1} ;;
            *) word+=$char ;;
        esac
    done
    printf %s "$word"
}

# Completes files for the database operand, and paths inside the database after it.
_boltfs_paths() {
    local word operands=() current=${COMP_WORDS[COMP_CWORD]} tree=
    _boltfs "$@" || true
    [[ $current != -* ]] || return 0
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        [[ $word == -* ]] || operands+=("$word")
    done
    if (( ! ${#operands[@]} )); then
        # A command or a database.
        mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$current")
        compopt -o filenames 2>/dev/null || true
        return 0
    fi
    if [[ $(declare -f _boltfs) != *"boltfs,${operands[0]})"* ]]; then
        # After a database there is no command.
        COMPREPLY=()
        return 0
    fi
    case ${operands[*]:0:2} in
        "etcd get") operands=("${operands[@]:1}") tree=.etcd ;;
        put*) (( ${#operands[@]} < 3 )) || return 0 ;; # the value is in a file
        ls*|cat*|mv*|rm*|sequence*) ;;
        *) return 0 ;;
    esac
    local database
    database=$(_boltfs_unquote "${operands[1]-}") current=$(_boltfs_unquote "$current")
    [[ -e $database ]] || return 0
    mapfile -t COMPREPLY < <(command boltfs ls -d -- "$database" "$tree$current*" 2>/dev/null)
    COMPREPLY=("${COMPREPLY[@]#"$tree"}")
    compopt -o filenames -o nospace 2>/dev/null || true
}
complete -F _boltfs_paths -o bashdefault -o default boltfs
