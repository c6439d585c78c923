# The edits in killed/ and exported/, which 0.7.0 showed with `--values all`. committed.db is the
# result of its own commit. This file is a record: no test runs it.

source "$root/tests/released/0.6.0/edits.sh"

# Without --int, a decimal is text, both as a name and as a value.
printf 7 >settings/42
