# shellcheck shell=bash
# What the scripts of this folder tell the user.

say() { echo "tools/setup: $*" >&2; }

# quietly COMMAND...: shows the end of its output only if it fails.
quietly() {
    local log
    log=$(mktemp)
    if ! "$@" </dev/null &>"$log"; then
        tail -n 20 "$log" >&2
        say "this has failed, and its whole output is in $log: ${*#as_root}"
        return 1
    fi
    rm "$log"
}
