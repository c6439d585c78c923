# The edits in killed/ and exported/, which 0.9.0 showed with `--int --values all`. committed.db is
# the result of its own commit. This file is a record: no test runs it.

source "$root/tests/released/0.8.0/edits.sh"

# An edit of JSON, and a move to another bucket.
sed -i 's/"admin": false/"admin": true/' users/bob
mkdir done
mv tasks/mop done/mop
