/* pulling.c - see pulling.h. */
#include "proxy/send/pulling.h"

#include "grapevine/api/pull.h"
#include "grapevine/base/metric.h"
#include "grapevine/routing/workers/loopback.h"
#include "proxy/pd/handover.h"
#include "proxy/place/leg_ranks.h"

GV_METRIC(pulls_family, COUNTER, "gv_kv_pulls_total",
          "Attempts that named a peer to pull a prefix from, or could have.", .labels = {"kind"},
          .shown = GV_SHOWN_ONCE_USED,
          .remark =
              "`kind` is `prefix`, `introduction` (it only connects two engines) or `skipped` "
              "(pulls have been slow or have failed).");

static const char *const kind_names[GV_PULL_KIND_COUNT] = {[GV_PULL_PREFIX] = "prefix",
                                                           [GV_PULL_INTRODUCTION] = "introduction",
                                                           [GV_PULL_SKIPPED] = "skipped"};

void gv_pulling_choose(struct gv_request *request, struct gv_decision *decision)
{
    const struct gv_proxy *proxy = request->proxy;
    struct gv_leg *leg = &request->legs[0];
    struct gv_kv_pull pull = {.kind = GV_PULL_NONE};
    leg->pull = pull;
    if (gv_store_of(proxy->placement.load, gv_leg_target(leg)).kind != GV_STORE_PEERS) {
        return;
    }
    if (gv_api_get(request->client->api)->takes_kv_source &&
        (request->plan.leg_count == 1 || gv_handover_is_sequential(request))) {
        const struct gv_placement_query query = {.plan = &request->plan,
                                                 .now_ms = gv_request_now_ms(request)};
        pull = gv_pulls_choose(&proxy->placement, proxy->view, &query, decision);
    }
    if (pull.kind == GV_PULL_NONE || !gv_kv_pull_is_allowed(gv_buf_slice(&request->body))) {
        decision->transfer.bytes = 0;
        return;
    }
    leg->pull = pull;
    gv_metric_add(GV_CELL(pulls_family, kind_names[pull.kind]), 1);
}

enum gv_err gv_pulling_write(struct gv_request *request, struct gv_buf *object)
{
    struct gv_kv_pull pull = request->legs[0].pull;
    const struct gv_worker *peer = gv_kv_pull_has_source(pull)
                                       ? gv_registry_find_index(request->proxy->view, pull.source)
                                       : NULL;
    char host[GV_WORKER_URL_MAX];
    if (peer == NULL) {
        return GV_OK;
    }
    gv_worker_host_for(peer, request->legs[0].endpoint->url, host);
    struct gv_kv_pull_source source = {
        .host = host,
        .port = gv_engine_cache_told(gv_load_cache(request->proxy->shared->load, pull.source))
                    .peer_port};
    gv_random_bytes(&source.id, sizeof source.id);
    return source.port > 0 ? gv_kv_pull_add(object, source) : GV_OK;
}
