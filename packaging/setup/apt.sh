# shellcheck shell=bash
# Installs dependencies with apt. Packages are chosen by what it offers, so that no distribution has to be known.

as_root() {
    if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo -n "$@"; fi
}

can_use_apt() { has_program apt-get && as_root true 2>/dev/null; }

# One broken repository makes the update fail, although the others may have all that is needed.
apt_update() {
    [ -n "${apt_is_updated:-}" ] || quietly as_root apt-get update || say "going on with the package lists that apt has"
    apt_is_updated=yes
}

# apt_offers ROWS: prints a package for each row that has one, and fails if a row has none.
apt_offers() {
    local minimum alternatives package version policy status=0
    policy=$(awk '{ print $3 }' <<<"$1" | tr '|' ' ' | LC_ALL=C xargs apt-cache policy)
    while read -r _ minimum alternatives _; do
        for package in ${alternatives//|/ }; do
            version=$(sed -nE "/^$package:\$/,/Candidate:/s/ *Candidate: ([0-9]+:)?([0-9].*)/\2/p" <<<"$policy")
            if [ -n "$version" ] && is_at_least "$version" "$minimum"; then
                echo "$package"
                continue 2
            fi
        done
        status=1
    done <<<"$1"
    return $status
}

# apt_install PACKAGES: Debian starts a server when it installs one, and at every boot. The tests start their own.
apt_install() (
    policy=/usr/sbin/policy-rc.d
    mapfile -t packages < <(sort -u <<<"$1")
    say "installing ${packages[*]}"
    servers=$(grep -oE '^(haproxy|lighttpd|nginx|prometheus)' <<<"$1" || true)
    if [ -n "$servers" ] && ! as_root test -e $policy; then
        trap 'as_root rm -f $policy' EXIT
        printf '#!/bin/sh\nexit 101\n' | as_root tee $policy >/dev/null
        as_root chmod 755 $policy
    fi
    quietly as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${packages[@]}"
    for server in $servers; do
        quietly as_root update-rc.d "$server" disable
    done
)

# ask_for_root ROWS: if apt could install some of them, prints the line that does so and fails.
ask_for_root() {
    local packages
    [ -n "$1" ] || return 0
    if apt-cache policy | grep ' Packages$' >/dev/null; then
        packages=$(apt_offers "$1" | paste -s -d ' ' || true)
    else
        packages=$(names_of "$1") # Before its first update, apt does not know what it offers.
    fi
    [ -n "$packages" ] || return 0
    say "packages are missing. Run this once, then try again:"
    printf "\n    sudo sh -c 'apt-get update && apt-get install -y --no-install-recommends %s'\n\n" "$packages" >&2
    return 1
}
