/*
 * own_keys.c - see own_keys.h. After its prefix, a key has the id of the ring's key that it is
 * derived from, for a query its expiry, and the derived bytes:
 *
 *     gv-own-operator-ID-HEX        gv-own-query-ID-EXPIRY-HEX
 *
 * A key is checked by making it again from its own fields.
 */
#include "grapevine/admin/own_keys.h"

#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"
#include "grapevine/mesh/keys.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/wall_clock.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

constexpr size_t QUERY_BYTES_MAX = 16384; /* more than any target that nodes send */

struct gv_own_keys {
    struct gv_mesh *mesh; /* borrowed, as the next two */
    const char *cluster_id;
    const char *node_name;
    char random_key[GV_OWN_KEY_BYTES]; /* the operator key without a ring; otherwise "" */
    char written[GV_OWN_KEY_BYTES];    /* the key that was last given to the file */
    bool has_file;
    char path[PATH_MAX]; /* "": there is no state directory */
};

struct query {
    const char *receiver;
    struct gv_slice method;
    struct gv_slice target;
    uint64_t expires_at_s; /* by the receiver's system clock */
};

static void append_hex(char key[GV_OWN_KEY_BYTES], const uint8_t bytes[GV_KEY_BYTES])
{
    char *at = key + strlen(key);
    for (size_t i = 0; i < GV_KEY_BYTES; i++, at += 2) {
        gv_text_hex(bytes[i], 2, at);
    }
    *at = '\0';
}

/* Until it is retired, all nodes have the oldest key, even one that has missed a rotation. Zeros:
 * there is no ring. */
static struct gv_key_id oldest_id(const struct gv_own_keys *keys)
{
    struct gv_mesh_keys ring;
    gv_mesh_keys_list(keys->mesh, &ring);
    return ring.ids[0];
}

static bool make_operator_key(const struct gv_own_keys *keys, struct gv_key_id id,
                              char key[GV_OWN_KEY_BYTES])
{
    uint8_t bytes[GV_KEY_BYTES];
    char id_text[GV_KEY_ID_TEXT_BYTES];
    if (keys->random_key[0] != '\0') {
        memcpy(key, keys->random_key, GV_OWN_KEY_BYTES);
        return true;
    }
    if (!gv_mesh_keys_derive(keys->mesh, id, GV_KEY_OPERATOR, gv_slice_text(keys->cluster_id),
                             bytes)) {
        return false;
    }
    (void)snprintf(key, GV_OWN_KEY_BYTES, GV_OPERATOR_KEY_PREFIX "%s-",
                   gv_key_id_format(id, id_text));
    append_hex(key, bytes);
    return true;
}

static bool make_query_key(const struct gv_own_keys *keys, struct gv_key_id id,
                           const struct query *query, char key[GV_OWN_KEY_BYTES])
{
    char text[QUERY_BYTES_MAX];
    uint8_t bytes[GV_KEY_BYTES];
    char id_text[GV_KEY_ID_TEXT_BYTES];
    int len = snprintf(text, sizeof text, "%s\n%s\n%" PRIu64 "\n%.*s\n%.*s", keys->cluster_id,
                       query->receiver, query->expires_at_s, (int)query->method.len,
                       (const char *)query->method.data, (int)query->target.len,
                       (const char *)query->target.data);
    struct gv_token_hash hash = gv_token_hash(gv_slice_text(text));
    if ((size_t)len >= sizeof text ||
        !gv_mesh_keys_derive(keys->mesh, id, GV_KEY_QUERY,
                             gv_slice_of(hash.bytes, sizeof hash.bytes), bytes)) {
        return false;
    }
    (void)snprintf(key, GV_OWN_KEY_BYTES, GV_QUERY_KEY_PREFIX "%s-%" PRIu64 "-",
                   gv_key_id_format(id, id_text), query->expires_at_s);
    append_hex(key, bytes);
    return true;
}

/* ---- checking and signing ---- */

enum gv_role gv_own_keys_role(const struct gv_own_keys *keys, const struct gv_head *head,
                              struct gv_slice key)
{
    bool is_query = gv_slice_starts_with(key, GV_QUERY_KEY_PREFIX);
    if (!is_query && !gv_slice_starts_with(key, GV_OPERATOR_KEY_PREFIX)) {
        return GV_ROLE_UNKNOWN;
    }
    size_t prefix_len = strlen(is_query ? GV_QUERY_KEY_PREFIX : GV_OPERATOR_KEY_PREFIX);
    struct gv_slice fields = gv_slice_of(key.data + prefix_len, key.len - prefix_len);
    struct gv_key_id id;
    if (gv_key_id_parse(gv_text_take_until(&fields, '-'), &id) != GV_OK) {
        return GV_ROLE_UNKNOWN;
    }
    char wanted[GV_OWN_KEY_BYTES];
    struct query query = {keys->node_name, head->method_text, head->target, 0};
    bool is_made = is_query
                       ? gv_slice_to_u64(gv_text_take_until(&fields, '-'), &query.expires_at_s) &&
                             gv_clock_system_ms() / 1000 <= query.expires_at_s &&
                             make_query_key(keys, id, &query, wanted)
                       : make_operator_key(keys, id, wanted);
    if (!is_made || !gv_token_equal(key, gv_slice_text(wanted))) {
        return GV_ROLE_UNKNOWN;
    }
    return is_query ? GV_ROLE_NODE : GV_ROLE_ADMIN;
}

