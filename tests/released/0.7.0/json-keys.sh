# Continues ../0.6.0/json-keys.sh with the JSON that is new in 0.7.0. json-keys.txt is the output of
# 0.7.0.

source "$root/tests/released/0.6.0/json-keys.sh"

boltfs tree --json app.db | keys tree
boltfs du --json app.db | keys du
