# tools/bench fuzz [--inputs N] [--datagrams N]
#     N inputs (200000) by libFuzzer for each door of the mesh and of HTTP, and N (10000000) forged datagrams:
#     does anything crash, grow, or get believed?

# fuzz_one TARGET LANE INPUTS: its line of the table goes to $scratch/fuzz.TARGET.LANE.row. Inputs are small and many, so the driver's own
# bookkeeping is kept small, too: no weighing of rare features, short stacks of allocations, a small quarantine.
fuzz_one() {
    local log=$scratch/fuzz.$1.$2.log verdict=good
    mkdir -p "$scratch/corpus.$1.$2"
    ASAN_OPTIONS=malloc_context_size=4:quarantine_size_mb=8 build/fuzz/bin/fuzz_"$1" -runs="$3" -entropic=0 -reduce_inputs=0 -max_len=4096 \
        -rss_limit_mb=512 -malloc_limit_mb=64 -timeout=10 -detect_leaks=0 -verbosity=1 -print_final_stats=1 \
        -artifact_prefix="$scratch/$1-" "$scratch/corpus.$1.$2" "tests/fuzz/corpus/$1" >"$log" 2>&1 || verdict=BAD
    printf '%-10s %12s %12s %12s   %s\n' "$1" "$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")" \
        "$(sed -n 's/^stat::average_exec_per_sec: *//p' "$log")" "$(sed -n 's/^stat::peak_rss_mb: *//p' "$log")" \
        "$verdict" >"$scratch/fuzz.$1.$2.row"
    [ $verdict = good ] || tail -n 30 "$log" >&2
}

# --inputs are for each of codec, packet and session opening; engine, records and key ring get a tenth of them.
main() {
    local inputs=200000 datagrams=10000000 target bad=0
    read_options "inputs datagrams" "$@"
    prepare bench_forge
    tools/setup --bench
    tools/build fuzz fuzz_codec fuzz_packet fuzz_session fuzz_gossip fuzz_records fuzz_keyring fuzz_request fuzz_http2 fuzz_response fuzz_prompt fuzz_splice fuzz_json fuzz_coding fuzz_sse fuzz_unasked_usage fuzz_continuation fuzz_inquiry >"$scratch/build-fuzz.log" 2>&1 ||
        { tail -n 20 "$scratch/build-fuzz.log" >&2 && exit 1; }
    machine
    # Two lanes. Session openings are the slowest (each costs scalar multiplications), so both lanes take half of them.
    (
        fuzz_one session 1 $((inputs / 2))
        for target in codec request http2 splice json coding sse unasked_usage continuation inquiry; do fuzz_one "$target" 1 "$inputs"; done
        for target in records keyring; do fuzz_one "$target" 1 $((inputs / 10)); done
    ) &
    pids+=("$!")
    for target in "session $((inputs - inputs / 2))" "packet $inputs" "response $inputs" "prompt $inputs" "gossip $((inputs / 10))"; do
        fuzz_one "${target% *}" 2 "${target#* }"
    done
    wait "${pids[-1]}" || true
    printf '%-10s %12s %12s %12s   %s\n' target inputs "per second" "peak MiB" "512 MiB allowed, ASan + UBSan"
    for target in codec.1 packet.2 session.1 session.2 gossip.2 records.1 keyring.1 request.1 http2.1 response.2 prompt.2 splice.1 json.1 sse.1 unasked_usage.1 continuation.1 inquiry.1; do
        cat "$scratch/fuzz.$target.row" || bad=1
    done
    ! grep -q BAD "$scratch"/fuzz.*.row || bad=1
    printf '\nforged against the receiver of datagrams and of sessions:\n'
    "$bin/bench_forge" --datagrams "$datagrams" || bad=1
    return $bad
}
