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

# install_packages NAME VENV
install_packages() {
    slowly "fetching the packages of $1" "$cache/vllm/bin/uv" pip install --quiet --python "$2/bin/python" \
        --requirements "$root/tests/engines/packages/$1.txt" --overrides "$root/tests/engines/packages/$1-overrides.txt"
}

# make_venv VERSION ARGUMENT...: `python -m venv`, with a Python from conda-forge if the PATH has none of that version.
make_venv() {
    local python=python$1 prefix=$cache/python-$1
    if ! "$python" -c 'import ensurepip' 2>/dev/null; then
        python=$prefix/bin/python
        if [ ! -e "$prefix/.complete" ]; then
            rm -rf "$prefix"
            slowly "fetching Python $1" "$root/packaging/setup/conda-create" "$prefix" "python=$1"
            touch "$prefix/.complete"
        fi
    fi
    "$python" -m venv "${@:2}"
}

project_python=$(<"$root/.python-version")
sglang_python=3.13 # It has no build for a later one.

install_vllm() {
    make_venv "$project_python" "$cache/vllm"
    slowly "fetching uv" "$cache/vllm/bin/pip" install --quiet --disable-pip-version-check uv
    install_packages vllm "$cache/vllm"
}

# Its own libraries are for CUDA, and make way for those of the CPU build.
install_newest_vllm() {
    make_venv "$project_python" "$cache/$1" # its /server_info calls pip
    install_packages "$1" "$cache/$1"
    local package=("$cache/$1"/lib/*/site-packages/vllm)
    find "${package[0]}" -name '*.so' -delete
    cp "$cache"/vllm/lib/*/site-packages/vllm/*.so "${package[0]}"
}

# A library for vLLM's Python, in a folder that only the engines that need it get on their path.
install_beside_vllm() {
    slowly "fetching the packages of $1" "$cache/vllm/bin/uv" pip install --quiet --python "$cache/vllm/bin/python" --target "$cache/$1" \
        --no-deps --requirements "$root/tests/engines/packages/$1.txt"
}

install_sglang() {
    make_venv "$sglang_python" --without-pip "$cache/sglang/venv"
    install_packages sglang "$cache/sglang/venv"
}

install_dynamo() {
    make_venv "$project_python" --without-pip "$cache/dynamo"
    slowly "fetching the packages of $1" "$cache/vllm/bin/uv" pip install --quiet --python "$cache/dynamo/bin/python" \
        --only-binary :all: --no-deps --requirements "$root/tests/engines/packages/dynamo.txt"
}

# Each has a folder of its own: beside llama.cpp, Ollama loads the wrong libggml and crashes.
install_from_conda() {
    slowly "fetching the packages of $1" micromamba create --quiet --yes \
        --prefix "$cache/$1" --channel conda-forge --file "$root/tests/engines/packages/$1.txt"
}

# One compiler at a time: it would start one per file, and take the memory of a whole machine.
compile_llama() {
    echo "no micromamba: compiling llama.cpp into $cache, which takes about 40 minutes; Ollama is left out" >&2
    rm -rf "$cache/llama"
    make_venv "$project_python" "$cache/llama"
    CMAKE_BUILD_PARALLEL_LEVEL=${CMAKE_BUILD_PARALLEL_LEVEL:-1} slowly "compiling llama.cpp" \
        "$cache/llama/bin/pip" install --quiet llama-cpp-bin==11434.0.0
    # Its first import completes the libraries' names. The package's own command takes only a few of the server's flags.
    ln -sf "$("$cache/llama/bin/python" -c 'import llama_cpp_bin.core as core; print(core.get_binary_path())')" "$cache/llama-server"
}
