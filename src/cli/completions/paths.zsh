# Completes paths inside a database.
_boltfs_paths() {
    local -a typed operands paths
    local tree database
    typed=( ${(z)LBUFFER} )
    operands=( ${typed[3,-1]:#-*} )
    [[ $typed[2] == etcd ]] && tree=.etcd && shift operands
    database=$operands[1]
    [[ $database == '~/'* ]] && database=${(q)HOME}${database#'~'}
    database=${(Q)database}
    [[ -e $database ]] || return 1
    paths=( ${(f)"$(command boltfs ls -d -- $database "$tree${(Q)PREFIX}*" 2>/dev/null)"} )
    paths=( ${paths#$tree} )
    compadd -S '' -a paths
}

