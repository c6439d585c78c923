# The startup file of bash.

# With `exec zsh` or `exec tmux` in ~/.bashrc, the rest of this file would never run.
exec() {
    ((BASH_SUBSHELL == 0)) || builtin exec "$@"
    (($# == 0)) || echo "boltfs: skipped in ~/.bashrc: exec $*" >&2
}
[ ! -f ~/.bashrc ] || . ~/.bashrc
unset -f exec

. "$BOLTFS_SHELL_DIR/guard.sh"
for boltfs_name in $(compgen -a); do
    boltfs_review alias "$boltfs_name" "${BASH_ALIASES[$boltfs_name]-$(alias -- "$boltfs_name")}"
done
# Completion functions start with an underscore, and there are hundreds of them.
for boltfs_name in $(compgen -A function -X '_*'); do
    boltfs_review function "$boltfs_name" "$(declare -f -- "$boltfs_name")"
done
PROMPT_COMMAND="${PROMPT_COMMAND-}"$'\n'boltfs_prompt
boltfs_prompt
