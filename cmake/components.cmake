# components.txt, the list that --version-verbose prints. The portable build has written its own, with licences.

set(components ${CMAKE_BINARY_DIR}/components.txt)
if(NOT GV_PORTABLE)
  set(text "Build for ${CMAKE_SYSTEM_PROCESSOR} that uses the system's libraries. It was compiled with these versions:\n")
  foreach(library CARES JANSSON SODIUM UV YAML ZMQ NGHTTP2 OPENSSL PROTOBUF_C SIMDJSON XXHASH ZLIB ZSTD)
    string(APPEND text "  ${${library}_MODULE_NAME} ${${library}_VERSION}\n")
  endforeach()
  string(APPEND text "  llhttp ${LLHTTP_VERSION}\n")
  file(CONFIGURE OUTPUT ${components} CONTENT "${text}")
endif()
set_source_files_properties(src/config/components.c PROPERTIES COMPILE_OPTIONS --embed-dir=${CMAKE_BINARY_DIR})
