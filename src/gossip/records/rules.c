/*
 * rules.c - see grapevine/gossip/rules.h.
 */
#include "gossip/gossip_internal.h"

static enum gv_err merge(struct gv_gossip *gossip, const struct gv_gossip_worker *rule,
                         const struct gv_peer_session *from)
{
    enum gv_err err = gv_worker_table_put(&gossip->rules, rule);
    if (err == GV_OK) {
        gv_workers_pass_on(gossip, &gossip->rules, gv_worker_table_find(&gossip->rules, rule->url),
                           from);
        gv_worker_table_expire(&gossip->rules, 0);
    }
    return err;
}

void gv_rules_on_rules(struct gv_gossip *gossip, struct gv_peer_session *session,
                       const Mesh__Workers *message)
{
    for (size_t i = 0; i < message->n_rules; i++) {
        struct gv_gossip_worker rule;
        gv_codec_worker_in(message->rules[i], &rule);
        if (rule.version_ms > gossip->now.wall_ms + GV_INCARNATION_AHEAD_MAX_MS) {
            gossip->counters.refused_stamps += 1;
            continue;
        }
        enum gv_err err = merge(gossip, &rule, session);
        gossip->counters.records_refused += err != GV_OK && err != GV_ESTALE;
    }
}

void gv_rules_redate(struct gv_gossip *gossip, uint64_t back_ms)
{
    for (uint32_t i = 0; i < gossip->rules.count; i++) {
        const struct gv_gossip_worker *rule = gv_worker_table_at(&gossip->rules, i);
        uint64_t version_ms = gv_clock_check_redate(gossip, rule->version_ms, back_ms);
        if (version_ms != rule->version_ms) {
            gv_worker_table_redate(&gossip->rules, i, version_ms);
            gv_workers_pass_on(gossip, &gossip->rules, rule, NULL);
        }
    }
}

enum gv_err gv_gossip_put_rule(struct gv_gossip *gossip, const struct gv_gossip_worker *rule,
                               struct gv_now now)
{
    gv_wire_begin(gossip, now);
    struct gv_gossip_worker record = *rule;
    if (rule->version_ms == 0) {
        const struct gv_gossip_worker *known = gv_worker_table_find(&gossip->rules, rule->url);
        bool is_behind = known != NULL && known->version_ms >= now.wall_ms;
        record.version_ms = is_behind ? known->version_ms + 1 : now.wall_ms;
        record.origin = gv_slice_text(gossip->self->member.name);
    } else if (rule->version_ms > now.wall_ms) {
        record.version_ms = now.wall_ms;
    }
    return merge(gossip, &record, NULL);
}

const struct gv_gossip_worker *gv_gossip_find_rule(const struct gv_gossip *gossip,
                                                   struct gv_slice name)
{
    return gv_worker_table_find(&gossip->rules, name);
}

const struct gv_gossip_worker *gv_gossip_next_rule(const struct gv_gossip *gossip,
                                                   struct gv_slice name)
{
    return gv_worker_table_next(&gossip->rules, name);
}

uint64_t gv_gossip_rules_digest(const struct gv_gossip *gossip)
{
    return gv_worker_table_digest(&gossip->rules, 0) | 1;
}
