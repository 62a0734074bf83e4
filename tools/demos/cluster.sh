# shellcheck shell=bash disable=SC2154,SC2034  # tools/demo reads this file, and shares its variables
# How every mode of tools/demo calls `vinectl demo`, which starts, introduces and stops the cluster.

open_demo() {
    open_scratch
    [ "$once" = yes ] || ends_by_signal=yes
    stop_signal=TERM # so that each program ends those that it has started
    "$bin/vinectl" keys generate "$scratch/mesh.keys" >/dev/null
    node_flags=(--mesh-keyring "$scratch/mesh.keys" --log-level info --threads 0)
}

# start_demo VERB FLAG...: VERB may be empty. Sets `routers` to the URLs of the nodes, and `introduction`.
start_demo() {
    VINECTL_DEMO_BIN=$bin start nodes "$bin/vinectl" demo ${1:+"$1"} -- "${node_flags[@]}" "${@:2}"
    await_output nodes Ctrl-C
    introduction=${output%Ctrl-C*}
    mapfile -t routers < <(awk '$1 == "node" { print $3 }' <<<"$output")
}

# stay_up ADVICE: show the introduction and any advice, and run until Ctrl-C.
stay_up() {
    printf '\n%s' "$introduction"
    [ -z "$1" ] || printf '%s\n\n' "$1"
    echo "The logs are in $scratch. Ctrl-C stops everything."
    wait -n "${pids[@]}" || true
    fail "a process has ended; stopping"
}

run_simulated() {
    if [ "$pd" = yes ]; then start_demo pd; else start_demo ""; fi
    stay_up ""
}
