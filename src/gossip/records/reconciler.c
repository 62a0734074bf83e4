/*
 * reconciler.c - see reconciler.h.
 *
 * A pass looks at this node's entries (rules 1 and 2) and then at all records (rules 3 and 4). It
 * runs after a change, and regularly while something waits for its time.
 */
#include "gossip/gossip_internal.h"

#define URL_BYTES      (GV_GOSSIP_URL_MAX + 1)
#define WAITING_MS     250  /* between passes while something waits */
#define REFUTE_LATE_MS 1000 /* a node that does not list the worker may have an outdated list */
#define OVERDUE_MS     5000 /* for the list of a member that has joined */

/* Versions up to this are before March 1970, so any record with a real time is newer. */
#define PROVISIONAL_VERSION_MAX UINT32_MAX

/* What this node has seen of one record. */
struct watch {
    char lister[GV_NODE_NAME_MAX]; /* a node that listed it when it was last listed; "": none */
    uint64_t lister_boot_id;
    uint64_t unlisted_since_ms;  /* 0: it is listed */
    uint64_t deleted_version_ms; /* of the newest deletion that was not admitted; 0: none */
    uint64_t deleted_at_ms;      /* when that came */
};

/* What is true of the live members during one pass. */
struct pass {
    struct gv_gossip *gossip;
    const struct gv_reconciler_actions *actions;
    uint64_t now_ms;
    uint32_t silent_sources;
    bool lacks_a_list;
    bool has_overdue_list; /* a list has been missing for long */
};

static bool is_live(const struct gv_peer *peer)
{
    return peer != NULL && peer->member.status <= GV_MEMBER_SUSPECT;
}

static bool has_list(const struct gv_peer *peer)
{
    return peer->list.version != 0;
}

/* The list of a member that is not live is empty. */
static bool lists(const struct gv_peer *peer, struct gv_worker_list_key key)
{
    return peer != NULL && gv_worker_list_find(&peer->list, key) != 0;
}

static const struct gv_peer *origin_of(const struct gv_gossip *gossip,
                                       const struct gv_shared_record *record)
{
    char name[GV_NODE_NAME_MAX];
    (void)gv_slice_copy_text(record->origin, name, sizeof name);
    return gv_members_find(gossip, name);
}

/* This node if it lists the worker, or else any other that does; `likely` is tried first. */
static const struct gv_peer *find_lister(const struct gv_gossip *gossip,
                                         struct gv_worker_list_key key, const char *likely)
{
    const struct gv_peer *peer =
        lists(gossip->self, key) ? gossip->self : gv_members_find(gossip, likely);
    for (uint32_t i = 0; !lists(peer, key); i++) {
        if (i == gv_members_count(gossip)) {
            return NULL;
        }
        peer = gv_members_at(gossip, i);
    }
    return peer;
}

bool gv_gossip_may_list(const struct gv_gossip *gossip, const char *node, struct gv_slice url)
{
    const struct gv_peer *peer = gv_members_find(gossip, node);
    return is_live(peer) && (!has_list(peer) || lists(peer, gv_worker_list_key(url)));
}

/* ---- the records of an engine ---- */

const struct gv_shared_record *gv_gossip_next_rank(const struct gv_gossip *gossip,
                                                   struct gv_slice engine, struct gv_slice after)
{
    char prefix[URL_BYTES + 1];
    (void)gv_slice_copy_text(engine, prefix, URL_BYTES);
    memcpy(prefix + strlen(prefix), "@", 2);
    const struct gv_shared_record *rank =
        gv_gossip_next_worker(gossip, after.len > engine.len ? after : gv_slice_text(prefix));
    return rank != NULL && gv_slice_starts_with(rank->key, prefix) ? rank : NULL;
}

static const struct gv_shared_record *find_rank(const struct gv_gossip *gossip,
                                                struct gv_slice engine)
{
    const struct gv_shared_record *rank = gv_gossip_next_rank(gossip, engine, engine);
    while (rank != NULL && rank->deleted) {
        rank = gv_gossip_next_rank(gossip, engine, rank->key);
    }
    return rank;
}

const struct gv_shared_record *gv_gossip_find_engine(const struct gv_gossip *gossip,
                                                     struct gv_slice url)
{
    const struct gv_shared_record *record = gv_gossip_find_worker(gossip, url);
    return record != NULL && !record->deleted ? record : find_rank(gossip, url);
}

