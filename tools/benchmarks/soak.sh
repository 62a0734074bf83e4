# tools/bench soak [--minutes N] [--rate R] [--interval S] [--warm-up REQUESTS] [--flat PERCENT]
#     three meshed nodes for N minutes (30): does memory stay flat (2 %)?

. tools/benchmarks/lib/replay.sh

# sample AT FILE: one line of the table, and of FILE.
sample() {
    local i status rss=() entries=() queue=0 log=0 lost=0 failed
    for i in 0 1 2; do
        status=$scratch/status.$i
        curl -fsS -m 10 "${node_urls[$i]}/grapevine/v1/status" | sed 's/[{,]/&\n/g' >"$status"
        rss+=("$(sed -n 's/^VmRSS:[^0-9]*\([0-9]*\).*/\1/p' "/proc/${node_pids[$i]}/status")")
        entries+=("$(field entries "$status")")
        lost=$((lost + $(field publish_dropped "$status") + $(field queue_overflows "$status")))
        queue=$((queue + $(curl -fsS -m 10 "${admin_urls[$i]}/metrics" |
            sed -n 's/^gv_mesh_queue_bytes \([0-9]*\).*/\1/p')))
        log=$((log + $(stat -c %s "$scratch/node-$i.log")))
    done
    failed=$(field failed "$scratch/replay.json")
    printf '%6s %8s %8s %8s %8s %9s %9s %9s %8s %8s %7s %7s %7s\n' "$1" "${rss[@]}" \
        "$(($(field bytes "$scratch/status.0") / 1024))" "${entries[@]}" "$queue" "$log" \
        "$(in_block whole_answer_ms p50 "$scratch/replay.json")" \
        "$(in_block whole_answer_ms p99 "$scratch/replay.json")" "${failed:-?}"
    echo "${rss[*]} ${failed:-1} $lost" >>"$2"
}

# soak_verdict PERCENT: a node's memory is the median of a third of its samples; the last third against the first.
soak_verdict() {
    local agrees=yes
    "$bin/vinectl" --endpoint "${node_urls[0]}" diff --deep || agrees=no
    awk -v agrees="$agrees" -v flat="$1" '
        function median(node, from, to,    n, i, j, v, t) {
            for (i = from; i <= to; i++) v[++n] = rss[node, i]
            for (i = 2; i <= n; i++)
                for (j = i; j > 1 && v[j] < v[j - 1]; j--) { t = v[j]; v[j] = v[j - 1]; v[j - 1] = t }
            return v[int((n + 1) / 2)]
        }
        { for (i = 1; i <= 3; i++) rss[i, NR] = $i; failed += $4; lost = $5 }
        END {
            third = int(NR / 3) > 0 ? int(NR / 3) : 1
            for (i = 1; i <= 3; i++) {
                first = median(i, 1, third)
                last = median(i, NR - third + 1, NR)
                growth = 100 * (last - first) / first
                if (i == 1 || growth > worst) worst = growth
                printf "node %d: RSS %d KiB, later %d KiB: %+.2f %%\n", i, first, last, growth
            }
            bad = worst > flat || failed > 0 || lost > 0 || agrees == "no"
            printf "%s: RSS %s within %s %% after warm-up (worst node %+.2f %%); %d failed, %d dropped or overflowed, nodes %s\n",
                (bad ? "BAD" : "good"), (worst > flat ? "not flat" : "flat"), flat, worst, failed, lost,
                (agrees == "no" ? "differ" : "agree")
            exit bad
        }' "$scratch/samples"
}

main() {
    local minutes=30 rate=200 interval=10 warm_up=220000 flat=2 round rounds settle
    read_options "minutes rate interval warm-up flat" "$@"
    # What the warm-up left dies and is buried within half a minute: the first rows are shown, not judged.
    settle=$(awk -v m="$minutes" 'BEGIN { print int(m * 60 / 3 < 60 ? m * 60 / 3 : 60) }')
    rounds=$(awk -v m="$minutes" -v s="$interval" 'BEGIN { r = int(m * 60 / s); print (r < 3 ? 3 : r) }')
    prepare grapevine mockworker replay vinectl
    start_engines engines --count 4 --speed 0
    start_cluster 3 --policy cache_aware --max-tree-size 4MiB --threads 1 --worker-urls "${urls[@]}"
    machine
    printf 'three meshed nodes, four engines, cache_aware, --max-tree-size 4MiB; warm-up of %s requests fills tries and\n' "$warm_up"
    printf 'operation logs; then %s requests/s, a sample each %s s, judged after %s s; RSS and tries in KiB, queues and logs\n' \
        "$rate" "$interval" "$settle"
    printf 'in bytes; latencies of whole answers\n\n'
    for ((round = 0; round < warm_up; round += 20000)); do
        drive "$((warm_up - round < 20000 ? warm_up - round : 20000))" 100000
    done
    printf '%6s %8s %8s %8s %8s %9s %9s %9s %8s %8s %7s %7s %7s\n' at_s rss_1 rss_2 rss_3 tries entries_1 entries_2 \
        entries_3 queued logs p50_ms p99_ms failed
    : >"$scratch/samples"
    for ((round = 1; round <= rounds; round++)); do
        drive "$((rate * interval))" "$rate"
        if [ $((round * interval)) -le "$settle" ]; then
            sample "$((round * interval))" "$scratch/settling"
        else
            sample "$((round * interval))" "$scratch/samples"
        fi
    done
    echo
    soak_verdict "$flat"
}
