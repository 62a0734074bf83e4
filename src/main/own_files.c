/* own_files.c - see own_files.h. */
#include "main/own_files.h"

#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/state_home.h"
#include "grapevine/crypto/keyring.h"
#include "grapevine/mesh/state_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static constexpr size_t FILE_NAME_BYTES = 32; /* the longest name in a state directory fits */

static char chosen_dir[PATH_MAX];  /* "": --state-dir was given, or there is none */
static char chosen_ring[PATH_MAX]; /* "": the user's ring is not used */

/* Make `path` with all its parents, as XDG's rules say. false: errno has the reason. */
static bool make_folders(char *path)
{
    for (char *slash = strchr(path + 1, '/'); slash != nullptr; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        bool is_there = access(path, F_OK) == 0 || mkdir(path, 0700) == 0 || errno == EEXIST;
        *slash = '/';
        if (!is_there) {
            return false;
        }
    }
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

/* Returns why `path` cannot be a folder of this user alone, or nullptr. Another user's folder, as
 * after `sudo -E` or in /tmp, could hold workers and keys of that user's choice. Root is trusted,
 * so it may give a folder to the user's group, as a container's volume often is. */
static const char *make_private_folder(char *path)
{
    struct stat about;
    if (!make_folders(path) || stat(path, &about) != 0) {
        return strerror(errno);
    }
    if (!S_ISDIR(about.st_mode)) {
        return strerror(ENOTDIR);
    }
    if (about.st_uid != geteuid()) {
        return about.st_uid == 0 && (about.st_mode & S_IWOTH) == 0 ? nullptr
                                                                   : "it belongs to another user";
    }
    bool is_open = (about.st_mode & (S_IRWXG | S_IRWXO)) != 0;
    return is_open && chmod(path, 0700) != 0 ? strerror(errno) : nullptr;
}

static const char *make_home(char **environment, char home[PATH_MAX])
{
    if (!gv_state_home(environment, home)) {
        home[0] = '\0';
        return "neither XDG_STATE_HOME nor HOME is an absolute path";
    }
    return make_private_folder(home);
}

/* Returns why the node cannot have the state directory `dir` in the user's folder, or nullptr. */
static const char *make_default_dir(const struct gv_config *config, char **environment,
                                    char dir[PATH_MAX])
{
    char home[PATH_MAX];
    const char *why = make_home(environment, home);
    if (why != nullptr) {
        memcpy(dir, home, PATH_MAX);
        return why;
    }
    if (!gv_state_home_node_dir(home, config, environment, dir) ||
        strlen(dir) + FILE_NAME_BYTES > GV_STATE_PATH_BYTES) {
        return strerror(ENAMETOOLONG);
    }
    why = make_private_folder(dir);
    return why == nullptr && access(dir, W_OK) != 0 ? strerror(errno) : why;
}

static void choose_dir(const struct gv_config *config, char **environment)
{
    const char *why = make_default_dir(config, environment, chosen_dir);
    if (why == nullptr) {
        return;
    }
    /* Event: The default state directory cannot be used, as in a read-only container. The node
     * runs, but added and drained workers, model rules and token usage end with the cluster's last
     * node.
     */
    gv_log(GV_LOG_WARN, "state.homeless", GV_STR("dir", chosen_dir), GV_STR("why", why),
           GV_STR("advice", "give --state-dir a folder that this user may write; until then, a "
                            "restart of all nodes loses workers, rules and token usage"));
    chosen_dir[0] = '\0';
}

/* Two nodes in one directory would overwrite each other's state. With --reuse-port, one succeeds
 * the other, and so inherits it. The descriptor stays open until the process ends. */
static bool lock_dir(const struct gv_config *config)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/lock", config->state_dir) >= (int)sizeof path) {
        return true; /* The mesh refuses such a path. */
    }
    /* The mesh reports a directory that cannot be made, and some file systems have no locks. */
    (void)mkdir(config->state_dir, 0700);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || flock(fd, (config->reuse_port != 0 ? LOCK_SH : LOCK_EX) | LOCK_NB) == 0 ||
        errno != EWOULDBLOCK) {
        return true;
    }
    (void)close(fd);
    /* Event: Another running node has this state directory. The node does not start. */
    gv_log(GV_LOG_ERROR, "state.in_use", GV_STR("dir", config->state_dir),
           GV_STR("advice", chosen_dir[0] == '\0'
                                ? "another node uses it: give each node its own --state-dir"
                                : "another node has this port: stop it, or choose another --port; "
                                  "if it listens on another address, give this one a --state-dir"));
    return false;
}

