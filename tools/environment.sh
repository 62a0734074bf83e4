# shellcheck shell=bash
# Scripts source this file from the project's root, after tools/setup. It activates what tools/setup has installed for
# this user alone, and does nothing where the system has everything.
if [ -f build/environment.sh ]; then
    # shellcheck source=/dev/null
    . build/environment.sh
fi
