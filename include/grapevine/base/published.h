/*
 * published.h - a small struct that threads store and load without a lock.
 *
 * It is copied word by word, so each number in it is whole, but two may come from different stores.
 * The first word is stored last and loaded first: no other member is older than the first one.
 * Zeroed memory reads as a zeroed struct.
 */
#ifndef GV_BASE_PUBLISHED_H
#define GV_BASE_PUBLISHED_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* The memory for one `type`, whose size must be a multiple of a word. */
#define GV_PUBLISHED(type)                                                                         \
    union {                                                                                        \
        _Atomic uint64_t words[sizeof(type) / sizeof(uint64_t)];                                   \
        type unused; /* lets the compiler check the arguments of the macros below */               \
        static_assert(sizeof(type) % sizeof(uint64_t) == 0, "it must have whole words");           \
    }

/* `value` points to a struct of the published type. */
#define GV_PUBLISH(to, value)                                                                      \
    gv_published_store((to).words, 1 ? (value) : &(to).unused, sizeof(to) / sizeof(uint64_t))
#define GV_READ_PUBLISHED(from, value)                                                             \
    gv_published_load((from).words, value,                                                         \
                      sizeof *(1 ? (value) : &(from).unused) / sizeof(uint64_t))
/* Read only the members before `member`, which must begin a word. */
#define GV_READ_PUBLISHED_UNTIL(from, value, member)                                               \
    gv_published_load((from).words, value,                                                         \
                      offsetof(typeof((from).unused), member) / sizeof(uint64_t))

static inline void gv_published_store(_Atomic uint64_t *words, const void *value, size_t count)
{
    for (size_t i = count; i-- > 0;) {
        uint64_t word = 0;
        memcpy(&word, (const char *)value + i * sizeof word, sizeof word);
        atomic_store_explicit(&words[i], word, memory_order_release);
    }
}

static inline void gv_published_load(const _Atomic uint64_t *words, void *value, size_t count)
{
#pragma GCC unroll 8 /* so that the words stay in registers */
    for (size_t i = 0; i < count; i++) {
        uint64_t word = atomic_load_explicit(&words[i], memory_order_acquire);
        memcpy((char *)value + i * sizeof word, &word, sizeof word);
    }
}

#endif
