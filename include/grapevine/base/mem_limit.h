/*
 * mem_limit.h - refuses memory before the kernel would end the process for using too much.
 *
 * In a container malloc() does not fail: the process is killed when it touches one page too many.
 * So mem.h asks here before it allocates for requests, connections or tries, and fails as malloc()
 * would. What is in use is what was allocated for these, plus the rest of the resident memory, such
 * as that of libraries and free pieces of the heap, which is measured from time to time.
 *
 *     0 ------------------ 3/4 ------------------------- 7/8 ------------------- limit
 *          anything          no new requests, no large     nothing; left for code
 *                            blocks; running ones go on    and the kernel's sockets
 *
 * Until gv_mem_limit_set() there is no limit. Any thread.
 */
#ifndef GV_BASE_MEM_LIMIT_H
#define GV_BASE_MEM_LIMIT_H

#include "grapevine/base/err.h"
#include <stddef.h>

/* Limit of requests: The eighths of the memory of the machine or container up to which a node takes
 * new requests and allocates large blocks. Beyond: They get 503 `overloaded`. */
#define GV_MEM_LIMIT_NEW_EIGHTHS 6u
/* Limit of requests: The eighths of that memory up to which running requests, connections and tries
 * get small blocks. Beyond: The request or connection that asks for one ends. */
#define GV_MEM_LIMIT_RUNNING_EIGHTHS 7u
#define GV_MEM_LIMIT_LARGE_BYTES     (1024u * 1024) /* the smallest large block */

/** Returns the resident bytes of the process that the kernel cannot drop; 0: they are unknown. */
typedef size_t (*gv_mem_resident_fn)(void);

/** From now on the process may use `bytes`; SIZE_MAX: any amount. */
void gv_mem_limit_set(size_t bytes, gv_mem_resident_fn resident);
size_t gv_mem_limit(void);

/** Let the calling thread have small blocks up to the middle of the last eighth. For the thread
 * that checks workers, which must not take a flood of requests for their failure. */
void gv_mem_limit_favour_thread(void);

/** How many bytes must be freed before new work may use `bytes` more? 0: none. */
size_t gv_mem_limit_shortfall(size_t bytes);

/** Count `bytes` that a library is going to use as allocated, until gv_mem_limit_release().
 * Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_mem_limit_reserve(size_t bytes);
void gv_mem_limit_release(size_t bytes);

/* ---- for mem.c ---- */

/** May a block grow by `added_bytes` to `block_bytes`? If so, the caller allocates it, settles
 * `*reserved`, counts the block, and releases `*reserved`. */
bool gv_mem_limit_grant(size_t block_bytes, size_t added_bytes, size_t *reserved);

/** End a grant. The last `reserved` bytes of `block` are new, and may be overwritten with zeros.
 * `block` is NULL if the allocation failed. */
void gv_mem_limit_settle(void *block, size_t block_bytes, size_t reserved);

/** Count `bytes` as allocated, until gv_mem_limit_release(). */
void gv_mem_limit_count(size_t bytes);

#endif
