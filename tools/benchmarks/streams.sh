# tools/bench streams [--count N] [--seconds S]
#     N (30000) streams at once on one node, at most what one process may have here (row P7)
# tools/bench streams --idle | --vm [--count N] [--seconds S] [--every S] [--wait S] [--memory MIB] [--accel A]
#     N (30000) streams that say nothing for S (60) seconds, or an event each --every seconds, and then end:
#     is one lost? --vm: in a virtual machine (qemu), where a process may have as many descriptors as it
#     needs; emulated, so it takes its time (N/100 seconds, at most --wait 1200 for the opening and as many
#     for the end)

# busy_streams: `count` streams through a router on one core; the line of loadgen goes to `said`.
busy_streams() {
    local other_core=$(($(nproc) > 1 ? 1 : 0))
    core=$other_core start_engines origin instant --count 4 --gap-us 100
    core=0 start_node router --policy cache_aware --worker-urls "${urls[@]}"
    await_ready "$node_url"
    said=$(taskset -c "$other_core" "$bin/loadgen" measure --port "${node_url##*:}" --pid "$started" --seconds "$seconds" \
        --connections "$count" --stream 1000000)
    [ "$(value failed)" = 0 ] || { echo "tools/bench: answers other than 200: $said" >&2 && exit 1; }
}

main() {
    local count=30000 most where= every=0 wait=1200 memory=6144 accel=tcg,thread=multi
    seconds=
    while [ $# -gt 0 ]; do
        case $1 in
        --count) count=${2:?} && shift 2 ;;
        --seconds) seconds=${2:?} && shift 2 ;;
        --idle) where=here && shift ;;
        --vm) where=vm && shift ;;
        --every) every=${2:?} && shift 2 ;;
        --wait) wait=${2:?} && shift 2 ;;
        --memory) memory=${2:?} && shift 2 ;;
        --accel) accel=${2:?} && shift 2 ;;
        *) echo "tools/bench: unknown argument '$1'" >&2 && exit 2 ;;
        esac
    done
    if [ -n "$where" ]; then
        seconds=${seconds:-60}
        idle_streams
        return
    fi
    seconds=${seconds:-10}
    ulimit -n "$(ulimit -Hn)"
    most=$(ulimit -n)
    if [ "$most" != unlimited ] && [ $((count * 2 + 200)) -gt "$most" ]; then
        echo "tools/bench: a process may have $most descriptors here; a stream needs two of the router" >&2
        count=$(((most - 200) / 2))
    fi
    prepare grapevine loadgen mockworker
    busy_streams
    machine
    printf '%s streams through one loop, each with an event each %s s; kernel memory of sockets not counted\n\n' \
        "$count" "$(awk -v n="$count" 'BEGIN { print n * 100 / 1e6 }')"
    printf '%-44s %12s\n' "answering at the end" "$(value streams)" \
        "events/s" "$(value event_rate)" "CPU of the router, share of a core" "$(value share)" \
        "memory of the router for them, MB" "$(awk -v kb="$(value rss_kb)" 'BEGIN { printf "%.0f", kb / 1024 }')" \
        "memory of a stream, KB" "$(awk -v kb="$(value rss_kb)" -v n="$count" 'BEGIN { printf "%.1f", kb / n }')" \
        "CPU of the router, us an event" "$(awk -v cpu="$(value cpu_us)" -v n="$(value events)" 'BEGIN { printf "%.1f", cpu / n }')"
    [ "$(value streams)" -eq "$count" ] || { echo "tools/bench: streams were lost" >&2 && exit 1; }
    printf '\ngoal (P7): 24 KB a stream, 1.5 GB for 50,000\n'
}

# idle_streams: with the options of main; the streams of `loadgen idle`, here or in a virtual machine.
idle_streams() {
    local code=0 run said name verdict
    # What an operator asks while they idle. The machine is slow: so are the times that a peer is allowed.
    # Keep-alives are off, because loadgen expects exactly the bytes that its engines sent.
    # shellcheck disable=SC2016  # for the shell that loadgen starts
    run=(loadgen idle --count "$count" --idle-secs "$seconds" --every-secs "$every" --wait-secs "$wait"
        --meanwhile 'vinectl --endpoint "http://$GV_METRICS" --timeout 60 status'
        -- --policy cache_aware --max-connections $((count + 1000)) --connect-timeout-secs 60 --sse-keepalive-secs 0
        --health-check-timeout-secs 60 --tcp-keepalive-secs 1800 --client-idle-timeout-secs 3600 --stream-idle-timeout-secs $((seconds * 2 + wait * 3)) --request-timeout-secs $((seconds * 2 + wait * 3)))
    prepare grapevine vinectl loadgen
    if [ "$where" = vm ]; then
        tools/setup --bench
        tests/bench/in_vm --memory "$memory" --timeout $((seconds + wait * 3 + 120)) --accel "$accel" \
            --with "$bin/loadgen" --with "$bin/grapevine" --with "$bin/vinectl" -- "${run[@]}" >"$scratch/said" || code=$?
    else
        PATH=$(cd "$bin" && pwd):$PATH "${run[@]}" >"$scratch/said" || code=$?
    fi
    machine
    said=$(cat "$scratch/said")
    [ "$where" = here ] || printf 'in a virtual machine: 2 cores of qemu (%s), %s MiB, %s\n' "$accel" "$memory" "$(basename "$(find build/vm -name 'vmlinuz-*' | sort | tail -n 1)")"
    printf '%s streams through one loop, silent for %s s%s; what vinectl status said meanwhile:\n\n' "$count" "$seconds" \
        "$([ "$every" = 0 ] || echo " but for an event each $every s")"
    grep -v '^[a-z_]*=' <<<"$said" || true
    echo
    for name in "asked for:asked" "established (first event came):established" "took, s:establish_s" \
        "descriptors of the router:descriptors" "resident memory before, KiB:rss_before_kb" "resident memory with them, KiB:rss_kb" \
        "memory of a stream, KiB:per_stream_kb" "readiness meanwhile, worst of 20, ms:readiness_ms" \
        "requests in flight, as the router counts:in_flight" "vinectl status, exit code:meanwhile_exit" \
        "CPU of the router in the silence, s:idle_cpu_s" "events in the silence:idle_events" "alive after it:alive" \
        "whole (every event, [DONE], the end):whole" "lost:lost" "in flight afterwards:in_flight_after" \
        "exchanges afterwards:exchanges_after" "resident memory afterwards, KiB:rss_after_kb" \
        "descriptors afterwards (connections rest):descriptors_after" "exit code of the router:router_exit"; do
        printf '%-44s %12s\n' "${name%:*}" "$(value "${name##*:}")"
    done
    verdict=$(sed -n 's/^verdict=//p' <<<"$said")
    printf '\n%s\n' "${verdict:-BAD: did not get to its end}"
    [ "$code" -eq 0 ] && [ "$verdict" = good ]
}
