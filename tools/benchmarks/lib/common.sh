# What every benchmark in shell can use: the build, the launcher, options and medians.

# With GV_BIN the programs there are taken as they are: for tests, figures mean nothing then.
bin=${GV_BIN:-build/release/bin}
. tools/launcher/launcher.sh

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
    open_scratch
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

value() { sed -n "s/.*\\b$1=\\([-0-9.]*\\).*/\\1/p" <<<"$said"; }

wanted() { [ "$only" = all ] || [[ ",$only," == *",$1,"* ]]; }
