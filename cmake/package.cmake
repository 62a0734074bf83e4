# The Debian package, made by `tools/package`: what `cmake --install --prefix /usr` installs, with the
# libraries that the programs need as dependencies (dpkg-shlibdeps). For the portable programs,
# packaging/formats/deb.py names the architecture and the one library instead.

set(GV_MAINTAINER "Grapevine maintainers <maintainers@grapevine.invalid>" CACHE STRING
  "Who maintains the package, with an address for its users")

set(CPACK_GENERATOR DEB)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_SET_DESTDIR ON) # the configuration is in /etc, outside the prefix
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_NAME grapevine)
set(CPACK_PACKAGE_CONTACT ${GV_MAINTAINER})
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "router for LLM inference engines")
set(CPACK_PACKAGE_DESCRIPTION
  "Grapevine takes OpenAI- and SGLang-style HTTP requests and sends each to the
inference engine that has most of the prompt in its KV cache, unless that one is
too busy. Several nodes share what they know over an encrypted mesh, without a
leader or an external store.
.
The package has the router, grapevine, the tool that inspects a cluster,
vinectl, and a simulated engine, grapevine-mockworker.")
set(CPACK_DEBIAN_PACKAGE_RELEASE 1)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# For the user of the service. Only the first is small enough for a container.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "systemd-standalone-sysusers | systemd | systemd-sysusers")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
  ${CMAKE_SOURCE_DIR}/packaging/deb/postinst ${CMAKE_SOURCE_DIR}/packaging/deb/prerm
  ${CMAKE_SOURCE_DIR}/packaging/deb/postrm ${CMAKE_SOURCE_DIR}/packaging/deb/conffiles)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_SOURCE_DIR}/packaging/deb/documents.cmake)
set(CPACK_GV_SOURCE ${CMAKE_SOURCE_DIR})
include(CPack)
