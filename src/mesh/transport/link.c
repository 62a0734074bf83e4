/*
 * link.c - the life of one session with one peer. links.c has the set of them.
 *
 *     CONNECTING --on_open--> HANDSHAKE --established--> OPEN --engine, peer or error--> ENDED
 *         |   (accepted ones begin here)  |
 *         +-------- fails ----------------+------ refused ------> ENDED
 *
 * Both sides send their hello before either checks the other's. So a difference in cluster id,
 * block size, protocol or key is logged by both, with both values. The only answer to a peer that
 * has not authenticated is the reason for a refusal. An address that refused this node is dialed
 * again after a delay that grows to a minute (backoff.h).
 */
#include "mesh/transport/handshake_check.h"

#include <stdio.h>
#include <string.h>

#define LINK_HIGH_BYTES ((size_t)64 * 1024)
#define LINK_LOW_BYTES  ((size_t)16 * 1024)

static uint64_t now_ms(void)
{
    return gv_mesh_now().now_ms;
}

static struct gv_slice id_slice(const uint64_t *id)
{
    return gv_slice_of(id, sizeof *id);
}

/* ---- ending ------------------------------------------------------------------------------------
 */

enum gv_link_state gv_link_detach(struct gv_link *link)
{
    enum gv_link_state was = link->state;
    if (was == GV_LINK_OPEN) {
        (void)gv_map_take(&link->links->by_id, id_slice(&link->id));
        if (!link->links->closing) {
            link->links->mesh->counters.sessions_closed += 1;
        }
    } else if (was == GV_LINK_HANDSHAKE && !link->outgoing) {
        link->links->handshake_count -= 1;
    }
    link->state = GV_LINK_ENDED;
    return was;
}

/* Tell the engine that a link ended, which was in state `was` before. */
static void report_end(struct gv_link *link, enum gv_link_state was, bool reset)
{
    struct gv_mesh *mesh = link->links->mesh;
    if (was == GV_LINK_OPEN) {
        gv_gossip_closed(mesh->gossip, link->id, &link->addr, reset, gv_mesh_now());
    } else if (link->outgoing && was != GV_LINK_ENDED) {
        gv_gossip_closed(mesh->gossip, 0, &link->addr, reset, gv_mesh_now());
    } else {
        return;
    }
    mesh->dirty = true;
    gv_mesh_settle(mesh);
}

/* The stream takes everything, or it has failed and on_closed follows. */
void gv_link_flush(struct gv_link *link)
{
    struct gv_slice bytes = gv_buf_slice(&link->out);
    if (bytes.len == 0 || link->state == GV_LINK_ENDED) {
        return;
    }
    enum gv_err err = gv_stream_send(link->stream, bytes);
    GV_ASSERT(err != GV_EINVAL);
    gv_buf_clear(&link->out);
}

void gv_link_end(struct gv_link *link)
{
    gv_link_flush(link);
    enum gv_link_state was = gv_link_detach(link);
    gv_stream_finish(link->stream, GV_LINK_LINGER_MS);
    report_end(link, was, false);
}

static const char *peer_name(const struct gv_link *link, char text[GV_ADDR_TEXT_BYTES])
{
    return link->hello.node[0] != '\0' ? link->hello.node : gv_addr_format(&link->addr, text);
}

void gv_link_note_failure(const struct gv_link *link, const char *text, const char *advice)
{
    if (!link->outgoing && link->hello.node[0] == '\0') {
        return; /* a port scan or a TCP health check is no peer */
    }
    struct gv_link_failure failure = {.addr = link->addr, .advice = advice, .at_ms = now_ms()};
    memcpy(failure.peer, link->hello.node, sizeof failure.peer);
    (void)snprintf(failure.text, sizeof failure.text, "%s", text);
    gv_link_failures_add(&link->links->failures, &failure);
}

