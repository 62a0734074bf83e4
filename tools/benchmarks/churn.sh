# tools/bench churn [--minutes N] [--cap MIB] [--flat PERCENT]
#     a trie at its memory cap for N minutes (10): is it never passed, is RSS flat (row T7)?

main() {
    local minutes=10 cap=64 flat=2
    read_options "minutes cap flat" "$@"
    prepare bench_tries
    machine
    printf 'one trie, 400 conversations at full rate against a cap of %s MiB; chats of 60 and of 2,000 blocks in turns;\n' "$cap"
    printf 'the budget is compared with the cap after every operation; judged after a sixth of the time\n\n'
    "$bin/bench_tries" churn "$minutes" "$cap" | tee "$scratch/churn" | awk '
        NR == 1 { printf "%8s %12s %12s %12s %12s %12s %8s\n", "at_s", "operations", "tries_kib", "entries", "rss_kib", "evictions", "over" }
        { printf "%8d %12d %12d %12d %12d %12d %8d\n", $3, $5, $7 / 1024, $9, $13, $19, $15 }'
    awk -v flat="$flat" -v cap="$cap" '
        function median(from, to,    n, i, j, v, t) {
            for (i = from; i <= to; i++) v[++n] = rss[i]
            for (i = 2; i <= n; i++)
                for (j = i; j > 1 && v[j] < v[j - 1]; j--) { t = v[j]; v[j] = v[j - 1]; v[j - 1] = t }
            return v[int((n + 1) / 2)]
        }
        { rss[NR] = $13 - $7 / 1024; over = $15; most = $7 > most ? $7 : most; peak = $13 > peak ? $13 : peak }
        END {
            skip = int(NR / 6) + 1
            third = int((NR - skip) / 3) > 0 ? int((NR - skip) / 3) : 1
            first = median(skip + 1, skip + third)
            last = median(NR - third + 1, NR)
            # Tries fill between 80 and 100 % of the cap, as memory floors come and go: what counts is RSS beyond them.
            growth = 100 * (last - first) / (cap * 1024)
            bad = over > 0 || growth > flat
            printf "\n%s: the cap was passed %d times (at most %.1f of %s MiB at a look); RSS at most %d KiB;\n",
                (bad ? "BAD" : "good"), over, most / 1048576, cap, peak
            printf "RSS beyond the tries %d KiB, later %d KiB: %+.2f %% of the cap\n", first, last, growth
            exit bad
        }' "$scratch/churn"
}
