# The edits in killed/ and exported/, which 2.0.0 showed with `--int --values all`. committed.db is
# the result of its own commit. This file is a record: no test runs it.

source "$root/tests/released/1.3.0/edits.sh"
