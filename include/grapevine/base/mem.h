/*
 * mem.h - heap allocation, counted by purpose.
 *
 * Every allocation names a kind, and the bytes in use per kind are reported as metrics. Tests can
 * make the n-th allocation fail, to check that an operation that runs out of memory leaks nothing
 * and changes nothing. Any thread.
 */
#ifndef GV_BASE_MEM_H
#define GV_BASE_MEM_H

#include "grapevine/base/err.h"
#include <stddef.h>
#include <stdint.h>

enum gv_mem_kind {
    GV_MEM_GENERAL = 0, /* configuration, tables that are built once */
    GV_MEM_BUFFER,      /* data received from or to be sent to clients and workers */
    GV_MEM_REQUEST,     /* requests in flight and their arenas */
    GV_MEM_TRIE,        /* tries and watermarks */
    GV_MEM_REGISTRY,    /* workers and their snapshots */
    GV_MEM_GOSSIP,      /* operation logs, queues, members */
    GV_MEM_NET,         /* loops, streams, timers */
    GV_MEM_KIND_COUNT
};

/** Allocate `bytes` zeroed bytes. NULL when out of memory, or made to fail by a test. */
GV_MUST_USE void *gv_mem_new(enum gv_mem_kind kind, size_t bytes);

/** The size of a page: 4 KiB on x86-64; 4, 16 or 64 KiB on arm64, as the kernel was built. */
size_t gv_mem_page_bytes(void);

/** Round `bytes` up to whole pages. */
size_t gv_mem_round_to_pages(size_t bytes);

/** For tests, while no pages are mapped: act as if a page had at least `bytes`, a power of two. */
void gv_mem_simulate_page_bytes(size_t bytes);

/**
 * Map `bytes` zeroed bytes directly from the kernel, or NULL as gv_mem_new(). The address is a
 * multiple of `alignment`, which is a power of two, at least a page, and divides `bytes`. For large
 * and long-lived memory, which would fragment the heap.
 */
GV_MUST_USE void *gv_mem_new_pages(enum gv_mem_kind kind, size_t alignment, size_t bytes);

/** Unmap what gv_mem_new_pages() returned for the same `bytes`; NULL is fine. */
void gv_mem_free_pages(enum gv_mem_kind kind, void *memory, size_t bytes);

/**
 * Populate pages of gv_mem_new_pages() in one system call, for memory that will all be used soon.
 * This takes 0.45 us a page, half the cost of faulting them in one by one.
 */
void gv_mem_warm_pages(void *memory, size_t bytes);

/**
 * Give back the memory of whole pages of gv_mem_new_pages(), but keep their addresses. They are not
 * in use until gv_mem_reuse_pages() counts them again, and then are zeroed. All pages must be
 * counted when they are unmapped.
 */
void gv_mem_discard_pages(enum gv_mem_kind kind, void *memory, size_t bytes);
void gv_mem_reuse_pages(enum gv_mem_kind kind, size_t bytes);

/** Give back the whole pages in a range of zeros that no thread writes now. It stays usable. */
void gv_mem_release_zeros(void *memory, size_t bytes);

/** Like realloc(): new bytes are not zeroed, `old` may be NULL and stays valid on failure. */
GV_MUST_USE void *gv_mem_resize(enum gv_mem_kind kind, void *old, size_t bytes);

/**
 * Let the heap keep up to 8 MiB of free memory per thread. A program that allocates and frees
 * request bodies all the time would otherwise return the memory to the kernel and fault it in
 * again. To be called before any other thread starts.
 */
void gv_mem_stay_warm(void);

/** Give all free memory of the heap back to the system. Takes milliseconds after a peak, and other
 * threads may wait for it. */
void gv_mem_trim(void);

/** Free memory of gv_mem_new() or gv_mem_resize(), allocated with the same kind. NULL is fine. */
void gv_mem_free(enum gv_mem_kind kind, void *memory);

/** Copy a NUL-terminated string; the caller owns the copy. NULL as gv_mem_new(). */
GV_MUST_USE char *gv_mem_copy_text(enum gv_mem_kind kind, const char *text);

/** Bytes of `kind` in use now. */
size_t gv_mem_used(enum gv_mem_kind kind);

/** The label of `kind` in metrics: "trie" for GV_MEM_TRIE. */
const char *gv_mem_kind_name(enum gv_mem_kind kind);

/** For tests: make the n-th next allocation of this thread fail (1: the next one); 0: none. */
void gv_mem_fail_nth(uint64_t n);

#endif
