# What every benchmark in shell can use: the build, a scratch folder, processes that end with it, medians.

# With GV_BIN the programs there are taken as they are: for tests, figures mean nothing then.
bin=${GV_BIN:-build/release/bin}
scratch=
pids=()

on_exit() {
    local code=$?
    trap - EXIT INT TERM
    stop_all
    if [ "$code" -eq 0 ]; then
        rm -rf "$scratch"
    else
        echo "tools/bench: failed (exit code $code); logs are in $scratch" >&2
    fi
    exit "$code"
}

# read_options "NAME..." ARGUMENTS...: the value of each --NAME goes to the variable NAME, with _ for -.
read_options() {
    local known_names=" $1 " option_name
    shift
    while [ $# -gt 0 ]; do
        option_name=${1#--}
        if [[ $1 != --* || $known_names != *" $option_name "* ]]; then
            echo "tools/bench: unknown argument '$1'" >&2
            exit 2
        fi
        printf -v "${option_name//-/_}" %s "${2:?}"
        shift 2
    done
}

prepare() {
    [ -n "${GV_BIN:-}" ] || tools/setup --tests
    scratch=$(mktemp -d "${TMPDIR:-/tmp}/grapevine-bench.XXXXXX")
    trap on_exit EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    if [ -z "${GV_BIN:-}" ] && ! tools/build release "$@" >"$scratch/build.log" 2>&1; then
        tail -n 20 "$scratch/build.log" >&2
        exit 1
    fi
}

machine() {
    local commit
    commit=$(git rev-parse --short HEAD 2>/dev/null || echo unknown)
    printf 'machine: %s cores, %s, Linux %s; %s; commit %s; load %s\n' "$(nproc)" \
        "$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)" "$(uname -r)" \
        "$(date -u +%Y-%m-%d)" "$commit" "$(cut -d ' ' -f 1 /proc/loadavg)"
}

# median NAME: of the values on the lines "NAME value" in $scratch/figures; "-" without any.
median() {
    awk -v name="$1" '$1 == name { print $2 }' "$scratch/figures" | sort -g |
        awk '{ v[NR] = $1 } END { if (NR == 0) print "-"; else print v[int((NR + 1) / 2)] }'
}

# least NAME: the same, of the best round.
least() {
    awk -v name="$1" '$1 == name && (!seen || $2 < best) { best = $2; seen = 1 } END { print seen ? best : "-" }' "$scratch/figures"
}

both() { printf '%s (%s)' "$(median "$1")" "$(least "$1")"; }

# number FORMAT VALUE: formatted, or as it is when it is none.
number() {
    # shellcheck disable=SC2059  # the format is ours
    if [[ $2 =~ ^-?[0-9.]+(e[-+]?[0-9]+)?$ ]]; then printf "$1" "$2"; else printf '%s' "$2"; fi
}

note() { printf '%s %s\n' "$1" "$2" >>"$scratch/figures"; }

# free_port: one that nobody listens on.
free_port() {
    local port
    while port=$((20000 + RANDOM % 10000)); do
        if ! (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then
            echo "$port"
            return
        fi
    done
}

# start CORE NAME COMMAND...: in the background on one core; $! goes to `started`.
start() {
    local core=$1 name=$2
    shift 2
    rm -f "$scratch/$name.out"
    taskset -c "$core" "$@" >"$scratch/$name.out" 2>"$scratch/$name.log" &
    started=$!
    pids+=("$started")
}

await() {
    local deadline=$((SECONDS + 20)) what=$1
    shift
    until "$@" >/dev/null 2>&1; do
        if [ $SECONDS -ge $deadline ]; then
            echo "tools/bench: $what did not happen in time" >&2
            exit 1
        fi
        sleep 0.05
    done
}

# await_engines NAME: wait for the mockworker that was started as NAME; its addresses go to `urls`.
await_engines() {
    local address
    await "start of the $1" has_line "$1"
    urls=()
    for address in $(sed -n 's/.*ready on //p' "$scratch/$1.out"); do urls+=("http://$address"); done
}

# start_engines COUNT: engines that take no time, in one process; their addresses go to `urls`.
start_engines() {
    rm -f "$scratch/engines.out" # or the line of earlier engines would pass for theirs
    "$bin/mockworker" --port 0 --count "$1" --speed 0 >"$scratch/engines.out" 2>"$scratch/engines.log" &
    pids+=("$!")
    await_engines engines
}

has_line() { [ -s "$scratch/$1.out" ]; }
answers() { curl -fsS -m 2 -o /dev/null "http://127.0.0.1:$1$2"; }

stop_all() {
    local pid
    for pid in "${pids[@]}"; do kill -KILL "$pid" 2>/dev/null || true; done
    for pid in "${pids[@]}"; do wait "$pid" 2>/dev/null || true; done
    pids=()
}

value() { sed -n "s/.*\\b$1=\\([-0-9.]*\\).*/\\1/p" <<<"$said"; }

wanted() { [ "$only" = all ] || [[ ",$only," == *",$1,"* ]]; }
