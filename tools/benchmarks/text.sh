# tools/bench text
#     from a request's text to the decision (row T5)

main() {
    local round what
    [ $# -eq 0 ] || { echo "tools/bench: text takes no arguments" >&2 && exit 2; }
    prepare bench_text
    : >"$scratch/figures"
    for round in 1 2 3 4 5; do
        said=$(taskset -c 0 "$bin/bench_text")
        for what in scan hash decide total record; do note $what "$(value ${what}_us)"; done
    done
    machine
    printf 'chat request of %s bytes, a quarter new, 16 workers, one core; us, median of five rounds and, in brackets, the best\n\n' \
        "$(value bytes)"
    printf '%-44s %16s   %s\n' "" "" goal
    printf '%-44s %16s   %s\n' "T5 text to decision" "$(both total)" 120
    printf '%-44s %16s\n' "  JSON to canonical prompt" "$(both scan)" "  hash in blocks" "$(both hash)" \
        "  match and decide" "$(both decide)" "(then: record, a quarter of it new)" "$(both record)"
}