/* The stream of a link in state `was` has closed, which this node has not asked for. */
static void note_closed(const struct gv_link *link, enum gv_link_state was, enum gv_err why)
{
    bool is_late = now_ms() - link->since_ms >= GV_LINK_HANDSHAKE_MS;
    if (was == GV_LINK_CONNECTING) {
        gv_link_note_failure(link,
                             why == GV_EREFUSED              ? "connection refused"
                             : is_late || why == GV_ETIMEOUT ? "connection timed out"
                                                             : "no route to host",
                             NULL);
    } else if (was == GV_LINK_HANDSHAKE && link->outgoing) {
        gv_link_note_failure(link, is_late ? "handshake timed out" : "closed during the handshake",
                             NULL);
    } else if (was == GV_LINK_OPEN && why != GV_OK) {
        gv_link_note_failure(link, "connection lost", NULL);
    }
}

/* A session that was closed in good order has no error to name. */
static void log_closed(const struct gv_link *link, enum gv_err why)
{
    const struct gv_log_field end = {.key = NULL};
    /* Event: The connection to another node has closed. `err` is absent if it closed gracefully. */
    gv_log(GV_LOG_INFO, "session.closed", GV_STR("peer", link->hello.node),
           GV_FLAG("outgoing", link->outgoing),
           why == GV_OK ? end : GV_STR("err", gv_err_name(why)),
           GV_STR("meaning", gv_err_text(why)));
}

static void on_closed(void *owner, enum gv_err why)
{
    struct gv_link *link = owner;
    struct gv_links *links = link->links;
    enum gv_link_state was = gv_link_detach(link);
    if (!links->closing) {
        if (was == GV_LINK_OPEN) {
            log_closed(link, why);
        }
        note_closed(link, was, why);
        report_end(link, was, true);
    }
    gv_list_remove(&link->in_all);
    links->count -= 1;
    gv_session_free(link->session);
    gv_buf_deinit(&link->out);
    gv_mem_free(GV_MEM_GOSSIP, link);
    gv_links_release(links);
}

/* Log lines about one peer are limited by its name or host, without the port, which changes. */
static bool may_log(const struct gv_link *link, const char *event)
{
    struct gv_mesh *mesh = link->links->mesh;
    char text[GV_ADDR_TEXT_BYTES];
    struct gv_addr host = link->addr;
    host.port = 0;
    const char *who = link->hello.node[0] != '\0' ? link->hello.node : gv_addr_format(&host, text);
    if (link->state == GV_LINK_OPEN) {
        return gv_log_limit_allow(&mesh->log_limit, event, who, now_ms());
    }
    return gv_log_limit_allow_unauthenticated(&mesh->log_limit, event, who, now_ms());
}

static void log_refusal(const char *peer, const struct gv_addr *addr,
                        const struct gv_handshake_check *check)
{
    char where[GV_ADDR_TEXT_BYTES];
    /* Event: Two nodes cannot form a cluster, and `what` names the difference. `key`: copy the key
     * ring of a running node. `fingerprint`: the keys are the same but their files are not; copy
     * the whole key ring of a node that took part in the rotation. `version`: upgrade the peer to
     * 0.7.0 first. `protocol`: their versions have no mesh protocol in common. `clock`: synchronize
     * the clocks. */
    gv_log(GV_LOG_ERROR, "mesh.refused", GV_STR("peer", peer),
           GV_STR("addr", gv_addr_format(addr, where)), GV_STR("what", check->what),
           GV_STR("ours", check->ours), GV_STR("theirs", check->theirs),
           GV_STR("advice", gv_handshake_check_advice(check)));
}

static void describe_refusal(const struct gv_handshake_check *check, char *text, size_t room)
{
    (void)snprintf(text, room, "its %s is %.64s, not %.64s", check->what, check->theirs,
                   check->ours);
}

