# Stands in for the startup file $boltfs_file of zsh. BOLTFS_SHELL_RC is the user's ZDOTDIR, which
# each of the user's files may change.
ZDOTDIR=${BOLTFS_SHELL_RC:-$HOME}
[[ ! -f $ZDOTDIR/$boltfs_file ]] || source "$ZDOTDIR/$boltfs_file"
BOLTFS_SHELL_RC=${ZDOTDIR-}

boltfs_last=.zshenv
[[ ! -o interactive ]] || boltfs_last=.zshrc
[[ ! -o login ]] || boltfs_last=.zlogin
if [[ $boltfs_file != "$boltfs_last" && -o rcs ]]; then
    ZDOTDIR=$BOLTFS_SHELL_DIR
    return
fi

source "$BOLTFS_SHELL_DIR/guard.sh"
for boltfs_name in "${(@k)aliases}"; do
    boltfs_review alias "$boltfs_name" "${aliases[$boltfs_name]}"
done
for boltfs_name in "${(@k)galiases}"; do
    boltfs_review alias "$boltfs_name" "${galiases[$boltfs_name]}"
done
for boltfs_name in "${(@)${(@k)functions}:#_*}"; do
    boltfs_review function "$boltfs_name" "${functions[$boltfs_name]}"
done
precmd_functions+=(boltfs_prompt)
boltfs_prompt
