/*
 * rank_probe.c - asks whether a data-parallel rank serves. See health_check.h.
 *
 * No report shows that an engine has lost or retired a rank, and such a rank looks idle, so it
 * would attract most requests. A request that may have failed for its rank therefore asks for a
 * probe (routing/health/outlier.h), and so does another node that sees the rank differently. The
 * probe is a request for one token at that rank, and serves all that have asked so far. If the
 * engine refuses it for the rank, the rank is lost, and is probed again until it is back. Any other
 * outcome, also a timeout, means that the engine has accepted the rank.
 */
#include "engines/health_check.h"

#include "grapevine/api/verdict.h"
#include "grapevine/base/log.h"

/* An engine refuses a rank before it schedules anything, so its load hardly delays that. */
#define TIMEOUT_MS 2000u
#define PAUSE_MS   5000u /* between two probes of a lost rank */

static bool is_refusal(const struct gv_http_call_response *response)
{
    uint16_t error_status = response->status >= 400 ? response->status : 0;
    return response->cause == GV_CAUSE_NONE &&
           gv_verdict_of_error(error_status, response->body).kind == GV_VERDICT_NO_RANK;
}

static bool send_probe(struct gv_rank_probe *own, struct gv_health_check *check, uint32_t rank,
                       gv_http_call_fn on_done)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    own->check = check;
    own->rank = rank;
    return worker != nullptr && check->endpoint != nullptr &&
           gv_canary_start(
               check, worker,
               &(struct gv_canary_call){.sample = gv_engine_find(worker->runtime)->rank_probe,
                                        .rank = (int32_t)rank,
                                        .timeout_ms = TIMEOUT_MS,
                                        .on_done = on_done,
                                        .owner = own},
               &own->call);
}

/* ---- a rank that the node knows ---- */

static void set_lost(const struct gv_rank_probe *own, bool is_lost)
{
    struct gv_health_check *check = own->check;
    const struct gv_probe *probe = check->probe;
    struct gv_outlier outlier = gv_outlier_get(probe->shared->load, own->index);
    if (outlier.is_lost == is_lost) {
        return;
    }
    outlier.is_lost = is_lost;
    outlier.is_ejected = is_lost || outlier.is_frozen;
    gv_outlier_set(probe->shared->load, own->index, outlier);
    if (is_lost) {
        gv_rank_routing_forget(check, own->index);
    } else if (own->index == check->index) {
        gv_load_suspect(probe->shared->load, check->index); /* a health check makes it ready */
    }
    bool is_fault =
        is_lost && gv_rank_numbers_have(gv_ranks_leader(check)->ranks.offered, own->rank);
    /* Event: An engine refuses requests for one of its data-parallel ranks, because it has lost or
     * retired it, or (`on` is false) that has ended. It is a warning if the engine should have the
     * rank. */
    gv_log(is_fault ? GV_LOG_WARN : GV_LOG_INFO, "worker.rank_lost", GV_STR("worker", check->url),
           GV_UINT("rank", own->rank), GV_FLAG("on", is_lost));
    check->ranks.is_news = true;
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_rank_probe *own = owner;
    struct gv_health_check *check = own->check;
    bool is_lost = is_refusal(response);
    own->due_at_ms = gv_health_check_now_ms(check) + PAUSE_MS;
    if (is_lost) {
        gv_rank_routing_read_refusal(check, response->body);
    }
    set_lost(own, is_lost);
    gv_outlier_finish_probe(check->probe->shared->load, own->index, own->ticket);
}

void gv_rank_probe_tick(struct gv_rank_probe *own, struct gv_health_check *check,
                        const struct gv_worker *target)
{
    struct gv_load_table *load = check->probe->shared->load;
    uint32_t ticket = gv_outlier_last_probe_ticket(load, target->index);
    bool is_due = !gv_outlier_is_probed(load, target->index, ticket) ||
                  (gv_outlier_get(load, target->index).is_lost &&
                   gv_health_check_now_ms(check) >= own->due_at_ms);
    if (!is_due || own->call != nullptr) {
        return;
    }
    own->index = target->index;
    own->ticket = ticket;
    int32_t rank = gv_worker_url_rank(target->url);
    if (rank < 0 || gv_engine_find(target->runtime)->rank_probe == nullptr ||
        !send_probe(own, check, (uint32_t)rank, on_answer)) {
        gv_outlier_finish_probe(load, own->index, ticket);
    }
}

/* ---- a rank that only the reports have ---- */

static void on_beyond_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = ((struct gv_rank_probe *)owner)->check;
    if (is_refusal(response)) {
        gv_rank_routing_read_refusal(check, response->body);
    } else if (response->status / 100 == 2) {
        gv_rank_routing_drop_statement(check);
    }
}

void gv_rank_probe_beyond(struct gv_health_check *check)
{
    const struct gv_engine_info *info = &check->info;
    struct gv_rank_numbers stated = info->stated_ranks;
    bool is_due = check->ranks.is_beyond_due;
    check->ranks.is_beyond_due = false;
    if (is_due && gv_ranks_leader(check) == check && stated.count > 0 &&
        stated.count < info->dp_size && check->ranks.beyond.call == nullptr &&
        gv_engine_find(info->runtime)->rank_probe != nullptr) {
        /* After a failure, the next health check tries again. */
        (void)send_probe(&check->ranks.beyond, check, stated.first + stated.count,
                         on_beyond_answer);
    }
}
