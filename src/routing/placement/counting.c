/* counting.c - see counting.h. */
#include "routing/placement/counting.h"

void gv_counting_take(struct gv_load_table *load, const struct gv_reservation *reservation)
{
    int32_t sequences = (int32_t)reservation->extra_sequences;
    gv_load_take(load, reservation->decision.worker, reservation->uncached_bytes);
    gv_load_add_sequences(load, reservation->decision.worker, sequences, true);
    if (reservation->has_rank) {
        gv_load_take_for_rank(load, reservation->engine, reservation->uncached_bytes);
        gv_load_add_sequences(load, reservation->engine, sequences, true);
    }
}

void gv_counting_give(struct gv_load_table *load, const struct gv_reservation *reservation)
{
    int32_t sequences = -(int32_t)reservation->extra_sequences;
    gv_load_add_sequences(load, reservation->decision.worker, sequences, true);
    gv_load_give(load, reservation->decision.worker, reservation->uncached_bytes);
    if (reservation->has_rank) {
        gv_load_add_sequences(load, reservation->engine, sequences, true);
        gv_load_give_for_rank(load, reservation->engine, reservation->uncached_bytes);
    }
}

void gv_counting_first_byte(struct gv_load_table *load, struct gv_reservation *reservation)
{
    gv_load_first_byte(load, reservation->decision.worker, reservation->uncached_bytes);
    if (reservation->has_rank) {
        gv_load_first_byte(load, reservation->engine, reservation->uncached_bytes);
    }
    reservation->uncached_bytes = 0;
}

void gv_counting_watch(struct gv_load_table *load, struct gv_reservation *reservation,
                       uint64_t bytes)
{
    int64_t change = (int64_t)bytes - (int64_t)reservation->watched_bytes;
    if (change == 0) {
        return;
    }
    reservation->watched_bytes = bytes;
    gv_load_watch_bytes(load, reservation->decision.worker, change);
    if (reservation->has_rank) {
        gv_load_watch_bytes(load, reservation->engine, change);
    }
}

void gv_counting_hold_memory(struct gv_load_table *load, const struct gv_reservation *reservation,
                             int sign)
{
    int64_t change = sign * (int64_t)reservation->kv_bytes;
    gv_load_add_kv_bytes(load, reservation->decision.worker, change);
    if (reservation->has_rank) {
        gv_load_add_kv_bytes(load, reservation->engine, change);
    }
}
