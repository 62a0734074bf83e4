# Runs during `cmake --install`: the systemd unit, and the configuration file that it names. A file
# that is there already is the administrator's, and stays.

set(GV_BIN ${CMAKE_INSTALL_PREFIX}/bin)
set(etc ${CMAKE_INSTALL_PREFIX}/etc)
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
  set(etc /etc)
endif()
set(GV_CONFIG ${etc}/grapevine/grapevine.yaml)

# It is written in place, because one build may be installed below several prefixes at once.
set(unit ${CMAKE_INSTALL_PREFIX}/lib/systemd/system/grapevine.service)
message(STATUS "Installing: $ENV{DESTDIR}${unit}")
configure_file(${GV_SOURCE}/packaging/grapevine.service.in $ENV{DESTDIR}${unit} @ONLY NO_SOURCE_PERMISSIONS)
list(APPEND CMAKE_INSTALL_MANIFEST_FILES ${unit})
if(NOT EXISTS $ENV{DESTDIR}${GV_CONFIG})
  file(INSTALL ${GV_MANUAL}/grapevine.yaml DESTINATION ${etc}/grapevine)
endif()