/* ---- this node's entries: rules 1 and 2 ---- */

/* How long a missing worker stays away, because an operator has deleted it or its ranks. */
static uint64_t absence_ms(const struct pass *pass, struct gv_slice url)
{
    const struct gv_shared_record *record = gv_gossip_find_worker(pass->gossip, url);
    uint64_t deleted_at_ms = record != NULL && record->worker->by_operator ? record->version_ms : 0;
    for (record = gv_gossip_next_rank(pass->gossip, url, url); record != NULL;
         record = gv_gossip_next_rank(pass->gossip, url, record->key)) {
        if (record->worker->by_operator && record->version_ms > deleted_at_ms) {
            deleted_at_ms = record->version_ms;
        }
    }
    uint64_t wall_ms = pass->gossip->now.wall_ms, settle_ms = pass->actions->settle_ms;
    uint64_t age_ms = wall_ms > deleted_at_ms ? wall_ms - deleted_at_ms : 0;
    return age_ms < settle_ms ? settle_ms - age_ms : 0;
}

static bool outvotes(const struct gv_gossip *gossip, const struct gv_shared_record *record)
{
    struct gv_worker_list_key key = gv_worker_list_key(record->key);
    uint32_t own = gv_worker_list_find(&gossip->self->list, key);
    if (own == 0 || own == record->worker->listed_as) {
        return false;
    }
    uint32_t own_votes = 0, record_votes = 0;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        uint32_t description = gv_worker_list_find(&peer->list, key);
        uint32_t votes = peer->list.silent_sources == 0 ? 2 : 1;
        if (description == own) {
            own_votes += votes;
        } else if (description != 0 ? description == record->worker->listed_as
                                    : is_live(peer) && !has_list(peer)) {
            record_votes += votes;
        }
    }
    return own_votes > record_votes;
}

static void reconcile_entry(const struct pass *pass, struct gv_slice url,
                            struct gv_own_entry *entry)
{
    struct gv_gossip *gossip = pass->gossip;
    const struct gv_shared_record *record = gv_gossip_find_engine(gossip, url);
    if (record == NULL && entry->had_record) {
        entry->write_at_ms = pass->now_ms + absence_ms(pass, url);
    }
    if (record == NULL
            ? pass->now_ms >= entry->write_at_ms
            : gossip->synced && !record->worker->by_operator && outvotes(gossip, record)) {
        char text[URL_BYTES];
        (void)gv_slice_copy_text(url, text, sizeof text);
        entry->write_at_ms = pass->now_ms + pass->actions->settle_ms; /* if the write fails */
        pass->actions->write(pass->actions->owner, text);
        record = gv_gossip_find_engine(gossip, url);
    }
    entry->had_record = record != NULL;
    if (record == NULL) {
        gossip->reconciler.due_at_ms = pass->now_ms + WAITING_MS;
    }
}

/* ---- all records: rules 3 and 4 ---- */

static bool needs_a_list(const struct gv_shared_record *record)
{
    return record != NULL && !record->deleted && !record->worker->by_operator;
}

/* NULL: out of memory. */
static struct watch *watch_of(struct gv_gossip *gossip, struct gv_slice url)
{
    struct watch *watch = gv_map_find(&gossip->reconciler.watches, url);
    if (watch == NULL) {
        watch = gv_mem_new(GV_MEM_GOSSIP, sizeof *watch);
        if (watch != NULL && gv_map_put(&gossip->reconciler.watches, url, watch) != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, watch);
            return NULL;
        }
    }
    return watch;
}

/* true: the record needs another look later. */
static bool keep_listed(const struct pass *pass, const struct gv_shared_record *record,
                        struct watch *watch, const struct gv_peer *lister)
{
    struct gv_gossip *gossip = pass->gossip;
    memcpy(watch->lister, lister->member.name, sizeof watch->lister);
    watch->lister_boot_id = lister->member.boot_id;
    watch->unlisted_since_ms = 0;
    if (watch->deleted_version_ms < record->version_ms) {
        if (record->version_ms <= PROVISIONAL_VERSION_MAX &&
            origin_of(gossip, record) == gossip->self) {
            gv_shared_store_rewrite(gossip, record, 0);
        }
        return false;
    }
    /* Any node refutes, since a deletion that is not admitted is not passed on either. */
    if (lister == gossip->self || pass->now_ms >= watch->deleted_at_ms + REFUTE_LATE_MS) {
        gv_shared_store_rewrite(gossip, record, watch->deleted_version_ms);
    }
    return true;
}

