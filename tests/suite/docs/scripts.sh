# The hidden steps of docs/scripts.md.

. "$repository/tests/suite/docs/guide.sh"
