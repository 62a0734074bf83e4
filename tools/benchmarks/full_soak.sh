# tools/bench full-soak [--seeds N] [--first-seed S] [--requests R] [--clients C] [--jobs J]
#     the soak with everything on (tests/soak), with nodes under ASan: N seeds (20) of R requests (5000) each, in about
#     two minutes a seed, J (1) at a time. Is an answer, an access line or a bill wrong?

# shellcheck shell=bash disable=SC2154  # tools/bench reads this file, after lib/common.sh has set $scratch
main() {
    local seeds=20 first_seed=1 requests=5000 clients=96 jobs=1 seed bad=() total
    read_options "seeds first-seed requests clients jobs" "$@"
    if [ -z "${GV_BIN:-}" ]; then
        tools/setup --tests
        tools/build asan grapevine >/dev/null
        tools/build dev mockworker vinectl >/dev/null
    fi
    GV_BIN=${GV_BIN:-build/dev/bin} prepare
    machine
    for ((seed = first_seed; seed < first_seed + seeds; seed++)); do
        while [ "$(jobs -pr | wc -l)" -ge "$jobs" ]; do wait -n || true; done
        {
            tests/soak/run --seed "$seed" --requests "$requests" --clients "$clients" >"$scratch/report.$seed" 2>&1 &&
                touch "$scratch/passed.$seed"
            cat "$scratch/report.$seed"
        } &
    done
    wait
    for ((seed = first_seed; seed < first_seed + seeds; seed++)); do
        [ -e "$scratch/passed.$seed" ] || bad+=("$seed")
    done
    total=$(awk '/^seed [0-9]+: / { sum += $3 } END { print sum + 0 }' "$scratch"/report.*)
    echo "$seeds seeds, $total requests; seeds with findings: ${bad[*]:-none}"
    [ ${#bad[@]} -eq 0 ]
}
