# The words CMakeLists.txt is written in: layer and program.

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

# gv_protobuf(LAYER PATTERNS...): compile these files with protoc-c into the layer. They import from proto/.
function(gv_protobuf layer)
  file(GLOB protos CONFIGURE_DEPENDS ${ARGN})
  find_program(PROTOC_C protoc-c REQUIRED)
  set(out ${CMAKE_BINARY_DIR}/proto)
  file(MAKE_DIRECTORY ${out})
  foreach(proto ${protos})
    get_filename_component(stem ${proto} NAME_WE)
    get_filename_component(folder ${proto} DIRECTORY)
    add_custom_command(OUTPUT ${out}/${stem}.pb-c.c ${out}/${stem}.pb-c.h
      COMMAND ${PROTOC_C} --proto_path=${folder} --proto_path=${CMAKE_SOURCE_DIR}/proto --c_out=${out} ${proto}
      DEPENDS ${protos} VERBATIM)
    list(APPEND generated ${out}/${stem}.pb-c.c ${out}/${stem}.pb-c.h)
  endforeach()
  add_library(gv_${layer}_proto STATIC ${generated})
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
    add_dependencies(gate_tests ${name})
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
