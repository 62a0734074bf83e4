# shellcheck shell=bash
# Installs dependencies from conda-forge into the user's cache, which all clones share. The links in build/setup tell
# tools/environment.sh what this clone uses.

# cached NAME COMMAND ARGUMENT...: sets $prefix to the folder that `COMMAND FOLDER ARGUMENT...` fills, once for the same
# arguments. What an interrupted run has left is made again.
cached() {
    local name=$1 command=$2 key
    shift 2
    key=$({ uname -m && echo "$@" && cat packaging/setup/{conda.sh,llhttp.txt,toolchain.cmake}; } | sha256sum)
    prefix=${XDG_CACHE_HOME:-$HOME/.cache}/grapevine/setup/$name-${key:0:12}
    mkdir -p "${prefix%/*}" build/setup
    {
        flock 9
        if [ ! -e "$prefix/.complete" ]; then
            say "installing $name from conda-forge into $prefix"
            rm -rf "$prefix"
            "$command" "$prefix" "$@"
            touch "$prefix/.complete"
        fi
    } 9>"$prefix.lock"
}

# add_llhttp PREFIX
add_llhttp() {
    local source=$1/llhttp
    quietly "$1/bin/python3" -I -m pip download --no-deps --no-build-isolation --no-binary :all: --require-hashes \
        --requirement packaging/setup/llhttp.txt --dest "$source"
    (
        cd "$source" || exit
        tar --extract --no-same-owner --strip-components=3 --file ./*.tar.gz --wildcards '*/vendor/llhttp'
        "$1/bin/gcc" -c -O2 -fPIE -fstack-protector-strong -Iinclude src/*.c
        "$1/bin/ar" rcs "$1/lib/libllhttp.a" ./*.o
        cp include/llhttp.h "$1/include"
    )
}

# create_toolchain PREFIX PACKAGE...
create_toolchain() {
    packaging/setup/conda-create "$@"
    add_llhttp "$1"
    cp packaging/setup/toolchain.cmake "$1"
}

# conda's libraries come with its compiler and its glibc, so that nothing of the system's is mixed in.
conda_install_toolchain() {
    local packages machine
    machine=$(uname -m)
    mapfile -t packages < <(rows_of compile build | awk '$4 != "-" && !seen[$4]++ { print $4 }')
    cached toolchain create_toolchain "${packages[@]}" "sysroot_linux-${machine#x86_}=2.28" "python=$(<.python-version)" pip setuptools
    [ build/setup/toolchain -ef "$prefix" ] || ln -sfn "$prefix" build/setup/toolchain
}

# wrap_compiler PROGRAM: prints a script that runs conda's compiler with the system's headers and libraries. Its programs
# must not search the cache for libraries, or they could not be packaged. Only the sanitizers need a newer runtime.
wrap_compiler() {
    local prefix=${1%/bin/*}
    sed -i "s|-rpath $prefix/lib||g" "$prefix"/lib/gcc/*/*/specs
    rm -f "$prefix"/lib/gcc/*/*/conda.specs # It adds the cache's folders to every search path.
    echo '#!/usr/bin/env bash'
    printf '[[ $* != *-fsanitize=* ]] || set -- "$@" -Wl,-rpath,%q\n' "$prefix/lib"
    printf 'exec %q --sysroot=/ "$@"\n' "$1"
}

# conda_install_programs ROWS: only the programs themselves get onto the PATH, so that they hide none of the system's.
conda_install_programs() {
    local package packages probe name
    while read -r _ _ _ package probe; do
        [ "${package:--}" != - ] || continue
        name=${probe#program:}
        IFS=, read -ra packages <<<"$package"
        cached "${package%%=*}" packaging/setup/conda-create "${packages[@]}"
        mkdir -p build/setup/bin
        case $name in
        cc | c++) install -m 755 <(wrap_compiler "$prefix/bin/$name") "build/setup/bin/$name" ;;
        *) ln -sf "$prefix/bin/${name%-[0-9]*}" "build/setup/bin/$name" ;; # Only Debian's names end with the version.
        esac
    done <<<"$1"
}
