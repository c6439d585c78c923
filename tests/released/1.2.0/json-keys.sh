# Continues ../1.1.0/json-keys.sh with the JSON that is new in 1.2.0. json-keys.txt is the output of
# 1.2.0.

source "$root/tests/released/1.1.0/json-keys.sh"

rescued=$root/tests/released/1.2.0/rescued
cp "$rescued/copy.db" rescued.db
allow_1 boltfs check --json rescued.db | keys "check, rescue copy"
allow_1 boltfs salvage rescued.db saved-3.db --from "$rescued/original.db" --report report-3.json >/dev/null
keys "salvage, with a backup" <report-3.json
