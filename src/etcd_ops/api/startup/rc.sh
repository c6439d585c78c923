# The startup file of a POSIX shell. BOLTFS_SHELL_RC is the user's ENV.
ENV=$BOLTFS_SHELL_RC
[ ! -f "$ENV" ] || . "$ENV"

. "$BOLTFS_SHELL_DIR/guard.sh"
for boltfs_name in $(alias | command sed -n 's/^\(alias \)\{0,1\}\([[:alnum:]_.-]*\)=.*/\2/p'); do
    boltfs_text=$(alias "$boltfs_name" 2>/dev/null)
    boltfs_review alias "$boltfs_name" "${boltfs_text#*=}"
done
boltfs_prompt
