/*
 * workers.c - see workers.h.
 *
 * A node that learns something new from a record passes it on, so a record also reaches nodes that
 * its writer cannot reach. Whatever is lost is found by the records' part of the digest.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

#define LIST_MAX 256 /* records in one message */

/* Versions up to this are before March 1970, so any record with a real time is newer. */
#define PROVISIONAL_VERSION_MAX UINT32_MAX

void gv_workers_init(struct gv_gossip *gossip)
{
    gv_worker_table_init(&gossip->workers);
}

void gv_workers_deinit(struct gv_gossip *gossip)
{
    gv_worker_table_deinit(&gossip->workers);
}

void gv_workers_expire(struct gv_gossip *gossip)
{
    gv_worker_table_expire(&gossip->workers, gv_records_expiry_ms(gossip));
}

uint64_t gv_workers_digest(const struct gv_gossip *gossip)
{
    return gv_worker_table_digest(&gossip->workers, gv_records_expiry_ms(gossip));
}

/* To one session, or, if `to` is NULL, along the tree but not to `except`. */
static void send_list(struct gv_gossip *gossip, const struct gv_worker_table *table,
                      struct gv_peer_session *to, Mesh__Worker **list, size_t count,
                      const struct gv_peer_session *except)
{
    if (count == 0) {
        return;
    }
    Mesh__Workers workers = MESH__WORKERS__INIT;
    if (table == &gossip->rules) {
        workers.rules = list;
        workers.n_rules = count;
    } else {
        workers.workers = list;
        workers.n_workers = count;
    }
    Mesh__Message message = GV_MESSAGE(WORKERS, workers, &workers);
    if (to != NULL) {
        gv_wire_send(gossip, to, &message);
    } else {
        gv_spanning_tree_broadcast(gossip, &message, except);
    }
}

void gv_workers_send_table(struct gv_gossip *gossip, const struct gv_worker_table *table,
                           struct gv_peer_session *session)
{
    Mesh__Worker *list[LIST_MAX];
    size_t count = 0, bytes = 0;
    gv_arena_reset(&gossip->scratch);
    for (uint32_t i = 0; i < table->count; i++) {
        Mesh__Worker *message = gv_codec_worker_out(&gossip->scratch, gv_worker_table_at(table, i));
        if (message == NULL) {
            return; /* out of memory: digests will differ, and it is tried again */
        }
        list[count++] = message;
        bytes += mesh__worker__get_packed_size(message) + 4;
        if (count == LIST_MAX || bytes >= GV_WORKERS_BYTES) {
            send_list(gossip, table, session, list, count, NULL);
            gv_arena_reset(&gossip->scratch);
            count = 0;
            bytes = 0;
        }
    }
    send_list(gossip, table, session, list, count, NULL);
}

void gv_workers_send_all(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    gv_workers_send_table(gossip, &gossip->workers, session);
}

void gv_workers_pass_on(struct gv_gossip *gossip, const struct gv_worker_table *table,
                        const struct gv_gossip_worker *record, const struct gv_peer_session *except)
{
    gv_arena_reset(&gossip->scratch);
    Mesh__Worker *message = gv_codec_worker_out(&gossip->scratch, record);
    if (message != NULL) {
        send_list(gossip, table, NULL, &message, 1, except);
    }
}

/* The record of `url` has changed: tell the store, and pass it on. */
static void publish(struct gv_gossip *gossip, struct gv_slice url,
                    const struct gv_peer_session *except)
{
    const struct gv_gossip_worker *record = gv_worker_table_find(&gossip->workers, url);
    GV_ASSERT(record != NULL);
    gv_reconciler_note_record(gossip, record);
    if (gossip->store.worker_changed != NULL) {
        gossip->store.worker_changed(gossip->store.owner, record);
    }
    gv_workers_pass_on(gossip, &gossip->workers, record, except);
}

