# shellcheck shell=bash
# Scripts source this file from the project's root, after tools/setup. It activates what tools/setup has installed for
# this user alone, and does nothing where the system has everything.
if [ -d build/setup/toolchain ]; then
    CMAKE_TOOLCHAIN_FILE=$(readlink build/setup/toolchain)/toolchain.cmake
    export CMAKE_TOOLCHAIN_FILE PATH=${CMAKE_TOOLCHAIN_FILE%/*}/bin:$PATH
    export PKG_CONFIG_PATH=${CMAKE_TOOLCHAIN_FILE%/*}/lib/pkgconfig
fi
if [ -d build/setup/bin ]; then
    export PATH=$PWD/build/setup/bin:$PATH
fi
