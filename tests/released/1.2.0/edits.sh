# The edits in killed/ and exported/, which 1.2.0 showed with `--int --values all`. committed.db is
# the result of its own commit. This file is a record: no test runs it.

source "$root/tests/released/1.1.0/edits.sh"

# A deletion in the moved bucket.
rm index/0x6361726f6c0000000000000002
