# The tests in C are found, never registered by hand. Each file is a suite, which ctest runs in a process of its own.
# The suites of a group share one program, because linking one for each would take longer than running them.
#
#   unit/LAYER/test_*.c   test_unit.LAYER, which links only its layer and those below
#   KIND/test_*.c         test_KIND, for model, scenario, sim and integration. These may use everything, also
#                         "vinesim/world.h" and "replay/lab/lab.h". A sub-folder is no part of a suite's name.
#   fuzz/fuzz_*.c         test_fuzz, which replays fuzz/corpus/NAME; with GV_FUZZ also a libFuzzer driver for each
#   bench/bench_*.c       a microbenchmark each, in the target `benches`
#
# A suite is labelled with its kind, and with those of these that apply:
#   thread      it runs several threads, and so also runs under ThreadSanitizer
#   long, slow  tests/long.txt names it, or marks it as slow
#   gate        the gate runs it in this build: a long suite in dev, and any other under AddressSanitizer
#   statistics  the GV_STATISTICAL_CASEs of a suite, which run apart as NAME.statistics, and without sanitizers

set(tests_root ${CMAKE_SOURCE_DIR}/tests)
file(STRINGS ${tests_root}/long.txt long_suites REGEX "^[a-z]")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${tests_root}/long.txt)
set(quick_label "")
set(long_label "")
if(GV_SANITIZE MATCHES address)
  set(quick_label gate)
elseif(NOT GV_SANITIZE)
  set(long_label gate)
endif()

# A suite that starts a thread by other means fails, and points here (tests/support/suite.c).
set(starts_threads "pthread_create|gv_thread_|[\"/](fixture|test_mesh|work_queue)[.]h")

function(gv_test_program target)
  add_executable(${target} EXCLUDE_FROM_ALL ${ARGN})
  add_dependencies(tests ${target})
  if(GV_PORTABLE) # the static libzmq needs the C++ library
    set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
  endif()
  if(GV_LTO) # gcc optimises whatever intermediate code it finds, unless it is told not to
    target_link_options(${target} PRIVATE -fno-lto)
  endif()
endfunction()

# gv_suite(GROUP FILE TIMEOUT LIBRARIES...): add the suite to the program of its group, and to ctest.
function(gv_suite group file timeout)
  string(REGEX REPLACE ".*/test_(.*)[.]c$" "\\1" name ${file})
  string(REGEX MATCH "^[a-z]+" labels ${group})
  # No test trusts the system's authorities, and reading them slows every node's start.
  set(environment GV_BIN=${CMAKE_BINARY_DIR}/bin GV_SOURCE=${CMAKE_SOURCE_DIR} SSL_CERT_FILE=/dev/null)
  file(STRINGS ${file} threads REGEX "${starts_threads}" LIMIT_COUNT 1)
  if((threads OR group STREQUAL "integration") AND NOT name STREQUAL "vinesim")
    list(APPEND labels thread)
  elseif(GV_SANITIZE STREQUAL "thread")
    return()
  else()
    list(APPEND environment GV_TEST_ONE_THREAD=1)
  endif()

  if(NOT TARGET test_${group})
    gv_test_program(test_${group})
    target_link_libraries(test_${group} PRIVATE gv_support ${ARGN})
  endif()
  target_sources(test_${group} PRIVATE ${file})
  # Optimising a test's own code takes longer than running it. Only the reference models compute much.
  if(NOT group STREQUAL "model")
    set_source_files_properties(${file} PROPERTIES COMPILE_OPTIONS "-O0;-U_FORTIFY_SOURCE")
  endif()

  # The longest suites begin first, so that no run ends by waiting for one of them alone.
  set(cost 1)
  if("${group}.${name} slow" IN_LIST long_suites)
    list(APPEND labels slow long ${long_label})
    set(cost 4)
    math(EXPR timeout "${timeout} * 2") # They all start together, and share the cores.
  elseif(${group}.${name} IN_LIST long_suites)
    list(APPEND labels long ${long_label})
    set(cost 3)
  else()
    list(APPEND labels ${quick_label})
    if(group MATCHES "integration|model|sim")
      set(cost 2)
    endif()
  endif()
  if(gate IN_LIST labels)
    add_dependencies(gate_tests test_${group})
  endif()
  if(GV_SANITIZE)
    math(EXPR timeout "${timeout} * 4")
  endif()

  set(properties COST ${cost} TIMEOUT ${timeout} SKIP_RETURN_CODE 77 WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  file(STRINGS ${file} statistics REGEX GV_STATISTICAL_CASE LIMIT_COUNT 1)
  if(statistics AND NOT GV_SANITIZE)
    add_test(NAME ${group}.${name}.statistics COMMAND test_${group} ${name})
    set_tests_properties(${group}.${name}.statistics PROPERTIES ${properties}
      LABELS "statistics;slow" ENVIRONMENT "${environment};GV_TEST_CASES=statistics")
  endif()
  if(statistics)
    list(APPEND environment GV_TEST_CASES=others)
  endif()
  add_test(NAME ${group}.${name} COMMAND test_${group} ${name})
  set_tests_properties(${group}.${name} PROPERTIES ${properties} LABELS "${labels}" ENVIRONMENT "${environment}")
endfunction()

function(gv_fuzz_target file)
  string(REGEX REPLACE ".*/fuzz_(.*)[.]c$" "\\1" name ${file})
  # libFuzzer gives all entry points one name. In test_fuzz each gets its own, by which it is looked up.
  target_sources(test_fuzz PRIVATE ${file})
  set_property(SOURCE ${file} PROPERTY COMPILE_DEFINITIONS
    $<$<STREQUAL:$<TARGET_PROPERTY:NAME>,test_fuzz>:LLVMFuzzerTestOneInput=gv_fuzz_${name}>)
  add_test(NAME fuzz.${name} COMMAND test_fuzz ${name} ${tests_root}/fuzz/corpus/${name})
  set_tests_properties(fuzz.${name} PROPERTIES LABELS "fuzz;${quick_label}" TIMEOUT 120)
  if(GV_FUZZ)
    add_executable(fuzz_${name} EXCLUDE_FROM_ALL ${file})
    target_include_directories(fuzz_${name} PRIVATE src)
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    target_link_libraries(fuzz_${name} PRIVATE gv_fuzz_json_check gv_admin gv_kvevents)
  endif()
endfunction()

file(GLOB files CONFIGURE_DEPENDS tests/support/*.c)
add_library(gv_support STATIC EXCLUDE_FROM_ALL ${files})
target_include_directories(gv_support PUBLIC tests src)
target_link_libraries(gv_support PUBLIC gv_base PkgConfig::CUNIT)
# Only the headers: a test that speaks HTTP/2 gets the library through its layer.
target_include_directories(gv_support SYSTEM PRIVATE ${NGHTTP2_INCLUDE_DIRS})

file(GLOB files CONFIGURE_DEPENDS tests/unit/*/test_*.c)
foreach(file ${files})
  string(REGEX REPLACE ".*/([^/]+)/[^/]+$" "\\1" layer ${file})
  gv_suite(unit.${layer} ${file} 180 gv_${layer})
endforeach()

foreach(kind model scenario sim integration)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS tests/${kind}/test_*.c)
  foreach(file ${files})
    gv_suite(${kind} ${file} 600 gv_tool_replay gv_tool_vinesim gv_admin)
  endforeach()
