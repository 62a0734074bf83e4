# gv_embed(TARGET PATTERN): for each file NAME that matches PATTERN, the sources of TARGET can include "NAME.inc",
# which is its bytes as the initialiser of an array. The build runs this file as a script to make one.

if(CMAKE_SCRIPT_MODE_FILE)
  file(READ "${FROM}" bytes HEX)
  string(REGEX REPLACE "(..)" "0x\\1,\n" bytes "${bytes}")
  file(WRITE "${TO}" "${bytes}")
  return()
endif()

function(gv_embed target pattern)
  set(out ${CMAKE_BINARY_DIR}/embedded)
  file(GLOB files CONFIGURE_DEPENDS ${pattern})
  foreach(file ${files})
    get_filename_component(name ${file} NAME)
    add_custom_command(OUTPUT ${out}/${name}.inc
      COMMAND ${CMAKE_COMMAND} -DFROM=${file} -DTO=${out}/${name}.inc -P ${CMAKE_CURRENT_FUNCTION_LIST_FILE}
      DEPENDS ${file} VERBATIM)
    target_sources(${target} PRIVATE ${out}/${name}.inc)
  endforeach()
  target_include_directories(${target} PRIVATE ${out})
endfunction()
