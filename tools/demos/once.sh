# shellcheck shell=bash disable=SC2154,SC2034  # tools/demo reads this file, and shares its variables
# The part of tools/demo for --once: do three nodes route a real trace as one does?
# The contenders are named three, one and turns. They run at the same time, so a busy machine slows them alike.

# Time runs 25 times as fast, and a token of the trace is one byte of text, a quarter of an engine's
# token. The caches hold all that is said, so what is lost is lost by routing. Prompts are cut, because the
# longest would each make 4 % of all hits, and the timing of a single decision could then tip the comparison.
speed=25
prompt_tokens=16384
pool_tokens=16800000 # of the trace, in all caches
pool_size=4
[ "$pd" = no ] || pool_size=2 # prefill engines have the caches, and decode engines give the answers
# From responses of several tokens, nodes learn each engine's speed and avoid a slow engine: here, the one that the
# kernel happened to delay. Without pairs that moves prompts away from their caches, so responses have one token there,
# and tests/sim/test_lab.c has the comparison with learning.
output_tokens=1
[ "$pd" = no ] || output_tokens=32
trace=(--trace tools/replay/sample/conversation.jsonl --bytes-per-token 1 --prompt-max "$prompt_tokens"
    --output-max "$output_tokens" -o json)
verdict=0

# --- starting ---

# Among equally good workers, a node chooses by a keyed hash of the prompt and the worker's URL. So the key and the
# engines' ports are fixed. The ports are below those that the kernel hands out, and differ for --pd.
seed_placement() {
    echo "fingerprint $(printf %032d 0 | base64)" >>"$scratch/mesh.keys"
    if [ "$pd" = no ]; then next_port=18400; else next_port=18420; fi
}

# start_pool NAME FLAG...: on the next fixed ports, or on any if another run has those.
start_pool() {
    local flags=(--count "$pool_size" --capacity-tokens $((pool_tokens / pool_size / 4)) --prefill-tps 12000
        --block-tokens 64 --decode-ms 30 --speed "$speed")
    if ! start_engines "$@" "${flags[@]}" --port "$next_port" 2>/dev/null; then
        echo "The ports from $next_port on are taken, so this run places prompts differently."
        start_engines "$@" "${flags[@]}"
    fi
    next_port=$((next_port + pool_size))
}

# start_workers NAME: sets `workers` to the flags that name them.
start_workers() {
    if [ "$pd" = no ]; then
        start_pool "$1-engines"
        workers=(--worker-urls "${urls[@]}")
        return
    fi
    start_pool "$1-prefill" --role prefill --bootstrap-port 0
    workers=(--pd-disaggregation --prefill "${urls[0]}" "${bootstrap_ports[0]}" --prefill "${urls[1]}" "${bootstrap_ports[1]}")
    start_pool "$1-decode" --role decode
    workers+=(--decode "${urls[@]}")
}

# ask URL WORD...: vinectl, with time for a busy machine.
ask() { "$bin/vinectl" --timeout "$patience_s" --endpoint "$@"; }

# start_alone NAME FLAG...: a single node, as a baseline. `vinectl workers` fails until all of its workers are ready.
start_alone() {
    start_workers "$1"
    start_mesh_node "$@" --decision-headers --drain-settle-secs 0 "${node_flags[@]}" "${workers[@]}"
    await_ready "$node_url"
    await "the workers of $1" ask "$node_url" workers
    targets[$1]=$node_url
}

# --- measuring ---

# Each report goes to NAME.json. The requests in flight are limited to about one burst of the trace. So a busy machine
# takes longer, instead of building queues or sending a turn before gossip has spread the one before it.
replay_all() {
    local name
    for name in three one turns; do
        start "$name-replay" "$bin/replay" "${trace[@]}" --routers "${targets[$name]}" --speed $speed \
            --pool-tokens $pool_tokens --workers "$pool_size" --concurrency-max 12
    done
    wait "${pids[@]: -3}" || true # failed requests are in the reports
    for name in three one turns; do
        mv "$scratch/$name-replay.out" "$scratch/$name.json"
        [ -s "$scratch/$name.json" ] || fail "$(cat "$scratch/$name-replay.log")"
    done
}

# estimates URL: the loads, sizes and speeds by which that node decides.
estimates() {
    curl -fsS -m 60 --noproxy '*' "$1/grapevine/v1/workers" |
        grep -oE '"(load|queued_bytes|kv_bytes|capacity_blocks|trust|slowness|prefill_bytes_per_s)":[0-9.]+'
}