/* Has the node that listed the worker taken it off its list, or come back without it? */
static bool was_withdrawn(const struct gv_gossip *gossip, const struct watch *watch)
{
    const struct gv_peer *peer = gv_members_find(gossip, watch->lister);
    return peer != NULL && has_list(peer) &&
           (peer->member.boot_id == watch->lister_boot_id || peer->list.silent_sources == 0);
}

static uint64_t score_of(const struct gv_peer *peer, struct gv_worker_list_key key)
{
    const uint64_t secret[2] = {peer->hash, key.engine};
    return gv_siphash(secret, gv_slice_text(""));
}

/* One deletion is enough. Rendezvous hashing chooses the node that writes it; the others follow at
 * different times, in case that node sees things differently. */
static uint64_t backup_delay_ms(const struct gv_gossip *gossip, struct gv_worker_list_key key)
{
    const uint64_t half_ms = GV_RECONCILE_BACKUP_MS / 2;
    uint64_t own = score_of(gossip->self, key);
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (has_list(peer) && score_of(peer, key) > own) {
            return half_ms + own % (half_ms - WAITING_MS - GV_RECONCILE_EVERY_MS);
        }
    }
    return 0;
}

static void remove_unlisted(const struct pass *pass, const struct gv_shared_record *record,
                            struct watch *watch, const char *url)
{
    struct gv_gossip *gossip = pass->gossip;
    if (pass->has_overdue_list) {
        watch->lister[0] = '\0'; /* it becomes an orphan when no list is missing any more */
        watch->unlisted_since_ms = 0;
    } else if (watch->unlisted_since_ms == 0) {
        watch->unlisted_since_ms = pass->now_ms;
    }
    if (pass->lacks_a_list) {
        return;
    }
    bool is_orphan = !was_withdrawn(gossip, watch);
    bool is_own = !is_orphan && gv_members_find(gossip, watch->lister) == gossip->self;
    uint64_t due_at_ms = watch->unlisted_since_ms + (is_orphan ? pass->actions->settle_ms : 0);
    if (pass->now_ms >= due_at_ms &&
        (is_own ||
         pass->now_ms >= due_at_ms + backup_delay_ms(gossip, gv_worker_list_key(record->key)))) {
        pass->actions->remove(pass->actions->owner, url, is_orphan, pass->silent_sources);
    }
}

/* The table changes meanwhile, so the walk goes by URL. */
static void reconcile_records(const struct pass *pass)
{
    struct gv_gossip *gossip = pass->gossip;
    char url[URL_BYTES] = "";
    const struct gv_shared_record *record;
    while ((record = gv_gossip_next_worker(gossip, gv_slice_text(url))) != NULL) {
        (void)gv_slice_copy_text(record->key, url, sizeof url);
        if (!needs_a_list(record)) {
            continue;
        }
        struct watch *watch = watch_of(gossip, record->key);
        const struct gv_peer *lister =
            watch != NULL ? find_lister(gossip, gv_worker_list_key(record->key), watch->lister)
                          : NULL;
        bool waits = true;
        if (lister != NULL) {
            waits = keep_listed(pass, record, watch, lister);
        } else if (watch != NULL) {
            remove_unlisted(pass, record, watch, url);
        }
        if (waits) {
            gossip->reconciler.due_at_ms = pass->now_ms + WAITING_MS;
        }
    }
    gv_map_shrink(&gossip->reconciler.watches);
}

/* Would this deletion remove a worker that is only there because nodes list it? */
static bool deletes_listed(const struct gv_gossip *gossip, struct gv_slice url, uint64_t version_ms)
{
    const struct gv_shared_record *known = gv_gossip_find_worker(gossip, url);
    return needs_a_list(known) && version_ms >= known->version_ms &&
           find_rank(gossip, url) == NULL; /* an engine is replaced by its ranks */
}

