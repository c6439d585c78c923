# Runs in fish after the user's configuration, and leads the clients to the database.

set -g boltfs_held (set --long | LC_ALL=C command sed -nE -f $BOLTFS_SHELL_DIR/names.sed)

# Succeeds if the lines of a definition may bypass the functions below.
function boltfs_bypasses
    set -l names (string join '' $boltfs_held KUBECTL)
    printf '%s\n' $argv | LC_ALL=C command sed -nE -f $BOLTFS_SHELL_DIR/review.sed \
        -e '/[$]('$names')([^[:alnum:]_]|$)/p' | string length -q
end

# An alias is a function in fish. Those that come with fish are not loaded for a review.
for name in (functions --names)
    string match -qr '^(kubectl|helm|k9s|oc)$' -- $name; and continue
    test -f $__fish_data_dir/functions/$name.fish; and continue
    if boltfs_bypasses (functions --no-details -- $name)
        functions --erase -- $name
        echo "boltfs: the function $name could reach the live cluster," \
            "and is removed in this shell" >&2
    end
end

for client in kubectl helm k9s oc
    # An alias may be the only way to a client, as to the kubectl of RKE2.
    set -a PATH (functions $client | string match -rg -- "^\s*(?:sudo )?(/\S*)/$client\s")
    functions --erase $client
    # A script may name a second cluster on purpose.
    status is-interactive; or continue
    abbr --erase $client 2>/dev/null
    function $client --inherit-variable client
        /bin/sh $BOLTFS_SHELL_DIR/client.sh $client $argv
    end
end

if status is-interactive
    for line in (abbr --show)
        boltfs_bypasses (string replace -r -- '^.*? -- \S+ ' '' $line); or continue
        abbr --erase -- (string match -rg -- ' -- (\S+)' $line)
    end
    functions --copy fish_prompt boltfs_user_prompt
    function fish_prompt
        printf '(boltfs) '
        boltfs_user_prompt
    end
end

# Hooks such as direnv's change the variables before a prompt.
function boltfs_variables --on-event fish_preexec
    source $BOLTFS_SHELL_DIR/variables.fish
end
boltfs_variables