all_estimate() {
    local url
    for url in "${routers[@]}"; do
        diff <(echo "$1") <(estimates "$url") >"$scratch/estimates.diff" || return
    done
}

# Loads arrive by gossip, and each node updates its estimates once a second. This fails unless they are the same at
# all nodes both before and after the questions. It does not look at whether the nodes have agreed.
measure_agreement() {
    local before
    before=$(estimates "${routers[0]}") && all_estimate "$before" || return
    "$bin/replay" "${trace[@]}" --routers "${targets[three]}" --requests 0 --agreement 200 --quiet-ms 0 \
        >"$scratch/agreement.json" 2>"$scratch/agreement.log" || true
    all_estimate "$before"
}

# --- judging ---

# number NAME KEY: the first value of that key.
number() { sed -n "s/^ *\"$2\": \([-0-9.e]*\),\{0,1\}$/\1/p" "$scratch/$1.json" | head -n 1; }

# row LABEL KEY [FORMAT]
row() {
    local format=${3:-%d}
    # shellcheck disable=SC2059  # the format is ours
    printf "%-26s %14s %14s %14s\n" "$1" "$(printf "$format" "$(number three "$2")")" \
        "$(printf "$format" "$(number one "$2")")" "$(printf "$format" "$(number turns "$2")")"
}

complain() {
    echo "BAD: $1"
    verdict=1
}

# What the engines report depends on what they had computed and evicted by then, and so on how busy this
# machine is; where prompts were sent is what routing decides.
hits_as_one() {
    awk -v three="$(number three routed_hit_rate)" -v one="$(number one routed_hit_rate)" \
        'BEGIN { exit !(one > 0 && three >= 0.95 * one) }'
}

# Two runs of 1,000 requests differ by up to 0.1 by chance. tests/sim/test_lab.c has narrower bounds.
spreads_as_one() {
    awk -v three="$(number three request_variation)" -v one="$(number one request_variation)" \
        'BEGIN { exit !(three <= one + 0.2) }'
}

compare() {
    local name three one
    printf '\n%-26s %14s %14s %14s\n' "" "three routers" "one router" "round robin"
    row "requests" sent
    row "failed" failed
    row "retried at another router" retries
    row "hit rate" hit_rate %.4f
    row "  as routed" routed_hit_rate %.4f
    row "  possible, one cache" possible_pooled_hit_rate %.4f
    row "  possible, never evicting" possible_hit_rate %.4f
    row "first token, ms: p50" p50 %.1f
    row "                 p90" p90 %.1f
    row "                 p99" p99 %.1f
    row "spread, by requests" request_variation %.3f
    row "spread, by tokens" token_variation %.3f
    three=$(number three routed_hit_rate)
    one=$(number one routed_hit_rate)
    awk -v three="$three" -v one="$one" 'BEGIN {
        difference = (one > 0) ? 100 * (three - one) / one : 0
        printf "%-26s %+13.2f%%  three routers against one\n", "difference as routed", difference }'
    printf '%-26s %7s of %s prompts: all three name the same worker\n\n' "agreement" \
        "$(number agreement agreement_agreed)" "$(number agreement agreement_asked)"
    for name in three one turns; do
        [ "$(number $name failed)" = 0 ] || complain "requests failed ($name)"
    done
    hits_as_one || complain "the hit rate of three routers, as routed, is more than 5 % below that of one"
    spreads_as_one || complain "three routers spread requests less evenly than one, by more than 0.2"
    [ "$(number agreement agreement_agreed)" = 200 ] || complain "the routers disagree"
}

run_once() {
    local -A targets
    # One report of an engine's load would count for 250 s of the trace, and so tilt the comparison. An engine
    # that is silent here only waits for a core.
    node_flags+=(--port 0 --prometheus-port 0 --load-monitor-interval 0 --worker-silence-timeout-secs 0)
    seed_placement
    start_workers three
    start_demo nodes "${workers[@]}"
    targets["three"]=$(with_commas "${routers[@]}")
    start_alone one
    start_alone turns --policy round_robin
    echo "Replaying 1,000 requests (330 s of a chat service, $speed times as fast) through three routers, through one,"
    echo "and through one that takes turns, each with four engines of its own ..."
    replay_all
    ask "${routers[0]}" wait --for converged --nodes 3 >/dev/null || complain "the routers' states do not converge"
    await "equal loads and estimates at all routers" measure_agreement
    ask "${routers[0]}" status || complain "vinectl status is not content"
    compare
    [ $verdict -ne 0 ] || echo "good: three routers decide as one"
    exit $verdict
}
