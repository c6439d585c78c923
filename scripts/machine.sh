# Prepares the machine for scripts/demo and scripts/test, which source this file in the root of the repository.
# shellcheck shell=bash

# The name in messages. A script in another folder sets it first.
script_name=${script_name-scripts/${0##*/}}

fail() {
    echo "$script_name: $*" >&2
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

# Ends the script on another system, and names the command $1 instead. Must work in the bash 3.2 of macOS.
need_linux() { [[ $(uname -s) == Linux ]] || fail "this script needs Linux. On this system, run: $1"; }

need_cargo() { command -v cargo >/dev/null || fail "cargo is missing: install Rust 1.89 or newer, see https://rustup.rs"; }

has_apt() { command -v apt-get >/dev/null; }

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

# Every change of the machine is planned first, so that the user sees all of them, and is asked once. Each change has a
# description, and the name of the function that makes it.
changes=() change_functions=() missing=()
plan_change() { change_functions+=("$1") changes+=("$2"); }

# Plans to install each PROGRAM:PACKAGE that is missing.
plan_packages() {
    mapfile -t missing < <(missing_packages "$@")
    if ((${#missing[@]})) && has_apt; then plan_change install_packages "install with apt-get, as root: ${missing[*]}"; fi
}

install_packages() {
    as_root apt-get update -qq &&
        as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
}

# Returns 0 if PATH has etcdctl, and an etcd whose version starts with the regular expression $1.
has_etcd() {
    command -v etcdctl >/dev/null && [[ $(ETCD_UNSUPPORTED_ARCH=arm64 etcd --version 2>&1) =~ "etcd Version: "$1 ]]
}

# Plans to unpack the system's etcd, unless `has_etcd $1` finds one. Debian's package is never installed: it enables a
# service, and purging the package deletes /var/lib/etcd, which is also the data directory of kubeadm.
plan_etcd() {
    has_etcd "$1" || PATH=$PWD/target/tools/etcd-system/bin:$PATH
    if ! has_etcd "$1" && has_apt; then plan_change unpack_etcd "download etcd to target/tools, without installing it"; fi
}

unpack_etcd() { scripts/fetch-etcd --system >/dev/null && hash -r; }

# Plans to make FUSE usable for this user, or with $1 = everyone for all users. `can_mount` tells the result.
plan_fuse() {
    # fusermount3 unmounts nothing without /etc/mtab, and a bare system has none.
    [[ -e /etc/mtab ]] || plan_change link_mtab "link /etc/mtab to /proc/self/mounts, as root"
    [[ -e /dev/fuse ]] || plan_change create_fuse "load the module fuse or create /dev/fuse, as root"
    if [[ $1 == everyone || ($EUID != 0 && ! -w /dev/fuse) ]] && ! is_fuse_open_to_all; then
        plan_change open_fuse "open /dev/fuse to all users (chmod 666), as root"
    fi
    # Without fusectl, only root's mounts prefetch.
    if [[ $1 == everyone && $EUID != 0 && $(stat -f -c %T /sys/fs/fuse/connections 2>&1) != fusectl ]]; then
        plan_change mount_fusectl "mount fusectl on /sys/fs/fuse/connections, as root"
    fi
}

is_fuse_open_to_all() { [[ -c /dev/fuse && $(stat -c %a /dev/fuse) == *[67] ]]; }
link_mtab() { as_root ln -s /proc/self/mounts /etc/mtab; }
open_fuse() { as_root chmod 666 /dev/fuse; }
mount_fusectl() { as_root mount -t fusectl none /sys/fs/fuse/connections; }

create_fuse() {
    as_root modprobe fuse 2>/dev/null || true
    # A container has no udev that creates the device.
    [[ -e /dev/fuse ]] || as_root mknod -m 600 /dev/fuse c 10 229
}

print_changes() {
    if ((${#changes[@]})); then
        echo "$script_name will:"
        printf '  - %s\n' "${changes[@]}"
    else
        echo "$script_name will install nothing and change no setting of this machine."
    fi
}

# Makes the planned changes; at a terminal, only if the user agrees. The caller then examines what the machine has.
make_changes() {
    local answer index
    if ((${#changes[@]})) && [[ -t 0 ]]; then
        # The question must be seen even if the output goes to a file.
        {
            [[ -t 3 ]] || print_changes
            printf 'Make these changes? Otherwise the steps that need them are left out. [y/N] '
        } 3>&1 >&0 || true
        read -r answer || true
        [[ $answer == [yY]* ]] || return 0
    fi
    for index in "${!changes[@]}"; do
        "${change_functions[index]}" || echo "$script_name: warning: failed to ${changes[index]}" >&2
    done
}

# Builds the program with these options of cargo, and sets $boltfs to its path.
build_boltfs() {
    command -v cc >/dev/null || fail "Rust needs a linker: install gcc"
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
