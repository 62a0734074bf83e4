# tools/bench gossip
#     three nodes over loopback, and vinesim --report (rows G1 to G8)

main() {
    [ $# -eq 0 ] || { echo "tools/bench: gossip takes no arguments" >&2 && exit 2; }
    prepare bench_gossip vinesim
    # In a network namespace of its own, the loopback's counters are ours alone.
    local alone=(unshare --net)
    [ "$(id -u)" -eq 0 ] || alone=(unshare --user --map-root-user --net)
    if "${alone[@]}" sh -c 'ip link set lo up' 2>/dev/null; then
        # shellcheck disable=SC2016  # for the inner shell
        "${alone[@]}" sh -c 'ip link set lo up && exec "$0"' "$bin/bench_gossip" >"$scratch/gossip"
    else
        echo "tools/bench: no network namespace: what the wire carries counts other programs too" >&2
        "$bin/bench_gossip" >"$scratch/gossip"
    fi
    "$bin/vinesim" --report >"$scratch/vinesim" # 16 nodes: G1, G2, G3, G5, G8
    machine
    printf 'three nodes, sealed, over loopback\n\n'
    cat "$scratch/gossip"
    echo
    cat "$scratch/vinesim"
}
