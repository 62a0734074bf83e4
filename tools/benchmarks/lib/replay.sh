# Sends synthetic conversations to the nodes of start_cluster with `replay`, and reads its report.

soak_round=0

# conversations COUNT ROUND: a trace of COUNT requests, five turns each, that no other round has.
conversations() {
    awk -v n="$1" -v round="$2" 'BEGIN {
        for (s = 0; s < n / 5; s++)
            for (turn = 1; turn <= 5; turn++)
                printf "{\"trace\":\"%d-%d\",\"t\":%d,\"in\":%d,\"out\":4,\"h\":[[1,4],[%.0f,%d]]}\n",
                    round, s, turn, 64 * (4 + 4 * turn), 1000 + (round * 100000 + s) * 100, 4 * turn
    }'
}

# drive COUNT RATE: that many requests over all nodes; the report goes to $scratch/replay.json.
drive() {
    soak_round=$((soak_round + 1))
    conversations "$1" "$soak_round" >"$scratch/trace.jsonl"
    "$bin/replay" --trace "$scratch/trace.jsonl" --format agentic --routers "$(with_commas "${node_urls[@]}")" --rate "$2" \
        --concurrency-max 64 --session-spread-s 1 --agreement 0 -o json >"$scratch/replay.json" 2>"$scratch/replay.log" || true
}

# field NAME FILE: the first number of that name. in_block BLOCK NAME FILE: inside the object BLOCK.
field() { sed -n 's/.*"'"$1"'": *\([0-9.]*\).*/\1/p' "$2" | head -n 1; }
in_block() { sed -n '/"'"$1"'": *{/,/}/p' "$3" | sed -n 's/.*"'"$2"'": *\([0-9.]*\).*/\1/p' | head -n 1; }
