# Runs during `cmake --install`: the systemd unit, and the configuration file that it names. A file
# that is there already is the administrator's, and stays.

set(GV_BIN ${CMAKE_INSTALL_PREFIX}/bin)
set(etc ${CMAKE_INSTALL_PREFIX}/etc)
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
  set(etc /etc)
endif()
set(GV_CONFIG ${etc}/grapevine/grapevine.yaml)

configure_file(${GV_SOURCE}/packaging/grapevine.service.in ${GV_MANUAL}/grapevine.service @ONLY)
file(INSTALL ${GV_MANUAL}/grapevine.service DESTINATION ${CMAKE_INSTALL_PREFIX}/lib/systemd/system)
if(NOT EXISTS $ENV{DESTDIR}${GV_CONFIG})
  file(INSTALL ${GV_MANUAL}/grapevine.yaml DESTINATION ${etc}/grapevine)
endif()
