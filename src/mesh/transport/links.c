/*
 * links.c - the TCP half of the mesh: all sessions, and the effects of the engine on them.
 *
 * Messages of the engine are collected per link and handed to the kernel once per gv_mesh_settle().
 * A connect that fails at once is reported to the engine later, because the engine must not be
 * called while it hands out effects.
 */
#include "mesh/transport/links.h"

#include <string.h>

/* Limit of clusters: Connections to the mesh port that have not authenticated yet. Beyond: The
 * oldest one is closed. */
#define LINK_HANDSHAKES_MAX 256
#define LINK_FLUSH_BYTES    ((size_t)256 * 1024)

static uint64_t now_ms(void)
{
    return gv_mesh_now().now_ms;
}

static struct gv_slice id_slice(const uint64_t *id)
{
    return gv_slice_of(id, sizeof *id);
}

void gv_links_release(struct gv_links *links)
{
    if (!links->closing || links->count > 0) {
        return;
    }
    gv_map_deinit(&links->by_id);
    gv_buf_deinit(&links->failed);
    gv_mem_free(GV_MEM_GOSSIP, links);
}

static struct gv_link *make_link(struct gv_links *links, const struct gv_addr *addr, bool outgoing)
{
    struct gv_link *link =
        links->count >= GV_LINKS_MAX ? NULL : gv_mem_new(GV_MEM_GOSSIP, sizeof *link);
    if (link == NULL) {
        return NULL;
    }
    link->links = links;
    link->addr = *addr;
    link->outgoing = outgoing;
    link->since_ms = now_ms();
    gv_buf_init(&link->out, GV_MEM_GOSSIP, GV_LINK_OUT_BYTES);
    gv_list_init(&link->in_all);
    gv_list_add(&links->all, &link->in_all);
    links->count += 1;
    return link;
}

/* Close the oldest unfinished handshake. A real node needs milliseconds for one, so it succeeds
 * even while an attacker holds many connections open. */
static void drop_oldest_handshake(struct gv_links *links)
{
    GV_LIST_EACH(&links->all, at, following)
    {
        struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        if (link->state == GV_LINK_HANDSHAKE && !link->outgoing) {
            gv_link_count_broken(link, "too many unfinished handshakes", gv_slice_text(""));
            (void)gv_link_detach(link);
            gv_stream_close(link->stream);
            return;
        }
    }
}

static void on_accept(void *owner, struct gv_stream *stream)
{
    struct gv_links *links = owner;
    struct gv_addr peer = gv_stream_peer(stream);
    bool is_open = !links->closing && !links->mesh->announcement.announced.leaving;
    if (is_open && links->handshake_count >= LINK_HANDSHAKES_MAX) {
        drop_oldest_handshake(links);
    }
    struct gv_link *link = is_open ? make_link(links, &peer, false) : NULL;
    if (link == NULL) {
        gv_stream_close(stream);
        return;
    }
    link->stream = stream;
    gv_stream_adopt(stream, &gv_link_events, link, gv_link_limits);
    if (gv_link_begin(link) != GV_OK) {
        (void)gv_link_detach(link);
        gv_stream_close(stream);
    }
}

/* ---- effects -----------------------------------------------------------------------------------
 */

static void report_later(struct gv_links *links, const struct gv_addr *addr)
{
    /* Without memory the engine learns of the failure by its own timeout. */
    if (gv_buf_append(&links->failed, gv_slice_of(addr, sizeof *addr)) != GV_OK) {
        /* Event: For lack of memory, a failed connection to another node is noticed only by its
         * timeout. */
        gv_log(GV_LOG_WARN, "session.forgotten", GV_ERR(GV_ENOMEM));
    }
}

static void dial(struct gv_links *links, const struct gv_addr *addr)
{
    if (gv_backoff_has(&links->backoff, addr, now_ms())) {
        report_later(links, addr);
        return;
    }
    struct gv_link *link = make_link(links, addr, true);
    if (link == NULL) {
        report_later(links, addr);
        return;
    }
    enum gv_err err = gv_stream_connect(links->mesh->loop, addr, &gv_link_events, link,
                                        gv_link_limits, &link->stream);
    if (err != GV_OK) {
        gv_link_note_failure(link, err == GV_EIO ? "no route to host" : gv_err_text(err), NULL);
        gv_list_remove(&link->in_all);
        links->count -= 1;
        gv_mem_free(GV_MEM_GOSSIP, link);
        report_later(links, addr);
    }
}