bool gv_reconciler_admits(struct gv_gossip *gossip, const struct gv_shared_record *record)
{
    if (record->kind != GV_KIND_WORKER || !record->deleted ||
        !deletes_listed(gossip, record->key, record->version_ms)) {
        return true;
    }
    bool is_listed = find_lister(gossip, gv_worker_list_key(record->key), "") != NULL;
    struct watch *watch =
        is_listed && !record->worker->by_operator ? watch_of(gossip, record->key) : NULL;
    if (watch != NULL && record->version_ms > watch->deleted_version_ms) {
        watch->deleted_version_ms = record->version_ms;
        watch->deleted_at_ms = gossip->now.now_ms;
        gv_reconciler_wake(gossip);
    }
    return watch == NULL;
}

void gv_reconciler_note_record(struct gv_gossip *gossip, const struct gv_shared_record *record)
{
    if (record->kind != GV_KIND_WORKER) {
        return;
    }
    if (!needs_a_list(record)) {
        gv_mem_free(GV_MEM_GOSSIP, gv_map_take(&gossip->reconciler.watches, record->key));
    }
    gv_reconciler_wake(gossip);
}

uint64_t gv_reconciler_first_version(const struct gv_gossip *gossip,
                                     const struct gv_shared_record *record)
{
    bool is_provisional = record->kind == GV_KIND_WORKER && record->worker != NULL &&
                          record->worker->listed_as != 0 && !gossip->synced;
    /* So equal versions have equal contents. */
    return is_provisional ? record->worker->listed_as : record->version_ms;
}

void gv_reconciler_note_list(struct gv_gossip *gossip, struct gv_peer *peer,
                             const struct gv_node_record *record)
{
    uint64_t version = record->worker_list->version;
    if (version != 0 && version <= peer->list.version) {
        return;
    }
    /* Without memory the list is unknown, and so removes no worker. */
    gv_worker_list_deinit(&peer->list);
    gossip->counters.records_refused +=
        version != 0 && gv_worker_list_decode(record->worker_list, &peer->list) != GV_OK;
    gv_reconciler_wake(gossip);
    if (gossip->store.node_changed != NULL) {
        gossip->store.node_changed(gossip->store.owner, peer->member.name, record);
    }
}

/* ---- passes ---- */

static void survey_members(struct pass *pass)
{
    for (uint32_t i = 0; i < gv_members_count(pass->gossip); i++) {
        const struct gv_peer *peer = gv_members_at(pass->gossip, i);
        pass->silent_sources |= peer->list.silent_sources;
        if (is_live(peer) && !has_list(peer)) {
            pass->lacks_a_list = true;
            pass->has_overdue_list |= pass->now_ms >= peer->status_at_ms + OVERDUE_MS;
        }
    }
}

void gv_gossip_reconcile(struct gv_gossip *gossip, const struct gv_reconciler_actions *actions,
                         struct gv_now now)
{
    struct gv_reconciler *reconciler = &gossip->reconciler;
    if (gossip->leaving || gossip->stopped) {
        return;
    }
    gv_wire_begin(gossip, now);
    gv_own_list_flush(gossip);
    if (!has_list(gossip->self) || now.now_ms < reconciler->due_at_ms) {
        return;
    }
    struct pass pass = {.gossip = gossip, .actions = actions, .now_ms = now.now_ms};
    survey_members(&pass);
    bool waits = !gossip->synced || pass.lacks_a_list;
    reconciler->due_at_ms = waits ? now.now_ms + WAITING_MS : GV_NEVER_MS;
    struct gv_slice url;
    void *entry;
    for (size_t at = 0; gv_map_next(&gossip->own_list.entries, &at, &url, &entry);) {
        reconcile_entry(&pass, url, entry);
    }
    if (gossip->synced) {
        reconcile_records(&pass);
    }
}

void gv_reconciler_wake(struct gv_gossip *gossip)
{
    gossip->reconciler.due_at_ms = 0;
}

void gv_reconciler_init(struct gv_gossip *gossip)
{
    const uint64_t secret[2] = {gossip->options.seed, gossip->options.boot_id};
    gv_map_init(&gossip->reconciler.watches, GV_MEM_GOSSIP,
                gv_kind_of(GV_KIND_WORKER, true)->count_max, secret);
}

void gv_reconciler_deinit(struct gv_gossip *gossip)
{
    gv_map_deinit_with_values(&gossip->reconciler.watches, GV_MEM_GOSSIP);
}
