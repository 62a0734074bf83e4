/*
 * saved_state.c - what survives a restart when there is a --state-dir: the incarnation, and the
 * members known last.
 *
 * One small text file, "<state-dir>/mesh.state", is replaced as a whole by a rename, so that a
 * crash leaves the old or the new one. A failed write (a full disk, missing rights) is logged and
 * counted, and the node goes on: the wall clock gives a good incarnation too, and there are seeds.
 *
 *     grapevine-mesh 1
 *     incarnation 1763800000000
 *     seeds 9131574682005371203
 *     member 10.0.0.2:39527 node-b 6b1f...(64 hex digits of its identity)
 *
 * `seeds` is the sum of the ids of the node's seeds. With other seeds the node may be meant for
 * another cluster, so the identities no longer prove that a member is of its own. Releases up to
 * 0.6.0 neither write nor read that line or the identities.
 */
#include "grapevine/base/buf.h"
#include "grapevine/base/encoding.h"
#include "grapevine/base/text.h"
#include "mesh/mesh_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATE_BYTES_MAX   (256 * 1024)
#define STATE_MEMBERS_MAX 256
#define STATE_PAUSE_MS    5000 /* between two writes */
static const char state_head[] = "grapevine-mesh 1";

struct gv_saved_state {
    char path[GV_STATE_PATH_BYTES]; /* "": nothing is saved */
    uint64_t incarnation;           /* last saved */
    uint64_t seeds;                 /* last saved */
    struct gv_gossip_seed members[STATE_MEMBERS_MAX];
    size_t member_count;
    uint64_t saved_hash; /* of what the file holds */
    uint64_t saved_at_ms;
};

static bool read_member(struct gv_slice line, struct gv_gossip_seed *member)
{
    *member = (struct gv_gossip_seed){.source = GV_SEED_REMEMBERED};
    struct gv_slice addr = gv_text_take_until(&line, ' ');
    struct gv_slice name = gv_text_take_until(&line, ' ');
    struct gv_slice key = gv_text_take_until(&line, ' ');
    if (!gv_slice_equal(name, gv_slice_text("-"))) {
        (void)gv_slice_copy_text(name, member->node, sizeof member->node);
    }
    for (size_t i = 0; key.len == 2 * sizeof member->identity && i < key.len; i++) {
        int digit = gv_encoding_hex_digit(key.data[i]);
        member->identity[i / 2] = (uint8_t)(member->identity[i / 2] * 16 + digit);
    }
    return gv_addr_parse(addr, 0, &member->addr) == GV_OK;
}

static void read_line(struct gv_saved_state *state, struct gv_slice line)
{
    struct gv_slice word = gv_text_take_until(&line, ' ');
    if (gv_slice_equal(word, gv_slice_text("incarnation"))) {
        (void)gv_slice_to_u64(line, &state->incarnation);
    } else if (gv_slice_equal(word, gv_slice_text("seeds"))) {
        (void)gv_slice_to_u64(line, &state->seeds);
    } else if (gv_slice_equal(word, gv_slice_text("member")) &&
               state->member_count < STATE_MEMBERS_MAX) {
        state->member_count += read_member(line, &state->members[state->member_count]);
    }
}

static void follow_seeds(struct gv_saved_state *state, const struct gv_config *config)
{
    struct gv_seed_ids ids = gv_seeds_identify(config);
    uint64_t sum = 0;
    for (uint32_t i = 0; i < ids.count; i++) {
        sum += ids.ids[i];
    }
    for (size_t i = 0; sum != state->seeds && i < state->member_count; i++) {
        memset(state->members[i].identity, 0, sizeof state->members[i].identity);
    }
    state->seeds = sum;
}

/* Unknown lines are skipped: the file may come from another version. */
static void read_text(struct gv_saved_state *state, struct gv_slice text)
{
    if (!gv_slice_starts_with(text, state_head)) {
        /* Event: `mesh.state` in --state-dir is empty or of an unknown format, and is written
         * anew. */
        gv_log(GV_LOG_WARN, "state.nonsense", GV_STR("path", state->path),
               GV_STR("why", text.len == 0 ? "it is empty" : "it is no state of this version"),
               GV_STR("instead", "nothing is remembered; it is written anew"));
        return;
    }
    while (text.len > 0) {
        read_line(state, gv_text_take_line(&text));
    }
}

