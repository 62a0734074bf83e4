/* measurements.c - see measurements.h. The bytes are 64 bits that only version 0.5.0 has set, and
 * then a struct number for each number that is not 0. */
#include "grapevine/routing/estimation/measurements.h"

#include "routing/estimation/load_table.h"
#include <stddef.h>

#define SUM_MAX   0x1p48 /* as for the sums of other nodes */
#define COUNT_MAX 0x1p24

enum type {
    U32 = 0,
    U64,
    REAL
};

struct field {
    size_t offset; /* in struct cell */
    enum type type;
    uint32_t count;
    double max; /* 0: the field is reset with the others, but not saved */
};

struct number {
    uint32_t field, element;
    double value;
};

#define CELL(member) offsetof(struct cell, member)

/* The positions of the hits, which the misses follow. In version 0.5.0 a class had several levels.
 */
#define COARSE_HITS   7u
#define HITS          20u
#define COARSE_LEVELS 4u

/* Files name a field by its position here, so new ones go at the end. */
static const struct field fields[] = {
    {CELL(sums), U64, SUM_COUNT, SUM_MAX},
    {CELL(answer_count), U64, 1, SUM_MAX},
    {CELL(peak_prefill), REAL, 1, GV_PREFILL_MOST},
    {CELL(prefill_count), U64, 1, SUM_MAX},
    {CELL(reporting), U32, 1, UINT32_MAX},
    {CELL(batch.last_full), U32, 1, COUNT_MAX},
    {CELL(batch.limits[GV_SOURCE_MEASURED]), U32, 1, COUNT_MAX},
    [COARSE_HITS] = {.count = 0},
    [COARSE_HITS + 1] = {.count = 0},
    {CELL(cache.uncached_count), U32, 1, COUNT_MAX},
    {CELL(cache.emptied_at), U32, 1, UINT32_MAX},
    {CELL(cache.deepest_hit), U64, 1, SUM_MAX},
    {.count = 0}, /* this and the next are retired */
    {.count = 0},
    {CELL(swap.mean_load), REAL, 1, COUNT_MAX},
    {CELL(swap.contention), REAL, 1, COUNT_MAX},
    {CELL(swap.backoff_until), U32, 1, 0},
    {CELL(mean_prefill), REAL, 1, 0},
    {CELL(batch.is_firm), U32, 1, 1},
    {CELL(batch.largest), REAL, 1, COUNT_MAX},
    [HITS] = {CELL(cache.hits), U32, GV_CACHE_CLASSES, COUNT_MAX},
    {CELL(cache.misses), U32, GV_CACHE_CLASSES, COUNT_MAX},
    {CELL(cache.run_count), U32, 1, 0},
    {CELL(cache.surprises), U32, 1, 0},
    {CELL(swap.trial.failures), U32, 1, 0},
    {CELL(outcomes.lookups), U64, 1, 0},
    {CELL(store_reading), U64, 1, 0x1p52},
    {CELL(contacts), U64, CONTACT_WORDS, 0},
    {CELL(long_speeds), REAL, CONTEXT_CLASSES, GV_PREFILL_MOST},
    {CELL(long_contexts), REAL, CONTEXT_CLASSES, UINT32_MAX},
};
#define FIELD_COUNT (sizeof fields / sizeof fields[0])

static void *address_of(struct gv_load_table *load, uint32_t worker, struct number number)
{
    const struct field *field = &fields[number.field];
    size_t bytes = field->type == U32 ? sizeof(uint32_t) : sizeof(uint64_t);
    return (char *)cell_at(load, worker) + field->offset + number.element * bytes;
}

static double get(void *address, enum type type)
{
    return type == REAL  ? *(_Atomic double *)address
           : type == U32 ? *(_Atomic uint32_t *)address
                         : (double)*(_Atomic uint64_t *)address;
}

static void set(void *address, enum type type, double value)
{
    switch (type) {
    case U32:
        atomic_store((_Atomic uint32_t *)address, (uint32_t)value);
        break;
    case U64:
        atomic_store((_Atomic uint64_t *)address, (uint64_t)value);
        break;
    case REAL:
        atomic_store((_Atomic double *)address, value);
        break;
    }
}

void gv_measurements_reset(struct gv_load_table *load, uint32_t worker)
{
    for (uint32_t i = 0; i < FIELD_COUNT; i++) {
        for (struct number at = {.field = i}; at.element < fields[i].count; at.element++) {
            set(address_of(load, worker, at), fields[i].type, 0);
        }
    }
}

enum gv_err gv_measurements_encode(struct gv_load_table *load, uint32_t worker,
                                   struct gv_buf *bytes)
{
    uint64_t window = 0;
    enum gv_err err = gv_buf_append(bytes, gv_slice_of(&window, sizeof window));
    for (uint32_t i = 0; i < FIELD_COUNT; i++) {
        for (struct number at = {.field = i}; err == GV_OK && at.element < fields[i].count;
             at.element++) {
            at.value = get(address_of(load, worker, at), fields[i].type);
            err = at.value > 0 && fields[i].max > 0
                      ? gv_buf_append(bytes, gv_slice_of(&at, sizeof at))
                      : GV_OK;
        }
    }
    return err;
}

void gv_measurements_decode(const struct gv_swapper *swapper, uint32_t worker,
                            struct gv_slice bytes, uint64_t wall_ms)
{
    uint64_t window = 0;
    struct number number;
    if (bytes.len < sizeof window) {
        return;
    }
    memcpy(&window, bytes.data, sizeof window);
    if (window >> 32 != 0) { /* The stamp of a miss, and the limit in blocks that it has left. */
        gv_engine_cache_add(gv_load_cache(swapper->load, worker), window & UINT32_MAX, true);
    }
    for (size_t at = sizeof window; at + sizeof number <= bytes.len; at += sizeof number) {
        memcpy(&number, bytes.data + at, sizeof number);
        if (number.field == COARSE_HITS || number.field == COARSE_HITS + 1) {
            number.field += HITS - COARSE_HITS;
            number.element = number.element * COARSE_LEVELS + COARSE_LEVELS / 2;
        }
        if (number.field < FIELD_COUNT && number.element < fields[number.field].count &&
            number.value > 0 && number.value <= fields[number.field].max) {
            set(address_of(swapper->load, worker, number), fields[number.field].type, number.value);
        }
    }
    /* The sessions that competed have waited for this node, so contention has not drained
     * meanwhile. */
    cell_at(swapper->load, worker)->swap.averaged_at_ms = wall_ms;
}
