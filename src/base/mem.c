/*
 * mem.c - malloc() with a counter per kind.
 *
 * The counters use malloc_usable_size(), so that no allocation needs a header with its size, which
 * would cost much for the many small nodes of a trie.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem_limit.h"
#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define KEPT_BYTES   (8 * 1024 * 1024) /* free memory that the heap keeps, see gv_mem_stay_warm() */
#define MAPPED_BYTES (1024 * 1024)     /* larger allocations are mapped, and unmapped when freed */

static _Atomic size_t used_bytes[GV_MEM_KIND_COUNT];

static thread_local uint64_t calls_until_failure;
static size_t simulated_page_bytes;

static bool must_fail(void)
{
    if (calls_until_failure == 0) {
        return false;
    }
    calls_until_failure -= 1;
    return calls_until_failure == 0;
}

/* The other kinds are mostly tables of which few pages are ever touched. They count by what is
 * resident, and are never refused, so that the node stays a member of its cluster. */
static bool is_limited(enum gv_mem_kind kind)
{
    return kind == GV_MEM_BUFFER || kind == GV_MEM_REQUEST || kind == GV_MEM_NET ||
           kind == GV_MEM_TRIE;
}

static bool grant(enum gv_mem_kind kind, size_t block_bytes, size_t added_bytes, size_t *reserved)
{
    *reserved = 0;
    return !is_limited(kind) || gv_mem_limit_grant(block_bytes, added_bytes, reserved);
}

static void add_used(enum gv_mem_kind kind, size_t bytes)
{
    atomic_fetch_add_explicit(&used_bytes[kind], bytes, memory_order_relaxed);
    if (is_limited(kind)) {
        gv_mem_limit_count(bytes);
    }
}

static void subtract_used(enum gv_mem_kind kind, size_t bytes)
{
    atomic_fetch_sub_explicit(&used_bytes[kind], bytes, memory_order_relaxed);
    if (is_limited(kind)) {
        gv_mem_limit_release(bytes);
    }
}

void *gv_mem_new(enum gv_mem_kind kind, size_t bytes)
{
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT);
    if (bytes == 0) {
        bytes = 1;
    }
    size_t reserved;
    if (must_fail() || bytes > PTRDIFF_MAX || !grant(kind, bytes, bytes, &reserved)) {
        return NULL;
    }
    void *memory = calloc(1, bytes);
    gv_mem_limit_settle(memory, bytes, reserved);
    if (memory != NULL) {
        add_used(kind, malloc_usable_size(memory));
    }
    gv_mem_limit_release(reserved);
    return memory;
}

/* Setting one threshold turns off the dynamic adjustment of both, so both are set. */
void gv_mem_stay_warm(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
}

void gv_mem_trim(void)
{
    (void)malloc_trim(0);
}

size_t gv_mem_page_bytes(void)
{
    size_t bytes = (size_t)sysconf(_SC_PAGESIZE);
    return bytes > simulated_page_bytes ? bytes : simulated_page_bytes;
}

size_t gv_mem_round_to_pages(size_t bytes)
{
    size_t page = gv_mem_page_bytes();
    return (bytes + page - 1) / page * page;
}

void gv_mem_simulate_page_bytes(size_t bytes)
{
    simulated_page_bytes = bytes;
}

/* The kernel silently rounds a length up, which would destroy the data in the rest of the page. */
static bool is_whole_pages(const void *memory, size_t bytes)
{
    return ((uintptr_t)memory | bytes) % gv_mem_page_bytes() == 0;
}

static uint8_t *pages(size_t bytes)
{
    void *got = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return got == MAP_FAILED ? NULL : got;
}

void *gv_mem_new_pages(enum gv_mem_kind kind, size_t alignment, size_t bytes)
{
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT && bytes > 0 && bytes % alignment == 0);
    GV_ASSERT(alignment >= gv_mem_page_bytes());
    size_t reserved;
    if (must_fail() || bytes > PTRDIFF_MAX - alignment || !grant(kind, bytes, bytes, &reserved)) {
        return NULL;
    }
    uint8_t *got = pages(bytes);
    if (got != NULL && (uintptr_t)got % alignment != 0) {
        /* Not aligned, which is rare: map more, and unmap the parts before and behind. */
        GV_ASSERT(munmap(got, bytes) == 0);
        got = pages(bytes + alignment);
        if (got != NULL) {
            size_t before = (alignment - (uintptr_t)got % alignment) % alignment;
            if (before > 0) {
                GV_ASSERT(munmap(got, before) == 0);
            }
            GV_ASSERT(munmap(got + before + bytes, alignment - before) == 0);
            got += before;
        }
    }
    gv_mem_limit_settle(got, bytes, reserved);
    if (got != NULL) {
        add_used(kind, bytes);
    }
    gv_mem_limit_release(reserved);
    return got;
}

