/*
 * components.h - the libraries that this build was made with, for --version-verbose.
 */
#ifndef GV_CONFIG_COMPONENTS_H
#define GV_CONFIG_COMPONENTS_H

/* A line about the build, and an indented one with the name and version of each library. */
const char *gv_components_text(void);

#endif