void gv_links_note_too_old(struct gv_links *links, const struct gv_member *member)
{
    struct gv_handshake_check check;
    gv_handshake_check_too_old(member->version, &check);
    gv_handshake_check_count(&links->mesh->counters, check.refusal);
    if (gv_log_limit_allow_unauthenticated(&links->mesh->log_limit, check.what, member->name,
                                           now_ms())) {
        log_refusal(member->name, &member->gossip_addr, &check);
    }
    struct gv_link_failure failure = {.addr = member->gossip_addr,
                                      .advice = gv_handshake_check_advice(&check),
                                      .at_ms = now_ms()};
    memcpy(failure.peer, member->name, sizeof failure.peer);
    describe_refusal(&check, failure.text, sizeof failure.text);
    gv_link_failures_add(&links->failures, &failure);
}

static void refuse(struct gv_link *link, const struct gv_handshake_check *check)
{
    char addr[GV_ADDR_TEXT_BYTES];
    gv_handshake_check_count(&link->links->mesh->counters, check->refusal);
    if (may_log(link, check->what)) {
        log_refusal(peer_name(link, addr), &link->addr, check);
    }
    char text[GV_SESSION_TEXT_MAX];
    (void)snprintf(text, sizeof text, "%s: ours is %.80s, yours is %.80s", check->what, check->ours,
                   check->theirs);
    if (gv_session_refuse(link->session, check->refusal, text, &link->out) != GV_OK) {
        gv_buf_clear(&link->out);
    }
    describe_refusal(check, text, sizeof text);
    gv_link_note_failure(link, text, gv_handshake_check_advice(check));
    /* All else needs a restart of one of the two, whereas a clock can be set at any moment. */
    if (link->outgoing && check->refusal != GV_REFUSAL_CLOCK) {
        gv_backoff_add(&link->links->backoff, &link->addr, now_ms());
    }
    gv_link_end(link);
}

static void note_stranger(struct gv_link *link)
{
    char addr[GV_ADDR_TEXT_BYTES];
    gv_handshake_check_count(&link->links->mesh->counters, GV_REFUSAL_STRANGER);
    gv_link_note_failure(link, "it is a node of another cluster", NULL);
    if (may_log(link, "mesh.stranger")) {
        /* Event: A node of another cluster has answered at an address that a member of this one
         * had, or has looked for such a member here. The clusters stay apart. If the two nodes
         * belong together, give them a seed in common. */
        gv_log(
            GV_LOG_WARN, "mesh.stranger", GV_STR("peer", link->hello.node),
            GV_STR("addr", gv_addr_format(&link->addr, addr)), GV_FLAG("outgoing", link->outgoing),
            GV_STR("advice", "none if it is of another cluster; else give both the same --seeds"));
    }
}

/* Let the engine see who has answered its call. false: the link has ended. */
static bool screen(struct gv_link *link)
{
    struct gv_mesh *mesh = link->links->mesh;
    link->hello.dialed = link->addr;
    enum gv_screening screening = gv_gossip_screen(mesh->gossip, &link->hello, gv_mesh_now());
    if (screening == GV_SCREENING_ADMIT) {
        return true;
    }
    if (screening == GV_SCREENING_STRANGER) {
        note_stranger(link);
        if (gv_session_refuse(link->session, GV_REFUSAL_STRANGER,
                              "stranger: my seeds do not lead to you", &link->out) == GV_OK) {
            gv_link_flush(link);
        }
    }
    (void)gv_link_detach(link);
    gv_stream_finish(link->stream, GV_LINK_LINGER_MS);
    gv_mesh_settle(mesh);
    return false;
}

void gv_link_count_broken(const struct gv_link *link, const char *why, struct gv_slice reason)
{
    struct gv_mesh *mesh = link->links->mesh;
    char addr[GV_ADDR_TEXT_BYTES];
    const char *peer = peer_name(link, addr);
    bool was_open = link->state == GV_LINK_OPEN;
    if (was_open) {
        mesh->counters.frames_broken += 1;
    } else {
        mesh->counters.refused_handshake += 1;
    }
    if (may_log(link, why)) {
        /* Event: A connection to another node, or its handshake, has failed. `said` is the reason
         * that the other node gave. */
        gv_log(GV_LOG_WARN, "session.broken", GV_STR("peer", peer), GV_STR("why", why),
               GV_BYTES("said", reason), GV_FLAG("was_open", was_open));
    }
}