/* A trainer registers its engines anew in each run. Those of the last run would make that fail, or
 * get rollouts although they are gone, since trainers turn health checks off. */
static void set_aside_workers_of_last_run(void)
{
    char path[PATH_MAX + FILE_NAME_BYTES];
    char aside[PATH_MAX + FILE_NAME_BYTES];
    (void)snprintf(path, sizeof path, "%s/workers.json", chosen_dir);
    (void)snprintf(aside, sizeof aside, "%s/workers.json.earlier", chosen_dir);
    if (rename(path, aside) == 0) {
        /* Event: With --enable-rl and without --state-dir, a node does not restore the workers of
         * its last run. Their file is kept under this name. */
        gv_log(GV_LOG_INFO, "workers.set_aside", GV_STR("path", aside));
    }
}

static bool needs_ring(const struct gv_config *config)
{
    return config->enable_mesh != 0 && config->mesh_insecure == 0 &&
           config->mesh_keyring[0] == '\0';
}

static bool name_ring(const char *home, char path[PATH_MAX])
{
    return snprintf(path, PATH_MAX, "%s/" GV_STATE_HOME_KEYRING, home) < PATH_MAX;
}

static bool choose_ring(char **environment)
{
    char home[PATH_MAX];
    const char *why = make_home(environment, home);
    if (why == nullptr &&
        !(name_ring(home, chosen_ring) && gv_keyring_provide(chosen_ring) == GV_OK)) {
        why = "it cannot be written";
    }
    if (why != nullptr) {
        /* Event: The mesh has no --mesh-keyring, and the user's own ring cannot be made. The node
         * does not start, since any process on the host could join it. */
        gv_log(GV_LOG_ERROR, "keyring.homeless", GV_STR("dir", home), GV_STR("why", why),
               GV_STR("advice", "give every node the same --mesh-keyring FILE, from 'vinectl keys "
                                "generate FILE'"));
        return false;
    }
    /* Event: The mesh has no --mesh-keyring, so it uses the key ring of this user. */
    gv_log(GV_LOG_INFO, "keyring.of_user", GV_STR("path", chosen_ring));
    return true;
}

static bool fill(char **member, const char *chosen)
{
    if ((*member)[0] != '\0' || chosen[0] == '\0') {
        return true;
    }
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, chosen);
    if (copy == nullptr) {
        return false;
    }
    gv_mem_free(GV_MEM_GENERAL, *member);
    *member = copy;
    return true;
}

bool gv_own_files_fill(struct gv_config *config)
{
    /* No other host has the user's ring, so the mesh has no reason to listen to them. */
    if (needs_ring(config) && chosen_ring[0] != '\0' &&
        !(fill(&config->mesh_keyring, chosen_ring) && fill(&config->mesh_host, "127.0.0.1"))) {
        return false;
    }
    return fill(&config->state_dir, chosen_dir);
}

bool gv_own_files_find(struct gv_config *config, char **environment)
{
    char home[PATH_MAX];
    char ring[PATH_MAX];
    return !needs_ring(config) || !gv_state_home(environment, home) || !name_ring(home, ring) ||
           access(ring, F_OK) != 0 || fill(&config->mesh_keyring, ring);
}

bool gv_own_files_open(struct gv_config *config, char **environment)
{
    if (needs_ring(config) && !choose_ring(environment)) {
        return false;
    }
    /* With port 0, the next start could not tell which directory was this node's. */
    if (config->state_dir[0] == '\0' && config->port != 0) {
        choose_dir(config, environment);
    }
    if (!gv_own_files_fill(config)) {
        return false;
    }
    if (config->state_dir[0] == '\0') {
        return true;
    }
    /* Event: The node keeps its state in this directory. */
    gv_log(GV_LOG_INFO, "state.directory", GV_STR("dir", config->state_dir));
    if (!lock_dir(config)) {
        return false;
    }
    if (config->enable_rl != 0 && chosen_dir[0] != '\0') {
        set_aside_workers_of_last_run();
    }
    return true;
}
