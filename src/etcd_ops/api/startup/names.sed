# Reads the output of `set`. Prints the names of the variables that hold a client, or a flag that
# names a cluster, each followed by a bar.
/^(_|BASH_[A-Z_]*|BOLTFS_[A-Z_]*|boltfs_[a-z_]*|HOME|LOGNAME|OLDPWD|PATH|PWD|USER)[= ]/d
/^(argv|history|path|plugins)[= ]/d
/[^-[:alnum:]_](kubectl|helm|k9s|oc)([-_.]?v?[0-9][0-9.]*)?(['" )]|$)/b found
/--kube(config|-context|-apiserver)/b found
d
:found
s/^([[:alpha:]_][[:alnum:]_]*)[= ].*/\1|/p
