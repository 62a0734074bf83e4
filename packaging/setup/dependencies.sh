# shellcheck shell=bash
# Reads dependencies.txt, and finds out what this system lacks. Lists of dependencies are rows of that table.

# rows_of GROUP...
rows_of() {
    local IFS='|'
    grep -E "^($*) " packaging/setup/dependencies.txt
}

# names_of ROWS: for messages, the dependencies go by the names of their Debian packages.
names_of() { awk '{ sub(/\|.*/, "", $3) } !seen[$3]++ { print $3 }' <<<"$1" | paste -s -d ' '; }

has_program() { command -v "$1" >/dev/null; }

# is_at_least VERSION MINIMUM
is_at_least() { [ "$2" = - ] || printf '%s\n' "$2" "$1" | sort --version-sort --check=quiet; }

# passes PROBE MINIMUM
passes() {
    local name=${1#*:} version
    case $1 in
    file:*) compgen -G "$name" ;;
    library:*) version=$(pkg-config --modversion "$name") && is_at_least "$version" "$2" ;;
    program:*)
        if [ "$2" = - ]; then
            PATH=$PATH:/usr/sbin has_program "$name" # An ordinary user's PATH lacks the servers.
        else
            [[ $("$name" --version) =~ [0-9]+(\.[0-9]+)+ ]] && is_at_least "${BASH_REMATCH[0]}" "$2"
        fi
        ;;
    esac
} </dev/null &>/dev/null

# missing GROUP...: the rows of which no probe passes.
missing() {
    local row minimum alternatives probes probe
    rows_of "$@" | while read -r row; do
        read -r _ minimum _ _ alternatives <<<"$row"
        IFS='|' read -ra probes <<<"$alternatives"
        for probe in "${probes[@]}"; do
            if passes "$probe" "$minimum"; then continue 2; fi
        done
        echo "$row"
    done
}
