/*
 * handshake_check.c - one comparison after another; the first difference is the reason.
 */
#include "mesh/transport/handshake_check.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

static void write_fingerprint(uint64_t fingerprint, char value[GV_HANDSHAKE_CHECK_VALUE_BYTES])
{
    struct gv_key_id id;
    static_assert(GV_KEY_ID_TEXT_BYTES <= GV_HANDSHAKE_CHECK_VALUE_BYTES, "an id fits");
    memcpy(id.bytes, &fingerprint, sizeof id.bytes);
    (void)gv_key_id_format(id, value);
}

static void write_time(uint64_t wall_ms, char value[GV_HANDSHAKE_CHECK_VALUE_BYTES])
{
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm day;
    if (gmtime_r(&seconds, &day) == NULL ||
        strftime(value, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%Y-%m-%dT%H:%M:%SZ", &day) == 0) {
        (void)snprintf(value, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", "out of range");
    }
}

/* An incarnation begins as the time of its node's start. */
static bool starts_in_future_of(const struct gv_gossip_hello *one,
                                const struct gv_gossip_hello *other)
{
    return other->wall_ms != 0 && one->incarnation > other->wall_ms &&
           one->incarnation - other->wall_ms > GV_INCARNATION_AHEAD_MAX_MS;
}

static void check_hello(const struct gv_gossip_hello *mine, const struct gv_gossip_hello *theirs,
                        struct gv_handshake_check *check)
{
    if (strcmp(mine->cluster_id, theirs->cluster_id) != 0) {
        check->refusal = GV_REFUSAL_CLUSTER;
        check->what = "cluster_id";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", mine->cluster_id);
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", theirs->cluster_id);
    } else if (mine->block_bytes != theirs->block_bytes) {
        check->refusal = GV_REFUSAL_BLOCK;
        check->what = "block_bytes";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u", mine->block_bytes);
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u", theirs->block_bytes);
    } else if (mine->fingerprint != theirs->fingerprint && mine->fingerprint != 0 &&
               theirs->fingerprint != 0) {
        check->refusal = GV_REFUSAL_KEY;
        check->what = "fingerprint";
        write_fingerprint(mine->fingerprint, check->ours);
        write_fingerprint(theirs->fingerprint, check->theirs);
    } else if (mine->protocol_min > theirs->protocol_max ||
               theirs->protocol_min > mine->protocol_max) {
        check->refusal = GV_REFUSAL_PROTOCOL;
        check->what = "protocol";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u..%u", mine->protocol_min,
                       mine->protocol_max);
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u..%u",
                       theirs->protocol_min, theirs->protocol_max);
    } else if (starts_in_future_of(mine, theirs) || starts_in_future_of(theirs, mine)) {
        check->refusal = GV_REFUSAL_CLOCK;
        check->what = "clock";
        write_time(mine->wall_ms, check->ours);
        write_time(theirs->wall_ms != 0 ? theirs->wall_ms : theirs->incarnation, check->theirs);
    }
}

void gv_handshake_check_too_old(const char *version, struct gv_handshake_check *check)
{
    check->refusal = GV_REFUSAL_PROTOCOL;
    check->what = "version";
    (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", GV_OLDEST_PEER " or later");
    (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", version);
}

void gv_handshake_check_make(struct gv_link *link, const struct gv_session_event *event,
                             struct gv_handshake_check *check)
{
    const struct gv_session_peer *peer = gv_session_peer(link->session);
    bool is_readable = gv_gossip_hello_decode(event->bytes, &link->hello) == GV_OK;
    if (!is_readable) {
        memset(&link->hello, 0, sizeof link->hello);
    }
    if (peer->version != GV_SESSION_VERSION) {
        check->refusal = GV_REFUSAL_PROTOCOL;
        check->what = "session_version";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u",
                       (unsigned)GV_SESSION_VERSION);
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%u",
                       (unsigned)peer->version);
    } else if (is_readable && gv_gossip_hello_is_too_old(&link->hello)) {
        gv_handshake_check_too_old(link->hello.version, check);
    } else if (event->verdict != GV_OK) {
        char id[GV_KEY_ID_TEXT_BYTES];
        check->refusal = GV_REFUSAL_KEY;
        check->what = "key";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s",
                       gv_key_id_format(gv_session_own_key(link->session), id));
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s",
                       gv_key_id_format(peer->key, id));
    } else if (!is_readable) {
        check->refusal = GV_REFUSAL_HELLO;
        check->what = "hello";
        (void)snprintf(check->ours, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", "readable");
        (void)snprintf(check->theirs, GV_HANDSHAKE_CHECK_VALUE_BYTES, "%s", "nonsense");
    } else {
        struct gv_gossip_hello mine;
        gv_gossip_hello(link->links->mesh->gossip, &mine);
        check_hello(&mine, &link->hello, check);
    }
}

const char *gv_handshake_check_advice(const struct gv_handshake_check *check)
{
    static const struct {
        const char *what;
        const char *advice;
    } rows[] = {
        {"cluster_id", "give both the same --cluster-id, or this node other --seeds"},
        {"block_bytes", "give both the same --block-bytes"},
        {"fingerprint",
         "the keys are the same, the fingerprint lines are not: copy the whole "
         "--mesh-keyring file of a node that took part in the rotation, and restart"},
        {"key", "give both the same --mesh-keyring file, without which each user has their own; "
                "after a rotation that of a node that took part; then restart the node"},
        {"clock", "the clocks differ by more than a day: synchronize them; no restart is needed"},
        {"version", "the peer is too old for this release: upgrade it to " GV_OLDEST_PEER " first"},
        {"protocol", "bring both to the same version"},
        {"session_version", "bring both to the same version"},
    };
    if (strcmp(check->what, "key") == 0 && strcmp(check->theirs, "none") == 0) {
        return "the peer has no key ring: restart it with this one; or, to upgrade such nodes of "
               "0.7.0, give this one --mesh-insecure --mesh-host 127.0.0.1 until all are new";
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (strcmp(rows[i].what, check->what) == 0) {
            return rows[i].advice;
        }
    }
    return "is this a node of grapevine?";
}

void gv_handshake_check_count(struct gv_mesh_counters *counters, enum gv_refusal refusal)
{
    switch (refusal) {
    case GV_REFUSAL_CLUSTER:
        counters->refused_cluster += 1;
        break;
    case GV_REFUSAL_BLOCK:
        counters->refused_block += 1;
        break;
    case GV_REFUSAL_PROTOCOL:
        counters->refused_protocol += 1;
        break;
    case GV_REFUSAL_KEY:
        counters->refused_key += 1;
        break;
    case GV_REFUSAL_CLOCK:
        counters->refused_clock += 1;
        break;
    case GV_REFUSAL_STRANGER:
        counters->refused_stranger += 1;
        break;
    case GV_REFUSAL_NONE:
    case GV_REFUSAL_HELLO:
        counters->refused_handshake += 1;
        break;
    }
}
