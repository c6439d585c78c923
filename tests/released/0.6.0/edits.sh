# The edits in killed/ and exported/, which 0.6.0 showed with `--values all`. committed.db is the
# result of its own commit. This file is a record: no test runs it.

source "$root/tests/released/0.5.0/edits.sh"

# A copy over an existing key, a deletion, and a moved bucket.
cp jobs/0x0000000000000001 jobs/0x0000000000000004
rm users/bob
mv posts_by_author index
