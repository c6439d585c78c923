# Completes paths inside a database. Fails if there is none for this word.
_boltfs_paths() {
    local -a typed paths
    local word
    for word in "${(@)words[2,CURRENT-1]}"; do
        [[ $word == '~/'* ]] && word=${(q)HOME}${word#'~'}
        typed+=( "${(Q)word}" )
    done
    paths=( ${(f)"$(command boltfs --complete "${typed[@]}" "${(Q)PREFIX}" 2>/dev/null)"} )
    [[ $PREFIX == .* ]] || paths=( ${paths/#.etcd\///} )
    compadd -S '' -a paths
}

