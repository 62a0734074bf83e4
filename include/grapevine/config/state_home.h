/*
 * state_home.h - where a user's nodes keep their files if no option says so.
 *
 *     $XDG_STATE_HOME/grapevine/     or else ~/.local/state/grapevine/
 *         CLUSTER@HOST-PORT/         the state directory of one node
 *         mesh.keys                  the key ring of all meshes that are given none
 *
 * HOST is the host's name, because many hosts may share one home. It is left out in
 * /var/lib/grapevine, the folder of the service and the image: that belongs to one machine, and
 * each new container has another name. These functions only compose paths, and touch no file. Any
 * thread.
 */
#ifndef GV_CONFIG_STATE_HOME_H
#define GV_CONFIG_STATE_HOME_H

#include "grapevine/config/config.h"

#include <limits.h>

#define GV_STATE_HOME_KEYRING "mesh.keys"

/** The user's folder. false: neither XDG_STATE_HOME nor HOME is an absolute path that fits. */
bool gv_state_home(char **environment, char home[PATH_MAX]);

/** The state directory in `home` of the node with this cluster id, --host and --port on this host.
 * false: the path is too long. */
bool gv_state_home_node_dir(const char *home, const struct gv_config *config, char **environment,
                            char dir[PATH_MAX]);

#endif