/* The expiry is in the receiver's time, since operators need the dashboard most when clocks are
 * wrong. */
bool gv_own_keys_sign(const struct gv_own_keys *keys, const struct gv_member *receiver,
                      const char *method, const char *target, char key[GV_OWN_KEY_BYTES])
{
    uint64_t there_ms =
        gv_clock_system_ms() + (uint64_t)(receiver->knows_clock ? receiver->clock_offset_ms : 0);
    const struct query query = {receiver->name, gv_slice_text(method), gv_slice_text(target),
                                (there_ms + GV_QUERY_KEY_MS) / 1000};
    return keys != nullptr && make_query_key(keys, oldest_id(keys), &query, key);
}

/* ---- the file ---- */

void gv_own_keys_follow_ring(struct gv_own_keys *keys)
{
    char key[GV_OWN_KEY_BYTES];
    if (keys == nullptr || keys->path[0] == '\0' ||
        !make_operator_key(keys, oldest_id(keys), key)) {
        return;
    }
    bool is_new = strcmp(key, keys->written) != 0;
    if (!is_new && keys->has_file) {
        return;
    }
    memcpy(keys->written, key, sizeof key);
    enum gv_err err = gv_operator_key_write(keys->path, key);
    keys->has_file = err == GV_OK;
    if (keys->has_file) {
        /* Event: The node has written its operator key to this file, where vinectl finds it. */
        gv_log(GV_LOG_INFO, "operator_key.written", GV_STR("path", keys->path));
    } else if (is_new) {
        /* Event: The node cannot write its operator key, and keeps trying. Make room in the state
         * directory, or use a key of --control-plane-api-keys-file. */
        gv_log(GV_LOG_WARN, "operator_key.unwritten", GV_STR("path", keys->path), GV_ERR(err));
    }
}

bool gv_own_keys_locate(struct gv_own_keys *keys, const struct gv_addr *local, char *value,
                        size_t size)
{
    char proof[GV_TOKEN_DIGEST_TEXT_BYTES];
    gv_own_keys_follow_ring(keys);
    if (keys == nullptr || !keys->has_file || !gv_text_is_clean(gv_slice_text(keys->path))) {
        return false;
    }
    gv_operator_key_prove(keys->written, local, proof);
    return (size_t)snprintf(value, size, "%s %s", proof, keys->path) < size;
}

/* Copies of the key must stay valid after a restart, so that of the file is kept. */
static void choose_random_key(struct gv_own_keys *keys)
{
    static const char prefix[] = GV_OPERATOR_KEY_PREFIX "0000000000000000-";
    if (!gv_operator_key_read(keys->path, keys->random_key) ||
        !gv_slice_starts_with(gv_slice_text(keys->random_key), prefix)) {
        uint8_t bytes[GV_KEY_BYTES];
        gv_random_bytes(bytes, sizeof bytes);
        memcpy(keys->random_key, prefix, sizeof prefix);
        append_hex(keys->random_key, bytes);
    }
}

enum gv_err gv_own_keys_new(const struct gv_config *config, const char *node_name,
                            struct gv_mesh *mesh, struct gv_own_keys **keys)
{
    struct gv_own_keys *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    char folder[PATH_MAX];
    if (made == nullptr) {
        return GV_ENOMEM;
    }
    made->mesh = mesh;
    made->cluster_id = config->cluster_id;
    made->node_name = node_name;
    if (realpath(config->state_dir, folder) == nullptr ||
        (size_t)snprintf(made->path, sizeof made->path, "%s/" GV_OPERATOR_KEY_FILE, folder) >=
            sizeof made->path) {
        made->path[0] = '\0';
    }
    if (gv_key_id_is_none(oldest_id(made))) {
        choose_random_key(made);
    }
    gv_own_keys_follow_ring(made);
    *keys = made;
    return GV_OK;
}

void gv_own_keys_free(struct gv_own_keys *keys)
{
    if (keys != nullptr) {
        explicit_bzero(keys, sizeof *keys);
    }
    gv_mem_free(GV_MEM_GENERAL, keys);
}