/* End a session in which the peer broke the protocol, or refused this node. */
static void abort_session(struct gv_link *link, const char *why, struct gv_slice reason)
{
    gv_link_count_broken(link, why, reason);
    gv_link_note_failure(link, why, NULL);
    if (link->outgoing && link->state != GV_LINK_OPEN) {
        gv_backoff_add(&link->links->backoff, &link->addr, now_ms());
    }
    gv_link_end(link);
}

/* ---- events of the session ---------------------------------------------------------------------
 */

/* The rings have a key in common, but the peer lacks the active key of this node, or the reverse:
 * one of them missed a step of a rotation. */
static void warn_of_keys(const struct gv_link *link)
{
    const struct gv_session_peer *peer = gv_session_peer(link->session);
    struct gv_key_id own = gv_session_own_key(link->session);
    char ours[GV_KEY_ID_TEXT_BYTES];
    char theirs[GV_KEY_ID_TEXT_BYTES];
    bool is_shared =
        gv_key_id_is_none(own) ||
        (peer->has_our_key && gv_keyring_has(gv_keys_live(link->links->mesh), peer->key));
    if (!is_shared && may_log(link, "key.unshared")) {
        /* Event: This node or its peer has missed the last steps of a key rotation. Repeat `vinectl
         * keys install`, `keys use` and `keys retire`. */
        gv_log(GV_LOG_WARN, "key.unshared", GV_STR("peer", link->hello.node),
               GV_STR("ours", gv_key_id_format(own, ours)),
               GV_STR("theirs", gv_key_id_format(peer->key, theirs)),
               GV_STR("advice", "end the rotation: vinectl keys list shows who lacks which step; "
                                "repeat keys install, keys use and keys retire"));
    }
}

static void become_open(struct gv_link *link)
{
    struct gv_links *links = link->links;
    struct gv_mesh *mesh = links->mesh;
    if (!link->outgoing) {
        links->handshake_count -= 1;
    }
    link->id = ++links->last_id;
    link->state = GV_LINK_OPEN;
    if (gv_map_put(&links->by_id, id_slice(&link->id), link) != GV_OK) {
        link->state = GV_LINK_ENDED;
        gv_stream_close(link->stream);
        report_end(link, GV_LINK_HANDSHAKE, false);
        return;
    }
    gv_backoff_remove(&links->backoff, &link->addr);
    gv_link_failures_clear(&links->failures, link->hello.node,
                           link->outgoing ? &link->addr : &link->hello.gossip_addr);
    mesh->counters.sessions_opened += 1;
    gv_datagrams_allow(mesh->datagrams, link->hello.node, link->hello.boot_id);
    char addr[GV_ADDR_TEXT_BYTES];
    /* Event: A connection to another node is open, and the handshake has succeeded. */
    gv_log(GV_LOG_INFO, "session.opened", GV_STR("peer", link->hello.node),
           GV_STR("addr", gv_addr_format(&link->addr, addr)), GV_FLAG("outgoing", link->outgoing));
    warn_of_keys(link);
    gv_gossip_opened(mesh->gossip, link->id, link->outgoing, &link->hello, gv_mesh_now());
    mesh->dirty = true;
    gv_mesh_settle(mesh);
}

