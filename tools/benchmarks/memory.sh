# tools/bench memory [--count N]
#     resident memory of N (5000) streams over HTTP/1.1 and HTTP/2, with and without continuation, and of 300
#     streams with large bodies: with them, and after they have ended

# row NAME COUNT CONTINUATION IDLE_OPTION...: streams of 20 events. Idle connections to engines close after 2 s, not 50.
row() {
    local name=$1 count=$2 continuation=$3 said
    shift 3
    said=$("$bin/loadgen" idle --count "$count" --idle-secs 4 --every-secs 0.2 --rest-secs 12 --window 20 "$@" \
        -- --pool-idle-timeout-secs 2 --stream-continuation "$continuation" 2>"$scratch/idle.log")
    awk -F = -v name="$count, $name" -v n="$count" -v on="$continuation" '
        function grown(when, what) { return v[when "_" what "_kb"] - v["start_" what "_kb"] }
        { v[$1] = $2 }
        END {
            printf "%-26s %12s %12.1f %8.1f %12.1f %12.1f %8.1f\n", name, on, grown("load", "rss") / n, v["load_kept_kb"] / n,
                grown("load", "rss") / 1024, grown("rest", "rss") / 1024, grown("rest", "counted") / 1024
        }' <<<"$said"
}

main() {
    local count=5000
    read_options "count" "$@"
    prepare grapevine loadgen
    machine
    printf 'growth of resident memory; "kept" for continuation and "counted" are metrics of the router\n\n'
    printf '%-26s %12s %12s %8s %12s %12s %8s\n' "streams, body" continuation "KiB a stream" kept "MiB in all" "12 s later" counted
    row "2 KB, HTTP/2" "$count" on --http2
    row "2 KB, HTTP/1.1" "$count" on
    row "2 KB, HTTP/2" "$count" off --http2
    row "200 KB, HTTP/1.1" 300 on --body-bytes 200000
    row "200 KB, HTTP/1.1" 300 off --body-bytes 200000
}
