/* mooncake.c - see mooncake.h. */
#include "proxy/pd/mooncake.h"

#include "grapevine/api/pair.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/loopback.h"
#include "grapevine/upstream/http_call.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/request/request_internal.h"
#include <stdio.h>

#define TIMEOUT_MS   5000u
#define ANSWER_BYTES (256u * 1024) /* some 200 bytes for each rank */
#define PARAMS_BYTES 4096u

struct gv_mooncake {
    struct gv_http_client *client; /* owned */
    struct gv_list queries;        /* owned */
};

struct gv_mooncake_query {
    struct gv_list link;
    struct gv_request *request;        /* borrowed; NULL once it has ended */
    struct gv_mooncake_query **holder; /* borrowed: the request's pointer to this query */
    const char *transfer_id;           /* borrowed from the request */
    gv_mooncake_fn on_done;
    int32_t rank;                            /* of the prefill worker; -1: it has none */
    char address[GV_MOONCAKE_ADDRESS_BYTES]; /* of the bootstrap service, as a URL */
};

bool gv_mooncake_is_used(const char *protocol)
{
    return protocol != NULL && strcmp(protocol, "vllm-mooncake") == 0;
}

enum gv_err gv_mooncake_open(struct gv_proxy *proxy, struct gv_mooncake **out)
{
    struct gv_mooncake *mooncake = gv_mem_new(GV_MEM_NET, sizeof *mooncake);
    if (mooncake == NULL) {
        return GV_ENOMEM;
    }
    gv_list_init(&mooncake->queries);
    enum gv_err err =
        gv_http_client_open(proxy->loop, proxy->shared->config, NULL, &mooncake->client);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, mooncake);
        return err;
    }
    *out = mooncake;
    return GV_OK;
}

static void free_query(struct gv_mooncake_query *query)
{
    gv_list_remove(&query->link);
    gv_mem_free(GV_MEM_NET, query);
}

void gv_mooncake_close(struct gv_mooncake *mooncake)
{
    if (mooncake == NULL) {
        return;
    }
    gv_http_client_close(mooncake->client); /* no callback comes any more */
    GV_LIST_EACH(&mooncake->queries, at, following)
    {
        free_query(GV_CONTAINER(at, struct gv_mooncake_query, link));
    }
    gv_mem_free(GV_MEM_NET, mooncake);
}

/* ---- which engine is it? ---- */

/* Addresses are for the log, not for clients. */
static void report_failure(const struct gv_mooncake_query *query, const char *why, uint16_t status)
{
    struct gv_request *request = query->request;
    struct gv_endpoint *endpoint = request->legs[GV_LEG_PREFILL].endpoint;
    snprintf(endpoint->trouble, sizeof endpoint->trouble,
             "the Mooncake bootstrap service of worker %.40s does not name its engine",
             endpoint->id);
    /* Event: The Mooncake bootstrap service of a prefill worker does not report the id of its
     * engine. */
    gv_log(GV_LOG_WARN, "pair.no_engine", GV_STR("address", query->address), GV_STR("why", why),
           GV_UINT("status", status),
           GV_STR("advice", "is it the port that --prefill gives for this worker?"),
           GV_STR("request_id", request->client->request_id));
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_mooncake_query *query = owner;
    struct gv_request *request = query->request;
    struct gv_buf answer;
    gv_buf_init(&answer, GV_MEM_REQUEST, PARAMS_BYTES);
    if (request == NULL) {
        free_query(query);
        return;
    }
    *query->holder = NULL;
    enum gv_err err = response->status == 200
                          ? gv_pair_mooncake_answer(query->transfer_id, query->address,
                                                    response->body, query->rank, &answer)
                          : GV_EINVAL;
    if (err == GV_ENOTFOUND) { /* an engine without metrics has not said that it has ranks */
        err = gv_buf_append_text(&answer, "{\"kv_transfer_params\":null}");
    }
    if (err != GV_OK) {
        gv_buf_clear(&answer);
        report_failure(query, gv_cause_name(response->cause), response->status);
    }
    query->on_done(request, gv_buf_slice(&answer));
    gv_buf_deinit(&answer);
    free_query(query);
}

/* This node and the decode engine may reach the bootstrap service at different hosts. */
static void find_addresses(struct gv_request *request, char own[GV_MOONCAKE_ADDRESS_BYTES],
                           char of_decode[GV_MOONCAKE_ADDRESS_BYTES])
{
    const struct gv_leg *leg = &request->legs[GV_LEG_PREFILL];
    const struct gv_worker *worker =
        gv_registry_find(gv_proxy_view(request->proxy), gv_slice_text(leg->endpoint->url));
    const struct gv_endpoint *decode = request->legs[GV_LEG_DECODE].endpoint;
    int32_t port = worker != NULL ? worker->bootstrap_port : -1;
    char host[GV_WORKER_URL_MAX];
    gv_slice_copy_text(gv_slice_text(leg->endpoint->uri.host), host, sizeof host);
    gv_pair_mooncake_address(host, port, own);
    if (worker != NULL) {
        gv_worker_host_for(worker, decode != NULL ? decode->url : "", host);
    }
    gv_pair_mooncake_address(host, port, of_decode);
}

/* The service counts the ranks of its host from 0, whatever the frontend does. -1: none was named.
 */
static int32_t find_local_rank(const struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_cache_told cache =
        gv_engine_cache_told(gv_load_cache(request->proxy->shared->load, gv_leg_target(leg)));
    /* A rank that has had no health check yet is taken by its number. */
    return gv_leg_rank(leg) < 0 || cache.rank_count == 0 ? gv_leg_rank(leg) : cache.local_rank;
}

bool gv_mooncake_ask(struct gv_request *request, const char *transfer_id,
                     struct gv_mooncake_query **holder, gv_mooncake_fn on_done)
{
    struct gv_mooncake *mooncake = request->proxy->mooncake;
    const struct gv_leg *leg = &request->legs[GV_LEG_PREFILL];
    struct gv_mooncake_query *query = gv_mem_new(GV_MEM_NET, sizeof *query);
    enum gv_err err = query == NULL ? GV_ENOMEM : GV_OK;
    if (err == GV_OK) {
        gv_list_init(&query->link);
        query->request = request;
        query->transfer_id = transfer_id;
        query->on_done = on_done;
        query->rank = find_local_rank(request, leg);
        struct gv_worker service = {.index = leg->worker, .engine = leg->worker};
        find_addresses(request, service.url, query->address);
        err = gv_http_client_call(mooncake->client, &(struct gv_http_call_request){
                                                        .worker = &service,
                                                        .method = "GET",
                                                        .path = GV_MOONCAKE_QUERY_PATH,
                                                        .body_max_bytes = ANSWER_BYTES,
                                                        .timeout_ms = TIMEOUT_MS,
                                                        .on_done = on_answer,
                                                        .owner = query,
                                                    });
    }
    if (err != GV_OK && query != NULL) {
        report_failure(query, gv_err_name(err), 0);
    }
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, query);
        return false;
    }
    query->holder = holder;
    *holder = query;
    gv_list_add(&mooncake->queries, &query->link);
    return true;
}

void gv_mooncake_forget(struct gv_mooncake_query **query)
{
    if (*query != NULL) {
        (*query)->request = NULL;
        *query = NULL;
    }
}
