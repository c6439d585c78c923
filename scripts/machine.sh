# Prepares the machine for scripts/demo and scripts/test, which source this file in the root of the repository.
# shellcheck shell=bash

fail() {
    echo "scripts/${0##*/}: $*" >&2
    exit 1
}

# Returns 0 for root, and for a user whom sudo accepts. Asks for a password at most once.
has_root() {
    if [[ ! ${root_access-} ]]; then
        root_access=no
        if ((EUID == 0)) || { sudo -n true || sudo -v; } 2>/dev/null; then root_access=yes; fi
    fi
    [[ $root_access == yes ]]
}

as_root() {
    if ((EUID == 0)); then "$@"; else has_root && sudo "$@"; fi
}

need_cargo() { command -v cargo >/dev/null || fail "cargo is missing: install Rust 1.89 or newer, see https://rustup.rs"; }

# Prints the Debian package of each PROGRAM:PACKAGE whose program is missing. A program that starts with a slash is a file.
missing_packages() {
    local need program
    for need; do
        program=${need%:*}
        case $program in
            /*) [[ -e $program ]] || echo "${need##*:}" ;;
            *) command -v "$program" >/dev/null || echo "${need##*:}" ;;
        esac
    done
}

install_packages() {
    command -v apt-get >/dev/null && as_root apt-get update -qq &&
        as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
}

# Makes FUSE usable for all users, as far as the machine allows. `can_mount` tells the result.
prepare_fuse() {
    # fusermount3 unmounts nothing without /etc/mtab, and a bare system has none.
    [[ -e /etc/mtab ]] || as_root ln -s /proc/self/mounts /etc/mtab || true
    [[ -e /dev/fuse ]] || as_root modprobe fuse || true
    # A container has no udev that creates the device.
    [[ -e /dev/fuse ]] || as_root mknod /dev/fuse c 10 229 || true
    is_fuse_open_to_all || as_root chmod 666 /dev/fuse || true
    has_fusectl || as_root mount -t fusectl none /sys/fs/fuse/connections || true
} 2>/dev/null

# Without fusectl, only root's mounts prefetch.
has_fusectl() { ((EUID == 0)) || [[ $(stat -f -c %T /sys/fs/fuse/connections 2>&1) == fusectl ]]; }

is_fuse_open_to_all() { [[ -c /dev/fuse && $(stat -c %a /dev/fuse) == *[67] ]]; }

# Builds the program with these options of cargo, and sets $boltfs to its path.
build_boltfs() {
    boltfs=$(cargo build --locked --message-format json-render-diagnostics "$@" | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
}

# Tries a mount with $boltfs. Returns 1 only if the machine cannot mount, so that boltfs falls back to plain files. Any
# other failure is a bug, and ends the script.
can_mount() {
    local report status=0
    # shellcheck disable=SC2016
    report=$("$boltfs" -r examples/app.db -- sh -c '[ -e "$BOLTFS_MOUNT/.boltfs/control" ] || exit 3' 2>&1) || status=$?
    [[ $status == [03] ]] || fail "a trial mount failed: $report"
    [[ $status == 0 ]]
}