static enum gv_err read_file(struct gv_saved_state *state)
{
    int fd = open(state->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        if (errno != ENOENT) {
            /* Event: `mesh.state` in --state-dir cannot be read. The node asks its seeds for the
             * other nodes. */
            gv_log(GV_LOG_WARN, "state.unreadable", GV_STR("path", state->path),
                   GV_STR("why", strerror(errno)));
        }
        return GV_OK;
    }
    uint8_t *text = gv_mem_new(GV_MEM_GOSSIP, STATE_BYTES_MAX);
    size_t len = 0;
    while (text != NULL && len < STATE_BYTES_MAX) {
        ssize_t got = read(fd, text + len, STATE_BYTES_MAX - len);
        if (got <= 0) {
            break;
        }
        len += (size_t)got;
    }
    (void)close(fd);
    if (text == NULL) {
        return GV_ENOMEM;
    }
    read_text(state, gv_slice_of(text, len));
    gv_mem_free(GV_MEM_GOSSIP, text);
    return GV_OK;
}

enum gv_err gv_saved_state_open(struct gv_mesh *mesh)
{
    struct gv_saved_state *state = gv_mem_new(GV_MEM_GOSSIP, sizeof *state);
    if (state == NULL) {
        return GV_ENOMEM;
    }
    mesh->saved_state = state;
    const char *dir = mesh->options.config->state_dir;
    if (dir == NULL || dir[0] == '\0') {
        return GV_OK;
    }
    int len = snprintf(state->path, sizeof state->path, "%s/mesh.state", dir);
    if (len < 0 || (size_t)len + sizeof ".new" > sizeof state->path) {
        /* Event: The path of --state-dir is too long. The node does not start. */
        gv_log(GV_LOG_ERROR, "state.unusable", GV_STR("dir", dir), GV_ERR(GV_ETOOBIG));
        return GV_EINVAL;
    }
    if (mkdir(dir, 0700) != 0 && errno != EEXIST) {
        /* Event: The directory of --state-dir cannot be created. */
        gv_log(GV_LOG_WARN, "state.unmade", GV_STR("dir", dir), GV_STR("why", strerror(errno)));
    }
    enum gv_err err = read_file(state);
    follow_seeds(state, mesh->options.config);
    return err;
}

bool gv_state_dir_write(int fd, struct gv_slice text)
{
    while (text.len > 0) {
        ssize_t written = write(fd, text.data, text.len);
        if (written < 0 && errno == EINTR) {
            continue;
        }
        if (written <= 0) {
            return false;
        }
        text = gv_slice_of(text.data + written, text.len - (size_t)written);
    }
    return true;
}

/* With --reuse-port, two processes share the directory for a while, and take turns here. The one
 * that has waited finds the file renamed, and makes another. */
static int open_alone(const char *path)
{
    for (;;) {
        struct stat opened, named;
        int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        if (fd < 0 || flock(fd, LOCK_EX) != 0 || fstat(fd, &opened) != 0 ||
            (stat(path, &named) == 0 ? named.st_ino == opened.st_ino : errno != ENOENT)) {
            return fd;
        }
        (void)close(fd);
    }
}

bool gv_state_dir_replace(const char *path, bool (*fill)(void *owner, int fd), void *owner)
{
    char fresh[GV_STATE_PATH_BYTES + 8];
    (void)snprintf(fresh, sizeof fresh, "%s.new", path);
    int fd = open_alone(fresh);
    if (fd < 0) {
        return false;
    }
    bool is_replaced =
        ftruncate(fd, 0) == 0 && fill(owner, fd) && fsync(fd) == 0 && rename(fresh, path) == 0;
    int why = errno;
    if (!is_replaced) {
        (void)unlink(fresh);
    }
    (void)close(fd);
    errno = why;
    return is_replaced;
}

static bool write_slice(void *text, int fd)
{
    return gv_state_dir_write(fd, *(const struct gv_slice *)text);
}

bool gv_saved_state_replace_file(const char *path, struct gv_slice text)
{
    return gv_state_dir_replace(path, write_slice, &text);
}

static enum gv_err write_member(struct gv_buf *text, const struct gv_addr *addr, const char *name,
                                const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES])
{
    char where[GV_ADDR_TEXT_BYTES];
    char key[2 * GV_GOSSIP_IDENTITY_BYTES + 1] = "";
    for (size_t i = 0; i < GV_GOSSIP_IDENTITY_BYTES; i++) {
        gv_text_hex(identity[i], 2, key + 2 * i);
    }
    return gv_buf_append_format(text, "member %s %s %s\n", gv_addr_format(addr, where),
                                name[0] != '\0' ? name : "-", key);
}

