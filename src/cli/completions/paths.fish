
# Completes paths inside a database. The first argument is the tree to search.
function __boltfs_paths
    set -l typed (commandline -opc)
    set -l operands (string match -v -- '-*' $typed[3..-1])
    test -n "$argv[1]"; and set -e operands[1]
    set -l database (string replace -r -- '^~/' "$HOME/" "$operands[1]")
    set -l current (commandline -ct | string unescape)
    test -e "$database"
    and command boltfs ls -d -- $database "$argv[1]$current*" 2>/dev/null |
        string replace -r -- "^$(string escape --style=regex -- "$argv[1]")" ''
end
complete -c boltfs -n "__fish_boltfs_using_subcommand ls cat put mv rm sequence" -a '(__boltfs_paths "")'
complete -c boltfs -n "__fish_boltfs_using_subcommand etcd; and __fish_seen_subcommand_from get" -a '(__boltfs_paths .etcd)'
