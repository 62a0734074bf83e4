# What `cmake --install` puts where, below the prefix that it is given. Manual pages, completions and
# the example of a configuration are made from the tables of the programs (packaging/manual/make).

include(GNUInstallDirs)
install(TARGETS grapevine vinectl)

# `vinectl demo` needs the simulated engine. install(TARGETS) cannot rename, and install(PROGRAMS)
# does not strip.
set_target_properties(mockworker PROPERTIES EXCLUDE_FROM_ALL OFF)
install(PROGRAMS $<TARGET_FILE:mockworker> TYPE BIN RENAME grapevine-mockworker)
install(CODE "set(GV_STRIP \"${CMAKE_STRIP}\")")
install(CODE [[
  if(CMAKE_INSTALL_DO_STRIP)
    list(GET CMAKE_INSTALL_MANIFEST_FILES -1 mockworker)
    execute_process(COMMAND "${GV_STRIP}" "$ENV{DESTDIR}${mockworker}" COMMAND_ERROR_IS_FATAL ANY)
  endif()]])

install(DIRECTORY packaging/monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/grapevine)

# The manual keeps the layout of the checkout, so that the links between its pages work.
install(FILES README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md LICENSE SECURITY.md TYPE DOC)
install(DIRECTORY docs cluster-configs TYPE DOC)

install(FILES ${CMAKE_BINARY_DIR}/components.txt TYPE DOC)
# Only the portable build has these: the licences of the libraries that it links in.
install(DIRECTORY ${CMAKE_BINARY_DIR}/licenses TYPE DOC OPTIONAL)

if(CMAKE_CROSSCOMPILING AND NOT CMAKE_CROSSCOMPILING_EMULATOR)
  message(STATUS "no emulator: no manual pages, completions and units, which need the programs to run")
  return()
endif()

set(manual ${CMAKE_BINARY_DIR}/manual)
file(GLOB manual_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/packaging/manual/*)
add_custom_command(OUTPUT ${manual}/grapevine.yaml
  COMMAND ${CMAKE_SOURCE_DIR}/packaging/manual/make $<TARGET_FILE_DIR:grapevine> ${manual}
          ${PROJECT_VERSION} ${CMAKE_CROSSCOMPILING_EMULATOR}
  DEPENDS grapevine vinectl ${manual_sources} VERBATIM)
add_custom_target(manual ALL DEPENDS ${manual}/grapevine.yaml)

install(FILES ${manual}/vinectl.1.gz DESTINATION ${CMAKE_INSTALL_DATADIR}/man/man1)
install(FILES ${manual}/grapevine.8.gz DESTINATION ${CMAKE_INSTALL_DATADIR}/man/man8)
foreach(program grapevine vinectl)
  install(FILES ${manual}/${program}.bash RENAME ${program}
    DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
  install(FILES ${manual}/${program}.zsh RENAME _${program}
    DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)
  install(FILES ${manual}/${program}.fish
    DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
endforeach()
install(FILES packaging/grapevine.socket DESTINATION lib/systemd/system)
install(FILES packaging/sysusers.conf RENAME grapevine.conf DESTINATION lib/sysusers.d)

# The unit names files by their whole path, so it is written when the prefix is known.
install(CODE "set(GV_SOURCE \"${CMAKE_SOURCE_DIR}\")\nset(GV_MANUAL \"${manual}\")")
install(SCRIPT cmake/install_unit.cmake)