static void send(struct gv_link *link, struct gv_slice bytes)
{
    enum gv_err err = gv_session_send(link->session, bytes, &link->out);
    if (err != GV_OK) {
        /* The peer relies on getting every message in order, so only a new session can go on. */
        /* Event: A message to another node could not be sent, so the connection is closed and
         * opened anew. */
        gv_log(GV_LOG_WARN, "session.unsent", GV_STR("peer", link->hello.node), GV_ERR(err),
               GV_UINT("bytes", bytes.len));
        gv_stream_close(link->stream);
        return;
    }
    if (link->out.len >= LINK_FLUSH_BYTES) {
        gv_link_flush(link);
    }
}

void gv_links_carry(struct gv_links *links, const struct gv_effect *effect)
{
    if (effect->kind == GV_EFFECT_CONNECT) {
        dial(links, &effect->addr);
        return;
    }
    struct gv_link *link = gv_map_find(&links->by_id, id_slice(&effect->session));
    if (link == NULL) {
        return;
    }
    if (effect->kind == GV_EFFECT_SEND) {
        send(link, effect->bytes);
        return;
    }
    GV_ASSERT(effect->kind == GV_EFFECT_CLOSE);
    /* Event: This node has closed its connection to another node on purpose. */
    gv_log(GV_LOG_INFO, "session.ended", GV_STR("peer", link->hello.node),
           GV_STR("why", effect->reason));
    gv_link_flush(link);
    (void)gv_link_detach(link);
    gv_stream_finish(link->stream, GV_LINK_LINGER_MS);
}

bool gv_links_report(struct gv_links *links)
{
    struct gv_gossip *gossip = links->mesh->gossip;
    bool has_reported = false;
    GV_LIST_EACH(&links->all, at, following)
    {
        struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        gv_link_flush(link);
        if (link->state != GV_LINK_OPEN) {
            continue;
        }
        size_t queued = gv_stream_queued_bytes(link->stream);
        if (queued != link->reported_queue_bytes) {
            link->reported_queue_bytes = queued;
            gv_gossip_queued(gossip, link->id, queued);
            has_reported = true;
        }
    }
    struct gv_slice failed = gv_buf_slice(&links->failed);
    if (failed.len >= sizeof(struct gv_addr)) {
        struct gv_addr addr;
        memcpy(&addr, failed.data, sizeof addr);
        gv_buf_consume(&links->failed, sizeof addr);
        gv_gossip_closed(gossip, 0, &addr, false, gv_mesh_now());
        return true; /* the caller carries out the effects before the next one */
    }
    return has_reported;
}

/* The first session whose key is no longer in the ring, or NULL. */
static struct gv_link *find_stale(struct gv_links *links)
{
    const struct gv_keyring *ring = gv_keys_live(links->mesh);
    GV_LIST_EACH(&links->all, at, following)
    {
        struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        if (link->state == GV_LINK_OPEN && !gv_keyring_has(ring, gv_session_key(link->session))) {
            return link;
        }
    }
    return NULL;
}

/*
 * Usually the active key (zeros). When this node was down during a rotation, most of its peers may
 * lack that key and would drop every datagram. Then take a key that they have. It takes a majority,
 * so that no single member can decide which key this node uses.
 */
struct gv_key_id gv_links_packet_key(const struct gv_links *links)
{
    struct gv_key_id common = {{0}};
    struct gv_key_id active = gv_keyring_active(gv_keys_live(links->mesh));
    size_t open = 0;
    size_t lacking = 0;
    GV_LIST_EACH(&links->all, at, following)
    {
        const struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        if (link->state != GV_LINK_OPEN) {
            continue;
        }
        open += 1;
        if (!gv_session_peer(link->session)->has_our_key &&
            gv_key_id_equal(gv_session_own_key(link->session), active)) {
            lacking += 1;
            common = gv_session_key(link->session);
        }
    }
    return lacking * 2 > open ? common : (struct gv_key_id){{0}};
}

