# The words CMakeLists.txt is written in: layer, program, test.

# gv_layer(NAME LIBRARIES...): all .c and .cc under src/NAME become the static library gv_NAME.
function(gv_layer name)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${name}/*.c
    ${CMAKE_SOURCE_DIR}/src/${name}/*.cc)
  if(NOT sources)
    add_library(gv_${name} INTERFACE)
    target_link_libraries(gv_${name} INTERFACE gv_flags ${ARGN})
    return()
  endif()
  add_library(gv_${name} STATIC ${sources})
  target_include_directories(gv_${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(gv_${name} PUBLIC gv_flags ${ARGN})
endfunction()

# gv_optimise_link(TARGET): with GV_LTO, all of the program is optimised as one. What has not asked
# for this (the tests) is linked from the plain objects, which takes a tenth of the time.
function(gv_optimise_link target)
  if(GV_LTO)
    target_link_options(${target} PRIVATE -flto=auto -O3)
  endif()
endfunction()

# gv_protobuf(LAYER FILE): compile FILE with protoc-c into the layer.
function(gv_protobuf layer proto)
  if(NOT EXISTS ${CMAKE_SOURCE_DIR}/${proto})
    return()
  endif()
  find_program(PROTOC_C protoc-c REQUIRED)
  get_filename_component(stem ${proto} NAME_WE)
  get_filename_component(folder ${proto} DIRECTORY)
  set(out ${CMAKE_BINARY_DIR}/proto)
  file(MAKE_DIRECTORY ${out})
  add_custom_command(OUTPUT ${out}/${stem}.pb-c.c ${out}/${stem}.pb-c.h
    COMMAND ${PROTOC_C} --proto_path=${CMAKE_SOURCE_DIR}/${folder} --c_out=${out}
            ${CMAKE_SOURCE_DIR}/${proto}
    DEPENDS ${CMAKE_SOURCE_DIR}/${proto} VERBATIM)
  add_library(gv_${layer}_proto STATIC ${out}/${stem}.pb-c.c ${out}/${stem}.pb-c.h)
  target_include_directories(gv_${layer}_proto SYSTEM PUBLIC ${out})
  target_compile_options(gv_${layer}_proto PRIVATE -w -fPIE)
  if(GV_SANITIZE)
    target_compile_options(gv_${layer}_proto PRIVATE -fsanitize=${GV_SANITIZE})
  endif()
  target_link_libraries(gv_${layer}_proto PUBLIC PkgConfig::PROTOBUF_C)
  get_target_property(kind gv_${layer} TYPE)
  if(kind STREQUAL "INTERFACE_LIBRARY")
    target_link_libraries(gv_${layer} INTERFACE gv_${layer}_proto)
  else()
    target_link_libraries(gv_${layer} PUBLIC gv_${layer}_proto)
  endif()
endfunction()

# gv_program(NAME FOLDER LIBRARIES...): every .c under FOLDER becomes the program NAME.
function(gv_program name folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${folder}/*.c)
  if(NOT sources)
    return()
  endif()
  add_executable(${name} ${sources})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(${name} PRIVATE ${ARGN})
  gv_optimise_link(${name})
endfunction()

# gv_programs_under(FOLDER): each sub-folder that holds a main.c is a program of that name, built with
# the target `tests`. All but the main.c (files of its own sub-folders too) are a library
# gv_tool_<name>, for tests to link; what one tool needs of another stands in GV_TOOL_USES_<name>.
function(gv_programs_under folder)
  file(GLOB mains CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${folder}/*/main.c)
  foreach(main ${mains})
    get_filename_component(path ${main} DIRECTORY)
    get_filename_component(name ${path} NAME)
    file(GLOB sources CONFIGURE_DEPENDS ${path}/*.c ${path}/*/*.c)
    list(FILTER sources EXCLUDE REGEX "/main\\.c$")
    add_executable(${name} EXCLUDE_FROM_ALL ${main})
    add_dependencies(tests ${name})
    add_dependencies(thread_tests ${name})
    target_include_directories(${name} PRIVATE ${path})
    target_link_libraries(${name} PRIVATE gv_admin)
    gv_optimise_link(${name})
    if(sources)
      add_library(gv_tool_${name} STATIC EXCLUDE_FROM_ALL ${sources})
      target_include_directories(gv_tool_${name} PRIVATE ${path} PUBLIC ${CMAKE_SOURCE_DIR}/${folder}
        ${CMAKE_SOURCE_DIR}/src)
      target_link_libraries(gv_tool_${name} PUBLIC ${GV_TOOL_USES_${name}} gv_tool_common gv_admin m)
      target_link_libraries(${name} PRIVATE gv_tool_${name})
    endif()
  endforeach()
endfunction()

# gv_test_program(TARGET SOURCES...): a program of the target `tests`. There are hundreds of them, and
# gold links one in less than half the time of the usual linker.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold GV_HAS_GOLD)
function(gv_test_program target)
  add_executable(${target} EXCLUDE_FROM_ALL ${ARGN})
  add_dependencies(tests ${target})
  if(GV_PORTABLE) # the static libzmq needs the C++ library
    set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX)
  endif()
  if(GV_LTO) # gcc optimises whatever intermediate code it finds, unless it is told not to
    target_link_options(${target} PRIVATE -fno-lto)
  endif()
  if(GV_HAS_GOLD)
    target_link_options(${target} PRIVATE -fuse-ld=gold)
  endif()
endfunction()