void gv_mem_warm_pages(void *memory, size_t bytes)
{
#ifdef MADV_POPULATE_WRITE
    /* Since Linux 5.14. If it fails, each page is faulted in when it is used. */
    (void)madvise(memory, bytes, MADV_POPULATE_WRITE);
#else
    (void)memory;
    (void)bytes;
#endif
}

void gv_mem_free_pages(enum gv_mem_kind kind, void *memory, size_t bytes)
{
    if (memory != NULL) {
        GV_ASSERT(is_whole_pages(memory, bytes));
        GV_ASSERT(munmap(memory, bytes) == 0);
        subtract_used(kind, bytes);
    }
}

void gv_mem_discard_pages(enum gv_mem_kind kind, void *memory, size_t bytes)
{
    GV_ASSERT(is_whole_pages(memory, bytes));
    GV_ASSERT(madvise(memory, bytes, MADV_DONTNEED) == 0);
    subtract_used(kind, bytes);
}

void gv_mem_reuse_pages(enum gv_mem_kind kind, size_t bytes)
{
    add_used(kind, bytes);
}

void gv_mem_release_zeros(void *memory, size_t bytes)
{
    size_t page = gv_mem_page_bytes();
    size_t before = (page - (uintptr_t)memory % page) % page;
    if (bytes >= before + page) {
        /* If it fails, as for locked memory, the zeros stay where they are. */
        (void)madvise((uint8_t *)memory + before, (bytes - before) / page * page, MADV_DONTNEED);
    }
}

void *gv_mem_resize(enum gv_mem_kind kind, void *old, size_t bytes)
{
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT);
    if (bytes == 0) {
        bytes = 1;
    }
    size_t old_bytes = old == NULL ? 0 : malloc_usable_size(old);
    size_t reserved;
    if (must_fail() || bytes > PTRDIFF_MAX ||
        !grant(kind, bytes, bytes > old_bytes ? bytes - old_bytes : 0, &reserved)) {
        return NULL;
    }
    void *memory = realloc(old, bytes);
    gv_mem_limit_settle(memory, bytes, reserved);
    if (memory != NULL) {
        /* The unsigned difference wraps when the block shrank, and so does the sum. */
        add_used(kind, malloc_usable_size(memory) - old_bytes);
    }
    gv_mem_limit_release(reserved);
    return memory;
}

void gv_mem_free(enum gv_mem_kind kind, void *memory)
{
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT);
    if (memory != NULL) {
        subtract_used(kind, malloc_usable_size(memory));
        free(memory);
    }
}

char *gv_mem_copy_text(enum gv_mem_kind kind, const char *text)
{
    size_t bytes = strlen(text) + 1;
    char *copy = gv_mem_new(kind, bytes);
    if (copy != NULL) {
        memcpy(copy, text, bytes);
    }
    return copy;
}

size_t gv_mem_used(enum gv_mem_kind kind)
{
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT);
    return atomic_load_explicit(&used_bytes[kind], memory_order_relaxed);
}

const char *gv_mem_kind_name(enum gv_mem_kind kind)
{
    static const char *const names[] = {
        [GV_MEM_GENERAL] = "general", [GV_MEM_BUFFER] = "buffer",  [GV_MEM_REQUEST] = "exchange",
        [GV_MEM_TRIE] = "trie",       [GV_MEM_REGISTRY] = "fleet", [GV_MEM_GOSSIP] = "gossip",
        [GV_MEM_NET] = "net",
    };
    static_assert(sizeof names / sizeof names[0] == GV_MEM_KIND_COUNT, "one name per kind");
    GV_ASSERT((unsigned)kind < GV_MEM_KIND_COUNT);
    return names[kind];
}

void gv_mem_fail_nth(uint64_t n)
{
    calls_until_failure = n;
}