static enum gv_err write_text(const struct gv_mesh *mesh, struct gv_buf *text)
{
    const struct gv_mesh_view *now = gv_view_last(mesh);
    const struct gv_saved_state *state = mesh->saved_state;
    enum gv_err err = gv_buf_append_format(text, "%s\nincarnation %llu\nseeds %llu\n", state_head,
                                           (unsigned long long)state->incarnation,
                                           (unsigned long long)state->seeds);
    uint32_t written = 0;
    for (uint32_t i = 0; i < now->member_count && written < STATE_MEMBERS_MAX; i++) {
        const struct gv_member *member = &now->members[i];
        if (member->status == GV_MEMBER_LEFT || strcmp(member->name, mesh->node) == 0 ||
            gv_addr_is_unspecified(&member->gossip_addr)) {
            continue;
        }
        written += 1;
        if (err == GV_OK) {
            err = write_member(text, &member->gossip_addr, member->name, member->identity);
        }
    }
    /* No other member is known yet: keep those of the file. */
    for (size_t i = 0; written == 0 && err == GV_OK && i < state->member_count; i++) {
        const struct gv_gossip_seed *member = &state->members[i];
        err = write_member(text, &member->addr, member->node, member->identity);
    }
    return err;
}

static void write_state(struct gv_mesh *mesh, uint64_t now_ms)
{
    static const uint64_t any[2] = {1, 2};
    struct gv_saved_state *state = mesh->saved_state;
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GOSSIP, STATE_BYTES_MAX);
    if (write_text(mesh, &text) == GV_OK) {
        uint64_t hash = gv_siphash(any, gv_buf_slice(&text));
        if (hash != state->saved_hash) {
            state->saved_at_ms = now_ms;
            if (gv_saved_state_replace_file(state->path, gv_buf_slice(&text))) {
                state->saved_hash = hash;
            } else {
                mesh->counters.state_failed += 1;
                if (gv_mesh_may_log(mesh, "state.unwritten", "")) {
                    /* Event: `mesh.state` could not be written to --state-dir. Check the disk and
                     * the directory's permissions. */
                    gv_log(GV_LOG_WARN, "state.unwritten", GV_STR("path", state->path),
                           GV_STR("why", strerror(errno)));
                }
            }
        }
    }
    gv_buf_deinit(&text);
}

uint64_t gv_saved_state_incarnation(struct gv_mesh *mesh, uint64_t wall_ms)
{
    struct gv_saved_state *state = mesh->saved_state;
    /* It was saved while the clock was far ahead. The other nodes would refuse it. */
    if (state->incarnation >= wall_ms + GV_INCARNATION_AHEAD_MAX_MS) {
        /* Event: `mesh.state` was saved while the clock was far ahead, so its time is not used. */
        gv_log(GV_LOG_WARN, "state.ahead", GV_UINT("incarnation", state->incarnation),
               GV_UINT("wall_ms", wall_ms), GV_STR("instead", "the clock of now"));
        state->incarnation = 0;
    }
    if (state->incarnation + 1 > wall_ms && state->incarnation < UINT64_MAX) {
        state->incarnation += 1;
    } else {
        state->incarnation = wall_ms;
    }
    return state->incarnation;
}

size_t gv_saved_state_members(const struct gv_mesh *mesh, struct gv_gossip_seed *members,
                              size_t room)
{
    const struct gv_saved_state *state = mesh->saved_state;
    size_t count = state->member_count < room ? state->member_count : room;
    if (count > 0) {
        memcpy(members, state->members, count * sizeof members[0]);
    }
    return count;
}

void gv_saved_state_save(struct gv_mesh *mesh)
{
    struct gv_saved_state *state = mesh->saved_state;
    uint64_t now_ms = gv_mesh_now().now_ms;
    if (state->path[0] == '\0' ||
        (state->saved_at_ms != 0 && now_ms - state->saved_at_ms < STATE_PAUSE_MS)) {
        return;
    }
    /* The incarnation grows when this node refutes a suspicion; a restart must begin above it. */
    uint64_t incarnation = gv_view_last(mesh)->incarnation;
    if (incarnation > state->incarnation) {
        state->incarnation = incarnation;
    }
    write_state(mesh, now_ms);
}

void gv_saved_state_close(struct gv_mesh *mesh)
{
    gv_mem_free(GV_MEM_GOSSIP, mesh->saved_state);
    mesh->saved_state = NULL;
}
