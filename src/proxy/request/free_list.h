/*
 * free_list.h - the memory of ended requests, kept by each loop for the next ones.
 *
 * A request needs three kilobytes and a head buffer. Allocating them for each request took a
 * tenth of the instructions of a small one. Who may call: request.c, planning.c and proxy.c.
 */
#ifndef GV_PROXY_FREE_LIST_H
#define GV_PROXY_FREE_LIST_H

#include "proxy/request/request_internal.h"

/** A zeroed request with at least one leg, whose head buffer is empty; NULL: no memory. */
struct gv_request *gv_free_list_take(struct gv_proxy *proxy);

/** Make room for `count` legs. They may move, so only before any attempt. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_free_list_reserve_legs(struct gv_request *request, uint32_t count);

/** Keep or free the memory of the requests in proxy->ended. At the end of the loop's turn. */
void gv_free_list_reap(struct gv_proxy *proxy);

/** Free the memory that is kept. */
void gv_free_list_deinit(struct gv_proxy *proxy);

#endif
