# tools/build adds this file to the project. With ccache, all clones share their objects: the compiler gets relative
# paths, and the debug information has them relative to the project's root, which is where to start a debugger.

find_program(CCACHE ccache)
if(CCACHE)
  # The depend mode spares a miss the extra run of the preprocessor. In its other modes, ccache 4.7 would also miss
  # a change to a file of #embed.
  set(CMAKE_C_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_DEPEND=1 ${CCACHE})
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_C_COMPILER_LAUNCHER})
  add_compile_options(-fdebug-prefix-map=${CMAKE_SOURCE_DIR}=.)
endif()
