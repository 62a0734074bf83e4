# tools/bench whole [--only start,restart,memory,build] [--rounds N] [--rate R] [--seconds S]
#     start to first routed request (W3, N rounds), a rolling restart under load (W4), memory of 8 nodes with
#     240 workers at R (823) requests/s for S (30) seconds (W1); build, only when named: a clean clone without
#     ccache (W5)

. tools/benchmarks/lib/replay.sh

# since T: milliseconds since $EPOCHREALTIME was T.
since() { awk -v a="$1" -v b="$EPOCHREALTIME" 'BEGIN { printf "%.0f", (b - a) * 1000 }'; }

chat='{"messages":[{"role":"user","content":"hello"}]}'
routes() { responds -H 'Content-Type: application/json' -d "$chat" "$1/v1/chat/completions"; }

node_flags=(--policy cache_aware --log-level warn --drain-settle-secs 0)

whole_start() {
    local round began seeds i poll_s=0.002
    start_engines engines --count 4 --speed 0
    for round in $(seq "$1"); do
        seeds=()
        for i in 1 2 3; do
            began=$EPOCHREALTIME
            start_mesh_node "whole-$i" "${node_flags[@]}" "${seeds[@]}" --worker-urls "${urls[@]}"
            await "the first routed request" routes "$node_url"
            note "first$i" "$(since "$began")"
            seeds=(--seeds "$mesh_address")
        done
        for i in 1 2 3; do kill -TERM "${pids[-$i]}"; done
        for i in 1 2 3; do wait "${pids[-1]}" || true && unset 'pids[-1]'; done
    done
    printf '\nfrom the start of the process to its first routed request; ms, median of %s rounds and, in brackets, the best;\n' "$1"
    printf 'a curl of each look (5 to 10 ms) is in it\n\n'
    printf '%-44s %16s   %s\n' "" "" goal "W3 the first node of a mesh" "$(both first1)" 300 \
        "W3 the second, which asks the first" "$(both first2)" 300 "W3 the third" "$(both first3)" 300
}

# The test is the measurement: eight clients on three nodes, each restarted in turn.
whole_restart() {
    local line
    GV_BIN=$bin "$bin/test_integration" rolling >"$scratch/rolling" ||
        { tail -n 30 "$scratch/rolling" >&2 && exit 1; }
    line=$(grep -o '([0-9]* requests, went elsewhere.*meanwhile)' "$scratch/rolling")
    printf '\na rolling restart of three nodes under eight clients, half of the requests streamed; hit rate as the engines count tokens\n\n'
    printf '%-44s %16s   %s\n' "" "" goal \
        "W4 requests lost" "$(sed -n 's/.*lost \([0-9]*\);.*/\1/p' <<<"$line")" 0 \
        "W4 hit rate meanwhile / before" "$(sed -n 's/.*rate \([0-9.]*\) before, \([0-9.]*\) .*/\2 \1/p' <<<"$line" |
            awk '{ printf "%.1f %%", 100 * $1 / $2 }')" "95 %" \
        "   requests" "$(sed -n 's/(\([0-9]*\) .*/\1/p' <<<"$line")" "" \
        "   times a client went to another node" "$(sed -n 's/.*elsewhere \([0-9]*\) .*/\1/p' <<<"$line")" ""
}

# What eight nodes and the load cost is shared by the cores there are: the rate that was reached is told.
whole_memory() {
    local i rss=() rate=$1 seconds=$2
    start_engines engines --count 240 --speed 0
    start_cluster 8 "${node_flags[@]}" --threads 1 --worker-urls "${urls[@]}"
    for i in "${node_pids[@]}"; do rss+=("$(sed -n 's/^VmRSS:[^0-9]*\([0-9]*\).*/\1/p' "/proc/$i/status")"); done
    note idle_kib "$(printf '%s\n' "${rss[@]}" | sort -n | tail -n 1)"
    drive "$((rate * seconds))" "$rate"
    rss=()
    for i in "${node_pids[@]}"; do rss+=("$(sed -n 's/^VmRSS:[^0-9]*\([0-9]*\).*/\1/p' "/proc/$i/status")"); done
    printf '\n8 nodes of one loop each, 240 workers, %s requests/s asked for during %s s, on %s cores with the load itself\n\n' \
        "$rate" "$seconds" "$(nproc)"
    printf '%-44s %16s   %s\n' "" "" goal \
        "W1 memory of the largest node, MiB" "$(printf '%s\n' "${rss[@]}" | sort -n | tail -n 1 | awk '{ printf "%.0f", $1 / 1024 }')" 350 \
        "   before the load, MiB" "$(median idle_kib | awk '{ printf "%.0f", $1 / 1024 }')" "" \
        "   requests/s reached" "$(awk -v n="$(field sent "$scratch/replay.json")" -v s="$(field took_s "$scratch/replay.json")" \
            'BEGIN { printf "%.0f", n / s }')" "$rate" \
        "   blocks held in the tries of one node" "$(curl -fsS -m 10 "${node_urls[0]}/grapevine/v1/status" | sed 's/[{,]/&\n/g' |
            sed -n 's/^"entries": *\([0-9]*\).*/\1/p' | head -n 1)" "" \
        "   failed" "$(field failed "$scratch/replay.json")" 0
}

# Programs and what they need; the tests are built by nobody who only uses them.
whole_build() {
    local began
    git clone -q . "$scratch/clone"
    began=$EPOCHREALTIME
    (cd "$scratch/clone" && cmake --preset release -DCMAKE_C_COMPILER_LAUNCHER= -DCMAKE_CXX_COMPILER_LAUNCHER= &&
        CCACHE_DISABLE=1 cmake --build build/release -- grapevine vinectl) >"$scratch/clone.log" 2>&1 ||
        { tail -n 20 "$scratch/clone.log" >&2 && exit 1; }
    printf '\n%-44s %16s   %s\n' "" "" goal "W5 a clean clone to grapevine and vinectl, s" \
        "$(since "$began" | awk '{ printf "%.0f", $1 / 1000 }')" 60
}

main() {
    local only=start,restart,memory rounds=10 rate=823 urls=()
    seconds=30
    read_options "only rounds rate seconds" "$@"
    prepare grapevine mockworker replay vinectl test_integration
    : >"$scratch/figures"
    machine
    if wanted start; then whole_start "$rounds"; fi
    if wanted restart; then whole_restart; fi
    if wanted memory; then whole_memory "$rate" "$seconds"; fi
    if wanted build; then whole_build; fi
}