void gv_links_rekey(struct gv_links *links)
{
    struct gv_link *link;
    while ((link = find_stale(links)) != NULL) { /* ending one may change the list */
        /* Event: A connection to another node is closed because its key was retired. A new one is
         * opened. */
        gv_log(GV_LOG_INFO, "session.key_retired", GV_STR("peer", link->hello.node));
        gv_link_end(link);
    }
}

void gv_links_expire(struct gv_links *links)
{
    uint64_t now = now_ms();
    GV_LIST_EACH(&links->all, at, following)
    {
        struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        bool is_in_time = link->state == GV_LINK_OPEN || link->state == GV_LINK_ENDED ||
                          now - link->since_ms < GV_LINK_HANDSHAKE_MS;
        if (!is_in_time && link->state == GV_LINK_HANDSHAKE) {
            gv_link_count_broken(link, "handshake timed out", gv_slice_text(""));
        }
        if (!is_in_time) {
            gv_stream_close(link->stream); /* on_closed tells the engine */
        }
    }
}

/* ---- queries -----------------------------------------------------------------------------------
 */

struct gv_addr gv_links_addr(const struct gv_links *links)
{
    return gv_listener_addr(links->listener);
}

size_t gv_links_queued(const struct gv_links *links)
{
    size_t sum = 0;
    GV_LIST_EACH(&links->all, at, following)
    {
        const struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        if (link->state == GV_LINK_OPEN) {
            sum += link->out.len + gv_stream_queued_bytes(link->stream);
        }
    }
    return sum;
}

uint32_t gv_links_describe(const struct gv_links *links, struct gv_mesh_session *sessions,
                           uint32_t room)
{
    uint32_t count = 0;
    uint64_t now = now_ms();
    GV_LIST_EACH(&links->all, at, following)
    {
        const struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        if (link->state != GV_LINK_OPEN) {
            continue;
        }
        if (count < room) {
            struct gv_mesh_session *session = &sessions[count];
            *session = (struct gv_mesh_session){
                .addr = link->addr,
                .outgoing = link->outgoing,
                .encrypted = gv_keys_live(links->mesh) != NULL,
                .queued_bytes = link->out.len + gv_stream_queued_bytes(link->stream),
                .age_ms = now - link->since_ms};
            gv_slice_copy_text(gv_slice_text(link->hello.node), session->peer,
                               sizeof session->peer);
        }
        count += 1;
    }
    return count;
}

uint32_t gv_links_failures(const struct gv_links *links, struct gv_link_failure *failures,
                           uint32_t room)
{
    return gv_link_failures_list(&links->failures, now_ms(), failures, room);
}

/* ---- set-up ------------------------------------------------------------------------------------
 */

enum gv_err gv_links_open(struct gv_mesh *mesh, struct gv_addr addr, struct gv_links **links)
{
    struct gv_links *made = gv_mem_new(GV_MEM_GOSSIP, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->mesh = mesh;
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&made->by_id, GV_MEM_GOSSIP, GV_LINKS_MAX, secret);
    gv_buf_init(&made->failed, GV_MEM_GOSSIP, 4096 * sizeof(struct gv_addr));
    gv_list_init(&made->all);
    struct gv_listener_options options = {.addr = addr, .share_port = false};
    enum gv_err err = gv_listener_open(mesh->loop, options, on_accept, made, &made->listener);
    if (err != GV_OK) {
        made->closing = true;
        gv_links_release(made);
        return err;
    }
    *links = made;
    return GV_OK;
}

void gv_links_close(struct gv_links *links)
{
    if (links == NULL) {
        return;
    }
    gv_listener_close(links->listener);
    links->listener = NULL;
    links->closing = true;
    GV_LIST_EACH(&links->all, at, following)
    {
        struct gv_link *link = GV_CONTAINER(at, struct gv_link, in_all);
        gv_session_free(link->session); /* it borrows from the cluster, which goes first */
        link->session = NULL;
        gv_stream_close(link->stream);
    }
    gv_links_release(links);
}
