//! The command table, for the tests of a promise about every command.

/// A pipeline that prints each command of `boltfs --help` on a line, including the aliases.
pub const LIST_COMMANDS: &str = r"boltfs --help | sed -En '/^Look:/,/^Usage:/ {
    s/^  (\w+( \w+)?)  .*/\1/p
    /^Aliases: / { s/^Aliases: | \([^)]*\)//g; s/[,;] /\n/gp }
}'";
