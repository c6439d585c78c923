# The hidden steps of docs/scripts.md.

. "$repository/tests/docs/guide.sh"
