/*
 * crypto_internal.h - initialisation of libsodium, big-endian numbers, and files with secrets.
 * Private to crypto/.
 */
#ifndef GV_CRYPTO_CRYPTO_INTERNAL_H
#define GV_CRYPTO_CRYPTO_INTERNAL_H

#include "grapevine/base/assert.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"
#include "grapevine/crypto/secret_file.h"
#include <sodium.h>

/** Initialise libsodium, which is fast when it has been done. Any thread. */
static inline void gv_sodium_init(void)
{
    GV_ASSERT(sodium_init() >= 0);
}

/* Numbers in messages are big-endian. */

static inline void gv_put_u16(uint8_t *where, uint16_t value)
{
    where[0] = (uint8_t)(value >> 8);
    where[1] = (uint8_t)(value & 0xff);
}

static inline void gv_put_u32(uint8_t *where, uint32_t value)
{
    gv_put_u16(where, (uint16_t)(value >> 16));
    gv_put_u16(where + 2, (uint16_t)(value & 0xffff));
}

static inline void gv_put_u64(uint8_t *where, uint64_t value)
{
    gv_put_u32(where, (uint32_t)(value >> 32));
    gv_put_u32(where + 4, (uint32_t)(value & UINT32_MAX));
}

static inline uint16_t gv_get_u16(const uint8_t *from)
{
    return (uint16_t)((unsigned)from[0] << 8 | from[1]);
}

static inline uint32_t gv_get_u32(const uint8_t *from)
{
    return (uint32_t)gv_get_u16(from) << 16 | gv_get_u16(from + 2);
}

static inline uint64_t gv_get_u64(const uint8_t *from)
{
    return (uint64_t)gv_get_u32(from) << 32 | gv_get_u32(from + 4);
}

#endif
