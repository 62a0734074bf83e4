cmake_minimum_required(VERSION 4.4)
project(grapevine VERSION 0.7.0 LANGUAGES C CXX)

# One static library per folder of src/. Each links only the folders below it, so that an upward
# call does not link. The table in docs/internals/design.md and this file say the same thing.

# The portable build brings its own compiler: see packaging/portable/toolchain.py.
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 16 AND NOT GV_PORTABLE)
  message(FATAL_ERROR "GCC 16 or later is needed, and this is ${CMAKE_C_COMPILER_VERSION}. tools/setup installs it.")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # There are none, and ccache cannot keep what a scan compiles.
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

set(GV_SANITIZE "" CACHE STRING "Sanitizers for the whole build, e.g. address,undefined or thread")
option(GV_WERROR "Warnings are errors" OFF)
option(GV_COVERAGE "Measure coverage" OFF)
option(GV_FUZZ "Build the libFuzzer drivers (needs clang)" OFF)
option(GV_LTO "Optimise programs across files when they are linked (gcc)" OFF)
option(GV_PORTABLE "Link in everything but glibc; tools/build-portable sets it, and brings the libraries" OFF)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(CARES REQUIRED IMPORTED_TARGET libcares)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(PROTOBUF_C REQUIRED IMPORTED_TARGET libprotobuf-c)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(SIMDJSON REQUIRED IMPORTED_TARGET simdjson)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-0.1)
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq)
pkg_search_module(MSGPACK REQUIRED IMPORTED_TARGET msgpack-c msgpack) # for the simulated engines only
# The msgpack-c.pc of Debian 13 names a relative folder, which CMake refuses.
list(FILTER MSGPACK_INCLUDE_DIRS INCLUDE REGEX "^/")
set_target_properties(PkgConfig::MSGPACK PROPERTIES INTERFACE_INCLUDE_DIRECTORIES "${MSGPACK_INCLUDE_DIRS}")
pkg_check_modules(CUNIT IMPORTED_TARGET cunit) # for the tests only
include(CheckLibraryExists)
include(cmake/llhttp.cmake)
include(cmake/house.cmake)

add_library(gv_flags INTERFACE)
target_include_directories(gv_flags INTERFACE ${CMAKE_SOURCE_DIR}/include)
target_compile_definitions(gv_flags INTERFACE _POSIX_C_SOURCE=200809L _DEFAULT_SOURCE
  GV_VERSION="${PROJECT_VERSION}")
target_compile_options(gv_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wvla -Wformat=2
  $<$<COMPILE_LANGUAGE:C>:-Wstrict-prototypes -Wmissing-prototypes -Wswitch-enum>
  -fstack-protector-strong -fPIE -fno-plt -fno-omit-frame-pointer)
if(GV_WERROR)
  target_compile_options(gv_flags INTERFACE -Werror)
endif()
if(GV_SANITIZE)
  target_compile_options(gv_flags INTERFACE -fsanitize=${GV_SANITIZE})
  target_link_options(gv_flags INTERFACE -fsanitize=${GV_SANITIZE})
  if(GV_SANITIZE STREQUAL "thread" AND CMAKE_C_COMPILER_ID STREQUAL "GNU")
    # Inside the program, the runtime sees a wait on a condition before the clock that tests preload takes it.
    target_link_options(gv_flags INTERFACE -static-libtsan)
  endif()
  target_compile_definitions(gv_flags INTERFACE GV_SANITIZED=1)
