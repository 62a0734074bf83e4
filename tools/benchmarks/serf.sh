# tools/bench serf [--nodes N]
#     membership beside serf on one schedule of faults, on hosts of their own (root)

main() {
    local nodes=5
    read_options "nodes" "$@"
    [ "$(id -u)" -eq 0 ] || { echo "tools/bench: serf needs root, for hosts of its own (network namespaces)" >&2 && exit 2; }
    prepare grapevine vinectl
    tools/setup --bench
    machine
    # In namespaces of network and mounts of its own: whatever happens, the kernel takes the hosts away at the end.
    # shellcheck disable=SC2016  # for the inner shell
    unshare --net --mount --propagation private sh -ec '
        mkdir -p /run/netns
        mount -t tmpfs none /run/netns
        ip link set lo up
        exec python3 "$@"' sh tests/bench/beside_serf.py --bin "$bin" --folder "$scratch" --nodes "$nodes"
}
