# Runs in CPack before the package is put together: the documents that Debian wants of each one.

set(doc ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/usr/share/doc/grapevine)
file(COPY ${CPACK_GV_SOURCE}/packaging/deb/copyright DESTINATION ${doc} NO_SOURCE_PERMISSIONS)
if(EXISTS ${doc}/components.txt)
  file(APPEND ${doc}/copyright "Comment: The programs contain the libraries that components.txt lists.\n"
    " Their copyright notices and licences are in the folder licenses.\n")
endif()
file(COPY_FILE ${doc}/CHANGELOG.md ${doc}/changelog)

# Its date is that of the commit, or SOURCE_DATE_EPOCH, so that one source gives one package.
set(epoch $ENV{SOURCE_DATE_EPOCH})
execute_process(COMMAND date -R -u -d "@${epoch}" OUTPUT_VARIABLE date
  OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(WRITE ${doc}/changelog.Debian
  "grapevine (${CPACK_PACKAGE_VERSION}-${CPACK_DEBIAN_PACKAGE_RELEASE}) unstable; urgency=medium\n\n"
  "  * Version ${CPACK_PACKAGE_VERSION}; changelog.gz says what is new.\n\n"
  " -- ${CPACK_PACKAGE_CONTACT}  ${date}\n")
execute_process(COMMAND gzip -9n ${doc}/changelog ${doc}/changelog.Debian COMMAND_ERROR_IS_FATAL ANY)