elseif(CMAKE_BUILD_TYPE MATCHES "Rel")
  target_compile_options(gv_flags INTERFACE -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
endif()
if(GV_COVERAGE)
  target_compile_options(gv_flags INTERFACE --coverage)
  target_link_options(gv_flags INTERFACE --coverage)
  target_compile_definitions(gv_flags INTERFACE GV_COVERAGE=1)
endif()
if(GV_FUZZ)
  target_compile_options(gv_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()
if(GV_LTO)
  # Fat objects: programs are linked from the intermediate code, the many tests from the plain.
  target_compile_options(gv_flags INTERFACE -flto=auto -ffat-lto-objects)
  if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|AMD64)$")
    # Where gcc knows a bound of a length, it copies and zeroes by `rep movs` and `rep stos`. They take longer to start
    # than the C library takes for the few bytes of a name or a struct.
    target_compile_options(gv_flags INTERFACE -mstringop-strategy=libcall)
  endif()
endif()
target_link_options(gv_flags INTERFACE -pie -Wl,-z,relro -Wl,-z,now)
if(NOT CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|AMD64)$")
  # A fused multiply-add rounds differently, and nodes of all architectures must compute the same scores.
  target_compile_options(gv_flags INTERFACE -ffp-contract=off)
endif()
if(GV_PORTABLE)
  target_compile_options(gv_flags INTERFACE -ffile-prefix-map=${CMAKE_SOURCE_DIR}/=)
  target_link_options(gv_flags INTERFACE -static-libgcc -static-libstdc++ -Wl,--gc-sections,--as-needed,-z,noexecstack)
  # Before 2.34, glibc has these parts in files of their own. They go behind the archives that call them.
  set(CMAKE_C_STANDARD_LIBRARIES "-lpthread -ldl -lrt -lm")
  set(CMAKE_CXX_STANDARD_LIBRARIES ${CMAKE_C_STANDARD_LIBRARIES})
endif()

# The layers, bottom up: gv_layer(NAME LIBS... ) with the folders below and the foreign libraries.
gv_layer(base    Threads::Threads m)
gv_layer(crypto  gv_base PkgConfig::SODIUM)
gv_layer(gossip  gv_base PkgConfig::PROTOBUF_C)
gv_layer(http    gv_base gv_llhttp PkgConfig::NGHTTP2 PkgConfig::ZLIB PkgConfig::ZSTD)
check_library_exists(nghttp2 nghttp2_option_set_max_continuations "${NGHTTP2_LIBRARY_DIRS}" NGHTTP2_HAS_FLOOD_LIMITS)
if(NGHTTP2_HAS_FLOOD_LIMITS) # no version tells: Debian has added them to older ones
  target_compile_definitions(gv_http PRIVATE GV_NGHTTP2_HAS_FLOOD_LIMITS=1)
endif()
gv_layer(api     gv_http gv_base PkgConfig::SIMDJSON)
gv_layer(routing gv_base PkgConfig::XXHASH m)
target_compile_definitions(gv_routing PRIVATE XXH_INLINE_ALL) # half the time for blocks and entries
string(TOUPPER "CMAKE_C_FLAGS_${CMAKE_BUILD_TYPE}" gv_type_flags)
# With -Og, gcc refuses the inlining that xxHash forces. With sanitizers, this library gets another level below.
if("${CMAKE_C_FLAGS} ${${gv_type_flags}}" MATCHES "-Og" AND NOT GV_SANITIZE)
  target_compile_definitions(gv_routing PRIVATE XXH_NO_INLINE_HINTS=1)
endif()
if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|AMD64)$") # asked for at run time, see the file
  set_source_files_properties(src/routing/fingerprint_avx2.c PROPERTIES COMPILE_OPTIONS -mavx2)
endif()
gv_layer(net     gv_base PkgConfig::UV PkgConfig::CARES PkgConfig::OPENSSL)
# What c-ares 1.28 offers in place of the calls that it deprecates, Debian 12 does not have yet.
target_compile_definitions(gv_net PRIVATE CARES_NO_DEPRECATED)
gv_layer(config  gv_crypto gv_gossip gv_api gv_http gv_routing gv_net gv_base PkgConfig::YAML)
gv_layer(kvevents gv_http gv_routing gv_net gv_base PkgConfig::ZMQ)
gv_layer(report  gv_base PkgConfig::JANSSON)
gv_layer(mesh    gv_report gv_gossip gv_crypto gv_routing gv_net gv_config gv_base PkgConfig::JANSSON)
gv_layer(upstream gv_config gv_http gv_routing gv_net gv_base)
gv_layer(engines gv_upstream gv_config gv_api gv_http gv_routing gv_net gv_base PkgConfig::JANSSON)
gv_layer(proxy   gv_report gv_engines gv_upstream gv_api gv_routing gv_http gv_net gv_crypto gv_config gv_base PkgConfig::JANSSON)
gv_layer(diagnosis gv_report gv_config PkgConfig::JANSSON)
gv_layer(admin   gv_diagnosis gv_proxy gv_mesh gv_config gv_api gv_http gv_routing gv_net gv_crypto gv_base PkgConfig::JANSSON)

gv_protobuf(gossip proto/*.proto)
include(cmake/components.cmake)

# The default target is what users run. `tests` has the test programs and their tools, and `gate_tests` those
# tools and the programs of the suites that the gate runs in this build.
add_custom_target(tests)
add_custom_target(gate_tests)
add_dependencies(tests gate_tests)
gv_program(grapevine src/main gv_admin gv_kvevents)
gv_program(vinectl src/vinectl gv_diagnosis gv_upstream PkgConfig::JANSSON m)
add_library(gv_tool_common STATIC EXCLUDE_FROM_ALL tools/common/flags.c tools/common/poller.c)
target_include_directories(gv_tool_common PUBLIC tools)
target_link_libraries(gv_tool_common PUBLIC gv_net)
set(GV_TOOL_USES_mockworker PkgConfig::ZMQ PkgConfig::MSGPACK)
set(GV_TOOL_USES_replay gv_tool_vinesim gv_tool_mockworker gv_kvevents)
set(GV_TOOL_USES_loadgen gv_tool_mockworker)
gv_programs_under(tools)
add_dependencies(loadgen mockworker)
# The preset asan uses -Og, which compiles faster. The simulations spend their time in these libraries.
if(GV_SANITIZE)
  set_property(TARGET gv_base gv_gossip gv_routing gv_tool_vinesim APPEND PROPERTY COMPILE_OPTIONS -O1)
endif()
include(cmake/install.cmake)
include(cmake/package.cmake)

if(CUNIT_FOUND)
  enable_testing()
  include(cmake/tests.cmake)
endif()
