
# Completes paths inside a database.
function __boltfs_paths
    set -l typed (commandline -opc | string replace -r -- '^~/' "$HOME/")
    set -l current (commandline -ct | string unescape)
    set -l tree /
    string match -q -- '.*' "$current"; and set tree .etcd/
    command boltfs --complete $typed[2..-1] "$current" 2>/dev/null |
        string replace -r -- '^\.etcd/' $tree
end
complete -c boltfs -a '(__boltfs_paths)'
