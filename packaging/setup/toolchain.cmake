# tools/setup copies this file into the environment that it makes from conda-forge. It also serves the builds of earlier
# releases, which know nothing of that environment.

set(CMAKE_PREFIX_PATH ${CMAKE_CURRENT_LIST_DIR})
set(CMAKE_C_COMPILER ${CMAKE_CURRENT_LIST_DIR}/bin/gcc)
set(CMAKE_CXX_COMPILER ${CMAKE_CURRENT_LIST_DIR}/bin/g++)
# As with /usr/include, a file may include the header of a library that its target does not link.
set(CMAKE_C_STANDARD_INCLUDE_DIRECTORIES ${CMAKE_CURRENT_LIST_DIR}/include)
# The programs find their libraries without any variable, also once they are installed.
set(CMAKE_INSTALL_RPATH ${CMAKE_CURRENT_LIST_DIR}/lib)
set(CMAKE_BUILD_WITH_INSTALL_RPATH ON)
set(PROTOC_C ${CMAKE_CURRENT_LIST_DIR}/bin/protoc --plugin=${CMAKE_CURRENT_LIST_DIR}/bin/protoc-gen-c
  CACHE STRING "conda-forge has only the plugin, and no protoc-c")
