/* wait_census.c - see wait_census.h. */
#include "grapevine/proxy/telemetry/wait_census.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "proxy/client/client_address.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/request/request_internal.h"

#include <string.h>

#define ROOM (2 * GV_WAIT_ROWS_MAX + GV_WAIT_PLACE_COUNT)

struct census {
    uint64_t second;
    uint32_t row_count;
    struct gv_wait_row rows[ROOM];
};

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct census censuses[2]; /* of even and odd seconds */

/* NULL: it needs a new row, and there are `room` already. */
static struct gv_wait_row *find_or_add(struct census *census, const struct gv_wait_group *group,
                                       uint32_t room)
{
    struct gv_wait_row *row = census->rows;
    for (; row < census->rows + census->row_count; row++) {
        if (row->group.place == group->place && strcmp(row->group.sender, group->sender) == 0 &&
            strcmp(row->group.model, group->model) == 0) {
            return row;
        }
    }
    if (census->row_count >= room) {
        return NULL;
    }
    census->row_count += 1;
    *row = (struct gv_wait_row){.group = *group};
    return row;
}

static struct gv_wait_row *get_row(struct census *census, struct gv_wait_group *group)
{
    struct gv_wait_row *row = find_or_add(census, group, GV_WAIT_ROWS_MAX);
    group->sender[0] = '\0';
    row = row != NULL ? row : find_or_add(census, group, 2 * GV_WAIT_ROWS_MAX);
    group->model[0] = '\0';
    row = row != NULL ? row : find_or_add(census, group, ROOM);
    GV_ASSERT(row != NULL);
    return row;
}

void gv_wait_census_add(struct gv_wait_group group, uint64_t waited_ms, uint64_t now_ms)
{
    uint64_t second = now_ms / 1000;
    struct census *census = &censuses[second % 2];
    size_t bucket = GV_FINE_BOUND_COUNT;
    while (bucket > 0 && (double)waited_ms <= 1000 * gv_fine_bounds[bucket - 1]) {
        bucket -= 1;
    }
    gv_mutex_lock(&lock);
    if (census->second < second) {
        census->second = second;
        census->row_count = 0;
    }
    if (census->second == second) { /* else the caller's loop has stalled for seconds */
        struct gv_wait_row *row = get_row(census, &group);
        row->count += 1;
        row->buckets[bucket] += 1;
        row->longest_ms = waited_ms > row->longest_ms ? waited_ms : row->longest_ms;
    }
    gv_mutex_unlock(&lock);
}

static enum gv_wait_place place_of(const struct gv_request *request)
{
    if (!gv_gate_is_open(request)) {
        return GV_WAIT_AT_LIMIT;
    }
    if (request->legs[0].endpoint == NULL || gv_queueing_is_waiting(&request->queueing)) {
        return GV_WAIT_AT_NODE;
    }
    return request->plan.stream ? GV_WAIT_AT_ENGINE : GV_WAIT_FOR_WHOLE;
}

void gv_wait_census_tick(struct gv_request *request, uint64_t now_ms)
{
    const struct gv_client *client = request->client;
    uint64_t since_ms = client->started_us / 1000;
    if (request->relay.first_byte_us > 0 || !client->is_complete ||
        now_ms < since_ms + GV_WAIT_LEAST_MS || request->census_second == now_ms / 1000) {
        return;
    }
    request->census_second = now_ms / 1000;
    struct gv_wait_group group = {.place = place_of(request)};
    const char *mark = request->queueing.key != NULL ? strstr(request->queueing.key, "::") : NULL;
    (void)gv_slice_copy_text(gv_slice_text(mark != NULL ? mark + 2 : ""), group.model,
                             sizeof group.model);
    char tenant[GV_TENANT_NAME_MAX];
    struct gv_addr address = gv_client_address(client);
    (void)gv_slice_copy_text(gv_tenant_limits_tenant(request), tenant, sizeof tenant);
    gv_sender_name(tenant, gv_request_head_key_name(client), &address, group.sender);
    gv_wait_census_add(group, now_ms - since_ms, now_ms);
}

struct gv_wait_row *gv_wait_census_copy(uint64_t now_ms, uint32_t *count)
{
    uint64_t second = now_ms / 1000 - 1;
    const struct census *census = &censuses[second % 2];
    gv_mutex_lock(&lock);
    struct gv_wait_row *copy = census->second == second && census->row_count > 0
                                   ? gv_mem_new(GV_MEM_GENERAL, census->row_count * sizeof *copy)
                                   : NULL;
    *count = copy != NULL ? census->row_count : 0;
    if (copy != NULL) {
        memcpy(copy, census->rows, *count * sizeof *copy);
    }
    gv_mutex_unlock(&lock);
    return copy;
}
