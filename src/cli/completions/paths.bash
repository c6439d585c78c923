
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

# Completes paths inside a database. Fails if there is none for this word.
_boltfs_keys() {
    local word words=() joins= kept=
    # bash also splits words at = and :, and replaces only the text after these.
    for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        word=$(_boltfs_unquote "$word")
        if [[ $word =~ ^[=:]+$ ]]; then
            words[${#words[@]}-1]+=$word
            joins=yes kept=${words[${#words[@]}-1]}
        elif [[ $joins ]]; then
            words[${#words[@]}-1]+=$word
            joins=
        else
            words+=("$word")
            kept=
        fi
    done
    mapfile -t COMPREPLY < <(command boltfs --complete "${words[@]:1}" 2>/dev/null)
    (( ${#COMPREPLY[@]} )) || return 1
    [[ $kept$word == .* ]] || COMPREPLY=("${COMPREPLY[@]/#.etcd\///}")
    COMPREPLY=("${COMPREPLY[@]#"$kept"}")
    # For a word that ends inside an escape, boltfs lists the matches of the text before the escape.
    if [[ $word =~ %[0-9A-F]?$ ]]; then
        local path matches=()
        for path in "${COMPREPLY[@]}"; do
            [[ $path != *"${word##*/}"* ]] || matches+=("$path")
        done
        COMPREPLY=("${matches[@]}")
    fi
    compopt -o filenames -o nospace 2>/dev/null || true
}

# Completes files for the database operand, and paths inside the database after it.
_boltfs_paths() {
    local word operands=() current=${COMP_WORDS[COMP_CWORD]}
    _boltfs_keys && return
    _boltfs "$@" || true
    [[ $current != -* ]] || return 0
    # Beside any option, bash would not fall back to files. clap also offers its placeholders.
    local offers=("${COMPREPLY[@]}")
    COMPREPLY=()
    for word in "${offers[@]}"; do
        [[ $word == [-\<\[]* ]] || COMPREPLY+=("$word")
    done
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
    fi
}
complete -F _boltfs_paths -o bashdefault -o default boltfs
