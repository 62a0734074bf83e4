# shellcheck shell=bash disable=SC2034,SC2154  # the script that sources this file sets `bin`, and reads the results
# Starts processes, mock engines, nodes and clusters on 127.0.0.1, which end with the script. The kernel chooses their
# ports, unless flags name some. `bin` is the folder of the binaries. Call open_scratch first.

pids=()
stop_signal=KILL
ends_by_signal=no # with "yes", Ctrl-C is no failure
poll_s=0.05
patience_s=180 # for what must happen; only a failing run waits so long
core=          # `core=1 start ...` pins a program to that core

# fail MESSAGE [EXIT_CODE]
fail() { echo "tools/${0##*/}: $1" >&2 && exit "${2:-1}"; }

# Makes the folder `scratch` for the logs, which is kept after a failure.
open_scratch() {
    scratch=$(mktemp -d "${TMPDIR:-/tmp}/grapevine-${0##*/}.XXXXXX")
    export XDG_STATE_HOME=$scratch # so that no node touches the user's files
    trap 'finish $?' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
}

finish() {
    trap - EXIT INT TERM
    stop_all 2>/dev/null # the shell would report each killed program
    case $1,$ends_by_signal in
    0,* | 130,yes | 143,yes) rm -rf "$scratch" ;;
    *) fail "failed (exit code $1); the logs are in $scratch" "$1" ;;
    esac
    exit "$1"
}

is_running() { kill -0 "$1" 2>/dev/null; }

# Only running jobs get the signal, since the pid of one that has ended may belong to another process by now.
signal_all() { jobs -pr | while read -r pid; do kill "-$1" "$pid" || true; done; }

stop_all() {
    local deadline=$((SECONDS + 20))
    signal_all "$stop_signal"
    while [ -n "$(jobs -pr)" ] && [ $SECONDS -lt $deadline ]; do sleep "$poll_s"; done
    signal_all KILL
    wait
}

# start NAME COMMAND...: in the background, with stdout in NAME.out and stderr in NAME.log. Sets `started` to its pid.
start() {
    : >"$scratch/$1.out" # or the lines of an earlier program would pass for its own
    ${core:+taskset -c "$core"} "${@:2}" >"$scratch/$1.out" 2>"$scratch/$1.log" &
    started=$!
    pids+=("$started")
}

# await WHAT COMMAND...: until the command succeeds.
await() {
    local deadline=$((SECONDS + patience_s))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "waited $patience_s s for $1"
        sleep "$poll_s"
    done
}

has_printed_or_ended() { [[ $(<"$scratch/$1.out") == *"$2"* ]] || ! is_running "$started"; }

# await_output NAME TEXT: until the program that was started last has printed TEXT. Sets `output` to all it has printed.
await_output() {
    await "the start of $1" has_printed_or_ended "$@"
    output=$(<"$scratch/$1.out")
    [[ $output != *"$2"* ]] || return 0
    printf '%s did not start:\n%s\n' "$1" "$(tail -n 25 "$scratch/$1.log")" >&2
    return 1
}

responds() { curl -fsS -m 10 --noproxy '*' -o /dev/null "$@"; }

# start_engines NAME FLAG...: one mockworker. Sets `urls`, and for prefill engines `bootstrap_ports`.
start_engines() {
    local word any_port=(--port 0)
    [ "$2" != instant ] || any_port=() # that mode takes no port
    start "$1" "$bin/mockworker" "${any_port[@]}" "${@:2}"
    await_output "$1" "ready on" || return
    urls=() bootstrap_ports=()
    for word in ${output#*ready on}; do
        case $word in
        *:*) urls+=("http://$word") ;;
        [0-9]*) bootstrap_ports+=("$word") ;;
        esac
    done
}

# start_node NAME FLAG...: returns when it listens. Sets `node_url`, `admin_url` and `mesh_address`.
start_node() {
    start "$1" "$bin/grapevine" --host 127.0.0.1 --port 0 --prometheus-host 127.0.0.1 --prometheus-port 0 "${@:2}"
    await_output "$1" " metrics="
    [[ $output =~ http=([^ ]+)\ mesh=([^ ]+)\ metrics=([0-9.:]+) ]]
    node_url=http://${BASH_REMATCH[1]} mesh_address=${BASH_REMATCH[2]} admin_url=http://${BASH_REMATCH[3]}
}

start_mesh_node() { start_node "$1" --node-name "$1" --enable-mesh --mesh-host 127.0.0.1 --mesh-port 0 "${@:2}"; }

await_ready() { await "the readiness of $1" responds "$1/readiness"; }

# start_cluster COUNT FLAG...: node-0 and so on; returns when all are ready. Sets `node_urls`, `admin_urls`, `node_pids`.
start_cluster() {
    local i url seeds=()
    node_urls=() admin_urls=() node_pids=()
    for ((i = 0; i < $1; i++)); do
        start_mesh_node "node-$i" "${seeds[@]}" "${@:2}"
        [ "$i" -gt 0 ] || seeds=(--seeds "$mesh_address")
        node_urls+=("$node_url") admin_urls+=("$admin_url") node_pids+=("$started")
    done
    for url in "${node_urls[@]}"; do await_ready "$url"; done
}

with_commas() { local IFS=, && echo "$*"; }
