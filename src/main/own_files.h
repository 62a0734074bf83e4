/*
 * own_files.h - chooses and claims the files that a node makes for itself if no option names them.
 * config/state_home.h says where they are. Main thread.
 */
#ifndef GV_MAIN_OWN_FILES_H
#define GV_MAIN_OWN_FILES_H

#include "grapevine/config/config.h"

/**
 * Make and lock the state directory, for the life of the process. Afterwards `state_dir` names it,
 * or is empty if the node has none. A mesh without --mesh-keyring and --mesh-insecure gets the
 * user's ring, which is made if need be, and `mesh_keyring` then names that. false: the node must
 * not start, and the log says why.
 */
bool gv_own_files_open(struct gv_config *config, char **environment);

/** For --config-test: let `mesh_keyring` name the user's ring, if a start would use it and it
 * exists. Nothing is written. false: out of memory. */
bool gv_own_files_find(struct gv_config *config, char **environment);

/** Give a configuration that was loaded again the paths that gv_own_files_open() has chosen, where
 * it names none. false: out of memory. */
bool gv_own_files_fill(struct gv_config *config);

#endif
