# Starts the user's shell in the mount, with $1 in front of its prompt. The user's startup files set
# the prompt, so a temporary one runs them first. That file removes itself.
cd "$BOLTFS_MOUNT" || exit
shell=${SHELL:-/bin/sh}
[ -t 0 ] && [ -t 2 ] || exec "$shell"
case ${shell##*/} in
fish)
    exec "$shell" -C "functions --copy fish_prompt boltfs_user_prompt
        function fish_prompt; printf '$1'; boltfs_user_prompt; end"
    ;;
bash | zsh | sh | ash | dash | ksh | mksh) ;;
*) exec "$shell" ;;
esac
BOLTFS_STARTUP=$(mktemp -d 2>/dev/null) || exec "$shell"
export BOLTFS_STARTUP
# zsh needs this name, and the other shells take any.
file=$BOLTFS_STARTUP/.zshenv
cat >"$file" <<END
command rm -rf "\$BOLTFS_STARTUP"
unset BOLTFS_STARTUP
boltfs_prompt() { case \$PS1 in *'$1'*) ;; *) PS1='$1'\$PS1 ;; esac; }
END
case ${shell##*/} in
bash)
    echo '[ ! -f ~/.bashrc ] || . ~/.bashrc
        PROMPT_COMMAND="${PROMPT_COMMAND-}
        boltfs_prompt"' >>"$file"
    exec "$shell" --rcfile "$file"
    ;;
zsh)
    echo 'ZDOTDIR=$BOLTFS_SHELL_RC
        [ ! -f "$ZDOTDIR/.zshenv" ] || . "$ZDOTDIR/.zshenv"
        # The hooks of a prompt theme are added later, and must run first.
        boltfs_last() { boltfs_prompt; precmd_functions=(${precmd_functions:#boltfs_last} boltfs_prompt); }
        precmd_functions+=(boltfs_last)' >>"$file"
    exec env BOLTFS_SHELL_RC="${ZDOTDIR:-$HOME}" ZDOTDIR="$BOLTFS_STARTUP" "$shell"
    ;;
*)
    echo 'ENV=$BOLTFS_SHELL_RC
        [ ! -f "$ENV" ] || . "$ENV"
        boltfs_prompt' >>"$file"
    exec env BOLTFS_SHELL_RC="${ENV-}" ENV="$file" "$shell"
    ;;
esac