# gv_tests_under(FOLDER): found, never registered by hand.
#   unit/<layer>/test_*.c      one program each; links only its layer and below
#   model/ scenario/ sim/ integration/  test_*.c, there or in sub-folders, one program each; may link
#                          everything, also the simulations of tools/vinesim ("vinesim/world.h") and
#                          tools/replay ("replay/lab/lab.h"). A sub-folder is no part of the name.
#   fuzz/fuzz_*.c              a replay program over fuzz/corpus/<name>, and a libFuzzer driver
#   bench/bench_*.c            programs for tools/bench; not run as tests
function(gv_tests_under folder)
  set(root ${CMAKE_SOURCE_DIR}/${folder})
  file(GLOB support CONFIGURE_DEPENDS ${root}/support/*.c)
  add_library(gv_support STATIC EXCLUDE_FROM_ALL ${support})
  target_include_directories(gv_support PUBLIC ${root} ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(gv_support PUBLIC gv_base PkgConfig::CUNIT)
  # Only the headers: a test that speaks HTTP/2 gets the library through its layer.
  target_include_directories(gv_support SYSTEM PRIVATE ${NGHTTP2_INCLUDE_DIRS})
  set(count 0)
  file(GLOB units CONFIGURE_DEPENDS ${root}/unit/*/test_*.c)
  foreach(file ${units})
    get_filename_component(path ${file} DIRECTORY)
    get_filename_component(layer ${path} NAME)
    gv_test(${file} unit.${layer} unit 180 gv_${layer})
    math(EXPR count "${count} + 1")
  endforeach()
  foreach(kind model scenario sim integration)
    file(GLOB files CONFIGURE_DEPENDS ${root}/${kind}/test_*.c ${root}/${kind}/*/test_*.c)
    foreach(file ${files})
      gv_test(${file} ${kind} ${kind} 600 gv_tool_replay gv_tool_vinesim gv_admin)
      math(EXPR count "${count} + 1")
    endforeach()
  endforeach()
  file(GLOB fuzzers CONFIGURE_DEPENDS ${root}/fuzz/fuzz_*.c)
  foreach(file ${fuzzers})
    get_filename_component(stem ${file} NAME_WE)
    string(REPLACE "fuzz_" "" name ${stem})
    gv_test_program(replay_${name} ${file} ${root}/fuzz/replay_corpus.c)
    target_include_directories(replay_${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
    target_link_libraries(replay_${name} PRIVATE gv_admin gv_kvevents)
    add_test(NAME fuzz.${name} COMMAND replay_${name} ${root}/fuzz/corpus/${name})
    set_tests_properties(fuzz.${name} PROPERTIES LABELS fuzz TIMEOUT 120)
    math(EXPR count "${count} + 1")
    if(GV_FUZZ)
      add_executable(fuzz_${name} EXCLUDE_FROM_ALL ${file})
      target_include_directories(fuzz_${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
      target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
      target_link_libraries(fuzz_${name} PRIVATE gv_admin gv_kvevents)
    endif()
  endforeach()
  file(GLOB benches CONFIGURE_DEPENDS ${root}/bench/bench_*.c)
  foreach(file ${benches})
    get_filename_component(stem ${file} NAME_WE)
    add_executable(${stem} EXCLUDE_FROM_ALL ${file})
    add_dependencies(tests ${stem})
    target_link_libraries(${stem} PRIVATE gv_support gv_tool_common gv_admin)
    gv_optimise_link(${stem})
  endforeach()
  message(STATUS "tests found: ${count}")
  file(WRITE ${CMAKE_BINARY_DIR}/tests.count "${count}\n")
endfunction()

function(gv_test file prefix label timeout)
  get_filename_component(stem ${file} NAME_WE)
  string(REPLACE "test_" "" name ${stem})
  set(target test_${prefix}.${name})
  gv_test_program(${target} ${file})
  # Optimising a test's own code takes longer than running it. Only the reference models compute much.
  if(NOT label STREQUAL "model")
    set_source_files_properties(${file} PROPERTIES COMPILE_OPTIONS "-O0;-U_FORTIFY_SOURCE")
  endif()
  target_link_libraries(${target} PRIVATE gv_support ${ARGN})
  add_test(NAME ${prefix}.${name} COMMAND ${target} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  # Where threads meet, the test also runs under ThreadSanitizer (tools/check, step tsan).
  # The three that are named have one thread, and would take long there.
  if(prefix MATCHES "^(unit[.](base|net|routing|mesh|upstream|engines|proxy|admin)|model|integration)$"
      AND NOT target MATCHES "^test_(model[.]learning|integration[.]vinesim|unit[.]routing[.]queues_cluster)$")
    list(APPEND label thread)
    add_dependencies(thread_tests ${target})
  endif()
  if(GV_SANITIZE)
    math(EXPR timeout "${timeout} * 4")
  endif()
  # The longest tests begin first, so that no run ends by waiting for one of them alone.
  if(name MATCHES "^(vinesim|lab|lab_admission|bad_answers|kv_events|netns_clocks|silent_engines|surface)$")
    set_tests_properties(${prefix}.${name} PROPERTIES COST 60)
  elseif(prefix STREQUAL "integration")
    set_tests_properties(${prefix}.${name} PROPERTIES COST 10)
  endif()
  # 77: it says why it cannot run here, and ctest counts it as skipped.
  # SSL_CERT_FILE: no test trusts the system's authorities, and reading them slows every node's start.
  set_tests_properties(${prefix}.${name} PROPERTIES LABELS "${label}" TIMEOUT ${timeout}
    SKIP_RETURN_CODE 77
    ENVIRONMENT "GV_BIN=${CMAKE_BINARY_DIR}/bin;GV_SOURCE=${CMAKE_SOURCE_DIR};SSL_CERT_FILE=/dev/null")
endfunction()
