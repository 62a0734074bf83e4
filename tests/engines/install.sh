# shellcheck shell=bash disable=SC2154  # the script that sources this file sets `root` and `cache`
# Installs the engines that packages/ pins into the folder `cache`, for tests/engines/run and tools/h100.

# slowly WHAT COMMAND...: runs a long, silent command at low priority, and shows that it still runs.
slowly() { nice python3 "$root/tools/launcher/progress.py" "$@"; }

# once NAME FUNCTION: remove the folder NAME and call FUNCTION NAME, unless it has succeeded with today's packages/NAME.txt.
once() {
    cmp -s "$root/tests/engines/packages/$1.txt" "$cache/installed-$1.txt" && return
    if [ -e "$cache/$1" ] && [ ! -e "$cache/installed-$1.txt" ]; then
        echo "$cache/$1 was not installed by this script. Remove it, or name another directory with --cache." >&2
        exit 1
    fi
    echo "installing $1 into $cache" >&2
    : >"$cache/installed-$1.txt" # the folder is ours, also if the installation is interrupted
    rm -rf "${cache:?}/$1"
    "$2" "$1"
    cp "$root/tests/engines/packages/$1.txt" "$cache/installed-$1.txt"
}

# make_venv VERSION VENV [--seed]: an empty environment, or with --seed one that has pip.
make_venv() { slowly "making $2" python3 "$root/tools/launcher/environments.py" "$cache" create "$@"; }

# install_packages NAME VENV [UV_FLAG...]: those of packages/NAME.txt.
install_packages() {
    local list=$root/tests/engines/packages/$1 overrides=()
    [ ! -e "$list-overrides.txt" ] || overrides=(--overrides "$list-overrides.txt")
    slowly "fetching the packages of $1" python3 "$root/tools/launcher/environments.py" "$cache" install "${@:2}" \
        --requirements "$list.txt" "${overrides[@]}"
}

project_python=$(<"$root/.python-version")
sglang_python=3.13 # It has no build for a later one.

install_vllm() {
    make_venv "$project_python" "$cache/$1" --seed # its /server_info calls pip
    install_packages "$1" "$cache/$1"
}

# Its own libraries are for CUDA, and make way for those of the CPU build.
install_newest_vllm() {
    install_vllm "$1"
    local package=("$cache/$1"/lib/*/site-packages/vllm)
    find "${package[0]}" -name '*.so' -delete
    cp "$cache"/vllm/lib/*/site-packages/vllm/*.so "${package[0]}"
}

# A library for vLLM's Python, in a folder that only the engines that need it get on their path.
install_beside_vllm() { install_packages "$1" "$cache/vllm" --target "$cache/$1" --no-deps; }

install_sglang() {
    make_venv "$sglang_python" "$cache/sglang/venv"
    install_packages sglang "$cache/sglang/venv"
}

install_dynamo() {
    make_venv "$project_python" "$cache/dynamo"
    install_packages dynamo "$cache/dynamo" --only-binary :all: --no-deps
}

# Each has a folder of its own: beside llama.cpp, Ollama loads the wrong libggml and crashes.
install_from_conda() {
    slowly "fetching the packages of $1" "$root/packaging/setup/conda-create" "$cache/$1" \
        "$(<"$root/tests/engines/packages/$1.txt")"
}
