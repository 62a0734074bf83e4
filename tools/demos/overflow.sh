# shellcheck shell=bash disable=SC2154,SC2034  # tools/demo reads this file, and shares its variables
# The part of tools/demo for --overflow: two small engines, a simulated provider, and twice as many agents as fit.

agent_count=24

random_text() { head -c $(($1 * 3 / 4)) /dev/urandom | base64 -w 0 | tr +/ ab; }

# play_agent NUMBER: sessions that begin with 10,000 tokens, one after another. Each turn goes to another node.
play_agent() {
    local messages turn
    trap 'kill $! 2>/dev/null; exit 0' TERM
    sleep "$1" &
    wait $!
    while true; do
        messages="{\"role\": \"user\", \"content\": \"$(random_text 40000)\"}"
        for turn in $(seq $((15 + RANDOM % 15))); do
            curl -sS -o /dev/null "${routers[turn % 3]}/v1/chat/completions" -H 'content-type: application/json' -d @- \
                <<<"{\"model\": \"mock-model\", \"stream\": true, \"stream_options\": {\"include_usage\": true},
                     \"max_tokens\": 40, \"messages\": [$messages]}" &
            wait $! || true
            messages+=", {\"role\": \"assistant\", \"content\": \"Step $turn.\"}"
            messages+=", {\"role\": \"user\", \"content\": \"$(random_text 1200)\"}"
            sleep 1 &
            wait $!
        done
    done
}

describe_overflow() {
    cat <<TEXT
$agent_count agents are starting, twice as many as the engines hold. Within half a minute, sessions that would wait for
more than 5 s go to the model "cloud" of a simulated provider, and stay there. The dashboard shows them, and so does:

  $bin/vinectl --endpoint ${routers[0]} top

Let the provider refuse its next 20 requests, and the sessions wait for the engines instead:

  curl $provider/_mock/fault -d '{"kind": "error", "status": 429, "count": 20}'
TEXT
}

run_overflow() {
    local i provider
    start_engines provider --model hosted-model --capacity-tokens 4000000 --prefill-tps 100000 --decode-ms 20
    provider=${urls[0]}
    # --answer makes token counts exact, as vinectl doctor expects. The text outlasts the agents' 40 tokens.
    start_engines engines --count 2 --capacity-tokens 100000 --prefill-tps 8000 --decode-ms 20 --kv-events 0 \
        --answer "$(printf 'The vine grows by leaf %d. ' {1..5})"
    start_demo nodes --worker-urls "${urls[@]}" --provider "simulated=$provider/v1" \
        --provider-model cloud=simulated:hosted-model --allow-providers-without-tenant \
        --model-fallback mock-model=cloud --model-fallback-wait-secs 5
    for i in $(seq $agent_count); do start "agent-$i" play_agent "$i"; done
    stay_up "$(describe_overflow)"
}