static void handle_event(struct gv_link *link, const struct gv_session_event *event)
{
    struct gv_mesh *mesh = link->links->mesh;
    switch (event->type) {
    case GV_SESSION_NONE:
        break;
    case GV_SESSION_OPENED: {
        struct gv_handshake_check check = {.refusal = GV_REFUSAL_NONE};
        gv_handshake_check_make(link, event, &check);
        if (check.refusal != GV_REFUSAL_NONE) {
            refuse(link, &check);
        } else if (link->outgoing && !screen(link)) {
            break;
        } else if (gv_session_accept(link->session, &link->out) != GV_OK) {
            abort_session(link, "unacceptable", gv_slice_of(NULL, 0));
        } else {
            gv_link_flush(link);
        }
        break;
    }
    case GV_SESSION_ESTABLISHED:
        if (memcmp(gv_session_peer(link->session)->identity, link->hello.identity,
                   GV_IDENTITY_BYTES) != 0) {
            abort_session(link, "hello of another node", gv_slice_of(NULL, 0));
        } else {
            become_open(link);
        }
        break;
    case GV_SESSION_MESSAGE: {
        enum gv_err err = gv_gossip_message(mesh->gossip, link->id, event->bytes, gv_mesh_now());
        gv_mesh_settle(mesh);
        if (err != GV_OK && link->state == GV_LINK_OPEN) {
            abort_session(link, "nonsense", gv_slice_of(NULL, 0));
        }
        break;
    }
    case GV_SESSION_REFUSED:
        if (event->code == GV_REFUSAL_STRANGER && !link->outgoing) {
            note_stranger(link);
            gv_link_end(link);
        } else {
            abort_session(link, "refused by the peer", event->bytes);
        }
        break;
    }
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct gv_link *link = owner;
    while (bytes.len > 0 && link->state != GV_LINK_ENDED && !link->links->closing) {
        size_t part = bytes.len < GV_SESSION_FEED_MAX ? bytes.len : GV_SESSION_FEED_MAX;
        enum gv_err err = gv_session_feed(link->session, gv_slice_of(bytes.data, part));
        bytes = gv_slice_of(bytes.data + part, bytes.len - part);
        struct gv_session_event event = {.type = GV_SESSION_NONE};
        do {
            if (err == GV_OK) {
                err = gv_session_next(link->session, &event);
            }
            if (err != GV_OK) {
                abort_session(link, gv_err_text(err), gv_slice_of(NULL, 0));
                return;
            }
            handle_event(link, &event);
        } while (event.type != GV_SESSION_NONE && link->state != GV_LINK_ENDED &&
                 !link->links->closing);
    }
}

static void on_end(void *owner)
{
    struct gv_link *link = owner;
    gv_stream_close(link->stream);
}

static void on_drain(void *owner)
{
    struct gv_link *link = owner;
    if (link->state == GV_LINK_OPEN && !link->links->closing) {
        gv_mesh_settle(link->links->mesh);
    }
}

enum gv_err gv_link_begin(struct gv_link *link)
{
    struct gv_mesh *mesh = link->links->mesh;
    struct gv_gossip_hello mine;
    uint8_t hello[GV_SESSION_HELLO_MAX];
    size_t len = 0;
    gv_gossip_hello(mesh->gossip, &mine);
    enum gv_err err = gv_gossip_hello_encode(&mine, hello, sizeof hello, &len);
    if (err == GV_OK) {
        struct gv_session_options options = {.role = link->outgoing ? GV_SESSION_INITIATOR
                                                                    : GV_SESSION_ACCEPTOR,
                                             .ring = gv_keys_live(mesh),
                                             .identity = mesh->identity,
                                             .hello = gv_slice_of(hello, len),
                                             .max_message_bytes = GV_GOSSIP_FRAME_MAX};
        err = gv_session_new(options, &link->out, &link->session);
    }
    if (err == GV_OK) {
        link->state = GV_LINK_HANDSHAKE;
        if (!link->outgoing) {
            link->links->handshake_count += 1;
        }
        gv_link_flush(link);
    }
    return err;
}

static void on_open(void *owner)
{
    struct gv_link *link = owner;
    if (link->links->closing) {
        return;
    }
    if (gv_link_begin(link) != GV_OK) {
        enum gv_link_state was = gv_link_detach(link);
        gv_stream_close(link->stream);
        report_end(link, was, false);
    }
}

const struct gv_stream_events gv_link_events = {.on_open = on_open,
                                                .on_data = on_data,
                                                .on_end = on_end,
                                                .on_drain = on_drain,
                                                .on_closed = on_closed};
const struct gv_stream_limits gv_link_limits = {.high_mark_bytes = LINK_HIGH_BYTES,
                                                .low_mark_bytes = LINK_LOW_BYTES};