/* `from` is NULL for a record that no peer has sent. */
static enum gv_err merge(struct gv_gossip *gossip, const struct gv_gossip_worker *record,
                         const struct gv_peer_session *from)
{
    bool is_expired = record->deleted && record->version_ms < gv_records_expiry_ms(gossip);
    enum gv_err err = is_expired ? GV_ESTALE : gv_worker_table_put(&gossip->workers, record);
    if (err == GV_OK) {
        publish(gossip, record->url, from);
        gv_workers_expire(gossip);
    }
    return err;
}

void gv_workers_on_workers(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__Workers *workers)
{
    gv_rules_on_rules(gossip, session, workers);
    for (size_t i = 0; i < workers->n_workers; i++) {
        struct gv_gossip_worker record;
        gv_codec_worker_in(workers->workers[i], &record);
        if (record.version_ms > gossip->now.wall_ms + GV_INCARNATION_AHEAD_MAX_MS) {
            gossip->counters.refused_stamps += 1;
            continue;
        }
        if (record.deleted && !gv_reconciler_admits_deletion(gossip, &record)) {
            continue;
        }
        enum gv_err err = merge(gossip, &record, session);
        if (err != GV_OK && err != GV_ESTALE) {
            gossip->counters.records_refused += 1;
        }
    }
}

/* Make this node the writer of `record`, with a version above `above_ms` and the known one. */
static enum gv_err put(struct gv_gossip *gossip, struct gv_gossip_worker *record, uint64_t above_ms)
{
    const struct gv_gossip_worker *known = gv_worker_table_find(&gossip->workers, record->url);
    above_ms = known != NULL && known->version_ms > above_ms ? known->version_ms : above_ms;
    record->version_ms = gossip->now.wall_ms > above_ms ? gossip->now.wall_ms : above_ms + 1;
    if (known == NULL && record->listed_as != 0 && !gossip->synced) {
        record->version_ms = record->listed_as; /* so equal versions have equal contents */
    }
    record->origin = gv_slice_text(gossip->self->member.name);
    return merge(gossip, record, NULL);
}

enum gv_err gv_gossip_put_worker(struct gv_gossip *gossip, const struct gv_gossip_worker *worker,
                                 struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_gossip_worker record = *worker;
    return put(gossip, &record, 0);
}

bool gv_workers_is_provisional(const struct gv_gossip_worker *record)
{
    return record->version_ms <= PROVISIONAL_VERSION_MAX;
}

void gv_workers_rewrite(struct gv_gossip *gossip, const struct gv_gossip_worker *record,
                        uint64_t above_ms)
{
    char url[GV_GOSSIP_URL_MAX + 1]; /* the old record is freed before the URL is last used */
    struct gv_gossip_worker copy = *record;
    (void)gv_slice_copy_text(record->url, url, sizeof url);
    copy.url = gv_slice_text(url);
    gossip->counters.records_refused += put(gossip, &copy, above_ms) != GV_OK;
}

enum gv_err gv_gossip_restore_worker(struct gv_gossip *gossip,
                                     const struct gv_gossip_worker *worker, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_gossip_worker record = *worker;
    record.version_ms = record.version_ms < now.wall_ms ? record.version_ms : now.wall_ms;
    return merge(gossip, &record, NULL);
}

const struct gv_gossip_worker *gv_gossip_find_worker(const struct gv_gossip *gossip,
                                                     struct gv_slice url)
{
    return gv_worker_table_find(&gossip->workers, url);
}

const struct gv_gossip_worker *gv_gossip_next_worker(const struct gv_gossip *gossip,
                                                     struct gv_slice url)
{
    return gv_worker_table_next(&gossip->workers, url);
}

void gv_gossip_compact_workers(struct gv_gossip *gossip)
{
    gv_worker_table_compact(&gossip->workers);
}

void gv_workers_redate(struct gv_gossip *gossip, uint64_t back_ms)
{
    for (uint32_t i = 0; i < gossip->workers.count; i++) {
        const struct gv_gossip_worker *record = gv_worker_table_at(&gossip->workers, i);
        uint64_t version_ms = gv_clock_check_redate(gossip, record->version_ms, back_ms);
        if (version_ms != record->version_ms) {
            gv_worker_table_redate(&gossip->workers, i, version_ms);
            publish(gossip, record->url, NULL);
        }
    }
}
