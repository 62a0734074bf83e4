/* state_home.c - see state_home.h. */
#include "grapevine/config/state_home.h"

#include "config/config_internal.h"
#include "grapevine/base/addr.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool gv_state_home(char **environment, char home[PATH_MAX])
{
    /* XDG's rules ignore a path that is empty or relative. */
    const char *state = gv_config_variable(environment, "XDG_STATE_HOME");
    if (state != nullptr && state[0] == '/') {
        return snprintf(home, PATH_MAX, "%s/grapevine", state) < PATH_MAX;
    }
    const char *user = gv_config_variable(environment, "HOME");
    return user != nullptr && user[0] == '/' &&
           snprintf(home, PATH_MAX, "%s/.local/state/grapevine", user) < PATH_MAX;
}

/* Several nodes can have one port at 127.0.0.2, 127.0.0.3 and so on. Any other --host stays out of
 * the name, so that a node keeps its state when it is opened to the network or its address changes.
 */
static bool is_further_loopback(const char *host)
{
    struct gv_addr addr;
    return strncmp(host, "127.", 4) == 0 && strcmp(host, "127.0.0.1") != 0 &&
           gv_addr_parse(gv_slice_text(host), 1, &addr) == GV_OK;
}

bool gv_state_home_node_dir(const char *home, const struct gv_config *config, char **environment,
                            char dir[PATH_MAX])
{
    char host[HOST_NAME_MAX + 2] = {};
    if (strcmp(home, "/var/lib/grapevine") != 0) {
        (void)gethostname(host, HOST_NAME_MAX);
        host[strlen(host)] = '-';
    }
    for (char *slash = strchr(host, '/'); slash != nullptr; slash = strchr(slash, '/')) {
        *slash = '_';
    }
    /* The next Slurm job on this host has other engines, and another user's job may have the
     * addresses of this one's. A job that is requeued keeps its number. */
    char job[32] = "";
    uint64_t job_id = 0;
    const char *job_text = gv_config_variable(environment, "SLURM_JOB_ID");
    if (job_text != nullptr && gv_slice_to_u64(gv_slice_text(job_text), &job_id)) {
        (void)snprintf(job, sizeof job, "job%" PRIu64 "-", job_id);
    }
    bool has_address = is_further_loopback(config->host);
    return snprintf(dir, PATH_MAX, "%s/%s@%s%s%s%s%u", home, config->cluster_id, host, job,
                    has_address ? config->host : "", has_address ? "-" : "",
                    (unsigned)config->port) < PATH_MAX;
}
