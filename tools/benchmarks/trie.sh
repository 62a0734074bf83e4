# tools/bench trie [--trace FILE]...
#     match, insert and memory of a trie, and matches beside writers (rows T1 to T4, T6)

main() {
    local traces=() rounds=5 round line name
    while [ $# -gt 0 ]; do
        case $1 in
        --trace) traces+=("${2:?--trace needs a file}") && shift 2 ;;
        *) echo "tools/bench: unknown argument '$1'" >&2 && exit 2 ;;
        esac
    done
    prepare bench_trie bench_tries
    for round in $(seq $rounds); do
        taskset -c 0 "$bin/bench_trie" "${traces[@]}" >"$scratch/trie.$round"
    done
    "$bin/bench_tries" readers 9 >"$scratch/readers"
    machine
    printf 'median of %s rounds and, in brackets, the best: what the machine does when nobody else asks; each match is\n' $rounds
    printf 'timed alone, so the clock counts; "64 together" is the median of 64 different prompts in a row, divided\n\n'
    printf '%-24s %16s %16s %16s %8s %16s %18s %10s\n' "" "T1/T2 mean, ns" "p50, ns" "p99, ns" "clock" "64 together" \
        "T3 ns/new block" "T4 bytes"
    for name in "synthetic agentic" "synthetic chat" "${traces[@]}"; do
        : >"$scratch/figures"
        for round in $(seq $rounds); do
            while read -r line; do
                line=${line#"$name"}
                case $line in
                *insert*) note insert "$(sed -n 's/.*insert \([0-9.]*\) ns.*/\1/p' <<<"$line")" ;;
                *"match mean"*)
                    note mean "$(sed -n 's/.*mean \([0-9]*\) ns.*/\1/p' <<<"$line")"
                    note p50 "$(sed -n 's/.*p50 \([0-9]*\) ns.*/\1/p' <<<"$line")"
                    note p99 "$(sed -n 's/.*p99 \([0-9]*\) ns.*/\1/p' <<<"$line")"
                    note clock "$(sed -n 's/.*clock \([0-9]*\) ns.*/\1/p' <<<"$line")"
                    ;;
                *together*) note together "$(sed -n 's/.*each.* p50 \([0-9.]*\) ns.*/\1/p' <<<"$line")" ;;
                *memory*) note memory "$(sed -n 's/.*memory \([0-9.]*\) bytes.*/\1/p' <<<"$line")" ;;
                esac
            done < <(grep -F "$name " "$scratch/trie.$round")
        done
        case $name in */*/*) name=$(basename "$(dirname "$name")")/$(basename "$name") ;; esac
        printf '%-24s %16s %16s %16s %8s %16s %18s %10s\n' "$name" "$(both mean)" "$(both p50)" "$(both p99)" \
            "$(median clock)" "$(both together)" "$(both insert)" "$(median memory)"
    done
    printf '\ngoals: T1 (long) mean 1000, p99 3000; T2 (24 blocks) 150; T3 30; T4 10 (long), 14 (chat)\n\n'
    sed -n 's/^.*[/]\([^/]*[/][^/]* *prompts\)/\1/; /prompts/p' "$scratch/trie.1"
    awk '
        { for (i = 2; i < NF; i += 2) v[$1, $i] = $(i + 1) }
        END {
            printf "\nT6, matches of prompts that stay held: %d operations/s by %d writers beside, %.1f million new blocks/s\n\n",
                v["writers", "operations_per_s"], writers, v["writers", "new_blocks_per_s"] / 1e6
            printf "%-24s %10s %10s %10s %24s\n", "", "p50, ns", "p99, ns", "p99.9, ns", "above 50 us, per second"
            n = split("idle busy clock", names, " ")
            for (i = 1; i <= n; i++)
                printf "%-24s %10d %10d %10d %24.1f\n", names[i] == "clock" ? "no match, only a clock" : names[i],
                    v[names[i], "p50"], v[names[i], "p99"], v[names[i], "p999"], v[names[i], "over50us_per_s"]
            printf "\nbusy / idle: p50 %.2f, p99 %.2f (goal: p99 1.5, none above 50 us but for what the clock alone shows)\n",
                v["busy", "p50"] / v["idle", "p50"], v["busy", "p99"] / v["idle", "p99"]
        }
        $1 == "writers" { writers = $2; for (i = 3; i < NF; i += 2) v[$1, $i] = $(i + 1) }' "$scratch/readers"
}
