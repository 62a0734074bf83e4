# tools/bench cache-knowledge [--traces DIR] [--only TRACE] [--routers N] [--seed S]
#     cache hits when engines hold less or more than they report, restart, or serve others, as a
#     share of the hits with perfect knowledge; in virtual time, about five minutes

# hit_rate KNOWLEDGE OPTIONS...
hit_rate() {
    "$bin/replay" lab --json --contenders "prefix_cost@$routers" --seed "$seed" --knowledge "$@" |
        sed -n '0,/"hit_rate"/s/.*"hit_rate": \([0-9.]*\).*/\1/p'
}

# row NAME OPTIONS...
row() {
    local name=$1 knowledge
    shift
    for knowledge in truth answers events; do
        hit_rate "$knowledge" "$@"
    done | awk -v name="$name" '
        NR == 1 { truth = $1; printf "%-32s %8.3f", name, truth; next }
        { printf " %8.3f", $1 / truth }
        END { printf "\n" }'
}

# rows TRACE OPTIONS...
rows() {
    local trace=$1 file=$traces/$1/trace.jsonl
    shift
    [ -z "$only" ] || [ "$only" = "$trace" ] || return 0
    if [ ! -f "$file" ]; then
        printf '%s: %s is not there: --traces DIR\n' "$trace" "$file"
        return 0
    fi
    row "$trace, holds half" --trace "$file" "$@" --told 2
    row "$trace, holds four times" --trace "$file" "$@" --told 0.25
    row "$trace, restarts" --trace "$file" "$@" --situation restart
    row "$trace, foreign traffic" --trace "$file" "$@" --situation foreign
}

main() {
    local traces=traces only='' routers=3 seed=1
    read_options "traces only routers seed" "$@"
    prepare replay
    printf 'The hit rate with perfect knowledge, and the share of it with each source of knowledge.\n\n'
    printf '%-32s %8s %8s %8s\n' "" perfect answers events
    # The engines are those of `tools/bench routing`.
    rows text --engines 4 --cache-tokens 8000 --speed 4 --prefill 2000
    rows conversation --prefill 3000
    rows agentic --gap-max-s 60 --session-spread-s 3600
}
