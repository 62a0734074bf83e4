/* recent.c - see recent.h. */
#include "grapevine/proxy/recent.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "proxy/telemetry/access_log.h"

#include <stdatomic.h>
#include <string.h>

#define KEPT_MS 1000u /* a younger request is not overwritten */

struct ring {
    struct gv_recent_request *requests; /* borrowed from struct gv_recent */
    uint64_t added_count;
    _Atomic uint64_t full_until_ms; /* read without the lock */
};

struct gv_recent {
    struct gv_mutex lock;
    uint32_t room;
    struct ring good;
    struct ring failed;
    struct gv_recent_request requests[];
};

enum gv_err gv_recent_new(uint32_t room, struct gv_recent **out)
{
    struct gv_recent *recent =
        gv_mem_new(GV_MEM_GENERAL, sizeof *recent + 2 * (size_t)room * sizeof recent->requests[0]);
    if (recent == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&recent->lock);
    recent->room = room;
    recent->good.requests = recent->requests;
    recent->failed.requests = recent->requests + room;
    *out = recent;
    return GV_OK;
}

void gv_recent_free(struct gv_recent *recent)
{
    if (recent != NULL) {
        gv_mutex_deinit(&recent->lock);
        gv_mem_free(GV_MEM_GENERAL, recent);
    }
}

/* A client that disconnects is no failure. An answer that breaks off after its head is one. */
static bool has_failed(const struct gv_access_record *record)
{
    return (record->status >= 400 || record->outcome != GV_OUTCOME_OK) &&
           record->outcome != GV_OUTCOME_CLIENT_GONE;
}

static void copy_text(const char *text, char *copy, size_t size)
{
    (void)gv_slice_copy_text(gv_slice_text(text != NULL ? text : ""), copy, size);
}

static void fill(struct gv_recent_request *request, const struct gv_access_record *record,
                 uint64_t now_ms)
{
    const struct gv_decision *decision =
        record->prefill_decision != NULL ? record->prefill_decision : record->decision;
    request->ended_at_ms = now_ms;
    request->first_byte_us = record->first_byte_us;
    request->total_us = record->total_us;
    request->outcome = gv_access_outcome_name(record);
    request->priority = record->priority;
    request->queue_reason = record->queue_reason;
    request->queue_us = record->queue_us;
    request->status = record->status;
    request->has_failed = has_failed(record);
    request->retry_count = record->retry_count;
    request->decision = decision != NULL ? *decision : (struct gv_decision){.policy = ""};
    request->decision.candidates = NULL;
    request->decision.candidate_count = 0;
    copy_text(record->key, request->key, sizeof request->key);
    copy_text(record->worker, request->worker, sizeof request->worker);
    copy_text(record->prefill, request->prefill, sizeof request->prefill);
    copy_text(record->request_id, request->request_id, sizeof request->request_id);
}

void gv_recent_add(struct gv_recent *recent, const struct gv_access_record *record, uint64_t now_ms)
{
    if (recent == NULL || recent->room == 0) {
        return;
    }
    struct ring *ring = has_failed(record) ? &recent->failed : &recent->good;
    if (now_ms < atomic_load_explicit(&ring->full_until_ms, memory_order_relaxed)) {
        return;
    }
    gv_mutex_lock(&recent->lock);
    fill(&ring->requests[ring->added_count % recent->room], record, now_ms);
    ring->added_count += 1;
    if (ring->added_count >= recent->room) {
        uint64_t oldest_at_ms = ring->requests[ring->added_count % recent->room].ended_at_ms;
        atomic_store_explicit(&ring->full_until_ms, oldest_at_ms + KEPT_MS, memory_order_relaxed);
    }
    gv_mutex_unlock(&recent->lock);
}

static uint32_t copy_ring(const struct ring *ring, uint32_t room, struct gv_recent_request *copy)
{
    uint32_t count = ring->added_count < room ? (uint32_t)ring->added_count : room;
    for (uint32_t i = 0; i < count; i++) {
        copy[i] = ring->requests[(ring->added_count - 1 - i) % room];
    }
    return count;
}

struct gv_recent_request *gv_recent_copy(struct gv_recent *recent, uint32_t *count)
{
    *count = 0;
    if (recent == NULL || recent->room == 0) {
        return NULL;
    }
    struct gv_recent_request *copy =
        gv_mem_new(GV_MEM_GENERAL, 2 * (size_t)recent->room * sizeof *copy);
    if (copy != NULL) {
        gv_mutex_lock(&recent->lock);
        *count = copy_ring(&recent->good, recent->room, copy);
        *count += copy_ring(&recent->failed, recent->room, copy + *count);
        gv_mutex_unlock(&recent->lock);
    }
    return copy;
}
