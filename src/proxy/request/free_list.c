/* free_list.c - see free_list.h. */
#include "proxy/request/free_list.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

#define HEADS_BYTES_MAX (8u * 1024) /* of the head buffers; a request with larger ones is freed */

#ifdef __SANITIZE_ADDRESS__
static const bool keeps_requests = false; /* so that the sanitizer finds a use after the end */
#else
static const bool keeps_requests = true;
#endif

enum gv_err gv_free_list_reserve_legs(struct gv_request *request, uint32_t count)
{
    GV_ASSERT(count <= GV_RETRY_LEGS_MAX && request->retry.attempt == 0);
    if (count <= request->leg_room) {
        return GV_OK;
    }
    struct gv_leg *legs = gv_mem_resize(GV_MEM_REQUEST, request->legs, count * sizeof *legs);
    if (legs == NULL) {
        return GV_ENOMEM;
    }
    for (uint32_t i = request->leg_room; i < count; i++) {
        legs[i] = (struct gv_leg){.endpoint = NULL};
        gv_buf_init(&legs[i].head, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
        gv_buf_init(&legs[i].added, GV_MEM_BUFFER, SIZE_MAX / 2);
    }
    request->legs = legs;
    request->leg_room = count;
    return GV_OK;
}

static struct gv_request *new_request(void)
{
    struct gv_request *request = gv_mem_new(GV_MEM_REQUEST, sizeof *request);
    if (request != NULL && gv_free_list_reserve_legs(request, 1) != GV_OK) {
        gv_mem_free(GV_MEM_REQUEST, request);
        return NULL;
    }
    return request;
}

struct gv_request *gv_free_list_take(struct gv_proxy *proxy)
{
    if (proxy->free_count == 0) {
        return new_request();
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
    gv_mem_free(GV_MEM_REQUEST, request->excluded);
    gv_mem_free(GV_MEM_REQUEST, request->detail);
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

void gv_free_list_reap(struct gv_proxy *proxy)
{
    struct gv_list *first;
    while ((first = gv_list_first(&proxy->ended)) != NULL) {
        gv_list_remove(first);
        keep_or_free(proxy, GV_CONTAINER(first, struct gv_request, link));
    }
}

void gv_free_list_deinit(struct gv_proxy *proxy)
{
    while (proxy->free_count > 0) {
        discard(proxy->free_requests[--proxy->free_count]);
    }
}