endforeach()
add_library(gv_test_clock SHARED EXCLUDE_FROM_ALL tests/integration/clock.c)
target_include_directories(gv_test_clock PRIVATE tests)
target_compile_options(gv_test_clock PRIVATE -Wall -Wextra -Wconversion $<$<BOOL:${GV_WERROR}>:-Werror>)
target_link_libraries(gv_test_clock PRIVATE ${CMAKE_DL_LIBS})
if(CMAKE_SYSTEM_PROCESSOR MATCHES x86_64)
  target_link_options(gv_test_clock PRIVATE -Wl,--version-script=${tests_root}/integration/clock.map)
endif()
target_link_libraries(test_integration PRIVATE gv_test_clock)
# The toolchain from conda-forge turns this on, which would leave the clock's folder out of the search path.
set_target_properties(test_integration PROPERTIES BUILD_WITH_INSTALL_RPATH OFF)
target_link_options(test_integration PRIVATE -Wl,--wrap=gv_registry_version) # for the suite registry_churn
target_link_libraries(test_integration PRIVATE util) # has forkpty() before glibc 2.34
if(TARGET manual) # for the suite `install`
  add_dependencies(test_integration manual)
endif()

if(NOT GV_SANITIZE STREQUAL "thread")
  gv_test_program(test_fuzz tests/fuzz/replay_corpus.c)
  if(quick_label)
    add_dependencies(gate_tests test_fuzz)
  endif()
  add_library(gv_fuzz_json_check STATIC EXCLUDE_FROM_ALL tests/fuzz/json_check.c tests/fuzz/json_oracle.cc)
  target_link_libraries(gv_fuzz_json_check PUBLIC gv_api gv_support PRIVATE PkgConfig::SIMDJSON)
  set_target_properties(test_fuzz PROPERTIES ENABLE_EXPORTS ON)
  target_include_directories(test_fuzz PRIVATE src)
  target_link_libraries(test_fuzz PRIVATE gv_fuzz_json_check gv_admin gv_kvevents ${CMAKE_DL_LIBS})
  file(GLOB files CONFIGURE_DEPENDS tests/fuzz/fuzz_*.c)
  foreach(file ${files})
    gv_fuzz_target(${file})
  endforeach()
endif()

add_custom_target(benches)
file(GLOB files CONFIGURE_DEPENDS tests/bench/bench_*.c)
foreach(file ${files})
  get_filename_component(name ${file} NAME_WE)
  add_executable(${name} EXCLUDE_FROM_ALL ${file})
  add_dependencies(benches ${name})
  target_link_libraries(${name} PRIVATE gv_support gv_tool_common gv_admin)
  gv_optimise_link(${name})
endforeach()
