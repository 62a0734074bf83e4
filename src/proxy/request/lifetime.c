/* lifetime.c - see lifetime.h. */
#include "proxy/request/lifetime.h"

#include "grapevine/base/mem.h"
#include "proxy/place/waiting.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/planning.h"
#include "proxy/read/stored_response.h"
#include "proxy/read/upload.h"
#include "proxy/request/attempt.h"

#define HEADS_BYTES_MAX (8u * 1024) /* of the head buffers; a request with larger ones is freed */

#ifdef __SANITIZE_ADDRESS__
static const bool keeps_requests = false; /* so that the sanitizer finds a use after the end */
#else
static const bool keeps_requests = true;
#endif

static struct gv_request *allocate(void)
{
    struct gv_request *request = gv_mem_new(GV_MEM_REQUEST, sizeof *request);
    if (request != NULL && gv_request_reserve_legs(request, 1) != GV_OK) {
        gv_mem_free(GV_MEM_REQUEST, request);
        return NULL;
    }
    return request;
}

/* A zeroed request with at least one leg, whose buffers are empty. */
static struct gv_request *take_memory(struct gv_proxy *proxy)
{
    if (proxy->free_count == 0) {
        return allocate();
    }
    struct gv_request *request = proxy->free_requests[--proxy->free_count];
    *request = (struct gv_request){.legs = request->legs, .leg_room = request->leg_room};
    for (uint32_t i = 0; i < request->leg_room; i++) {
        struct gv_buf head = request->legs[i].head;
        gv_buf_clear(&head);
        request->legs[i] = (struct gv_leg){.head = head, .added = request->legs[i].added};
    }
    return request;
}

struct gv_request *gv_request_new(struct gv_client *client, const struct gv_request_events *events)
{
    struct gv_proxy *proxy = client->proxy;
    const struct gv_config *config = proxy->shared->config;
    struct gv_request *request = take_memory(proxy);
    if (request == NULL) {
        return NULL;
    }
    gv_list_init(&request->link);
    request->client = client;
    request->proxy = proxy;
    request->route = gv_route_of(client->head.method, client->head.path);
    request->events = events;
    request->body = client->body; /* moved */
    gv_buf_init(&client->body, GV_MEM_BUFFER, request->body.max_bytes);
    gv_upload_begin(request);
    gv_aborting_init(request);
    gv_buffered_response_init(&request->failures.buffered);
    uint32_t attempts = config->disable_retries ? 1 : config->retry_max;
    struct gv_retry_limits limits = {
        .max_attempts = attempts < 1 ? 1 : attempts,
        .initial_backoff_ms = config->retry_initial_backoff_ms,
        .max_backoff_ms = config->retry_max_backoff_ms,
        .backoff_multiplier = config->retry_backoff_multiplier,
        .jitter_factor = config->retry_jitter_factor,
        .total_ms = config->request_timeout_ms,
    };
    gv_retry_init(&request->retry, limits, gv_loop_now_ms(proxy->loop), ++proxy->serial);
    client->request = request;
    return request;
}

void gv_request_end(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    gv_attempt_release(request);
    gv_stream_position_deinit(&request->relay.position);
    gv_continuation_drop(request, GV_CUT_NONE);
    gv_stored_response_cancel(request);
    gv_planning_drop(request);
    gv_body_free(request);
    if (request->usage_option.has_begun) {
        gv_buf_deinit(&request->usage_option.options);
    }
    gv_buffered_response_drop(&request->failures.buffered);
    gv_aborting_deinit(request);
    gv_wait_end(request);
    gv_timer_close(request->placing.timer);
    gv_gate_leave(request);
    gv_list_add(&proxy->ended, &request->link);
}

static void discard(struct gv_request *request)
{
    for (uint32_t i = 0; i < request->leg_room; i++) {
        gv_buf_deinit(&request->legs[i].head);
    }
    gv_mem_free(GV_MEM_REQUEST, request->legs);
    gv_mem_free(GV_MEM_REQUEST, request);
}

static void keep_or_free(struct gv_proxy *proxy, struct gv_request *request)
{
    gv_mem_free(GV_MEM_REQUEST, request->failures.excluded);
    gv_mem_free(GV_MEM_REQUEST, request->detail);
    gv_mem_free(GV_MEM_REQUEST, request->former_legs);
    gv_mem_free(GV_MEM_REQUEST, request->stored.background_id);
    size_t room = 0;
    for (uint32_t i = 0; i < request->leg_room; i++) {
        room += request->legs[i].head.room;
    }
    if (keeps_requests && proxy->free_count < GV_FREE_LIST_MAX && room <= HEADS_BYTES_MAX) {
        proxy->free_requests[proxy->free_count++] = request;
    } else {
        discard(request);
    }
}

void gv_requests_reap(struct gv_proxy *proxy)
{
    struct gv_list *first;
    while ((first = gv_list_first(&proxy->ended)) != NULL) {
        gv_list_remove(first);
        keep_or_free(proxy, GV_CONTAINER(first, struct gv_request, link));
    }
}

void gv_requests_free(struct gv_proxy *proxy)
{
    while (proxy->free_count > 0) {
        discard(proxy->free_requests[--proxy->free_count]);
    }
}
