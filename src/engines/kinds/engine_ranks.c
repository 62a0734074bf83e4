/* engine_ranks.c - see engine_ranks.h. */
#include "grapevine/engines/engine_ranks.h"

#include <ctype.h>

struct gv_engine_ranks gv_engine_ranks_of(const struct gv_engine_info *info)
{
    struct gv_rank_numbers numbers = info->stated_ranks;
    if (numbers.count == 0) {
        numbers.first = info->takes_reported_ranks ? info->first_rank : 0;
        numbers.count = info->dp_size;
    }
    return (struct gv_engine_ranks){.numbers = numbers,
                                    .report_offset = numbers.first > 0 ? 0 : info->first_rank,
                                    .is_exact =
                                        info->stated_ranks.count > 0 || info->takes_reported_ranks};
}

/* Read the numbers that follow `words` in `text`, up to a closing bracket. Returns false unless
 * there is one, and all can be ranks. */
static bool read_list(struct gv_slice text, const char *words, uint32_t *lowest, uint32_t *highest)
{
    const uint8_t *at = gv_slice_find(text, gv_slice_text(words));
    if (at == nullptr) {
        return false;
    }
    const uint8_t *end = text.data + text.len;
    *lowest = UINT32_MAX;
    *highest = 0;
    at += strlen(words);
    while (at < end) {
        size_t digits = 0;
        while (at + digits < end && isdigit(at[digits])) {
            digits += 1;
        }
        uint64_t number = 0;
        if (digits == 0 && *at != ' ' && *at != ',') {
            return (*at == ']' || *at == ')') && *lowest <= *highest;
        }
        if (digits > 0) {
            if (!gv_slice_to_u64(gv_slice_of(at, digits), &number) || number > UINT16_MAX) {
                return false;
            }
            *lowest = number < *lowest ? (uint32_t)number : *lowest;
            *highest = number > *highest ? (uint32_t)number : *highest;
        }
        at += digits > 0 ? digits : 1;
    }
    return false;
}

bool gv_engine_ranks_read_refusal(struct gv_slice text, struct gv_rank_numbers *stated)
{
    uint32_t lowest = 0;
    uint32_t highest = 0;
    /* The Python frontends give a half-open interval, and vLLM's Rust frontend a list. */
    if (read_list(text, "out of range [", &lowest, &highest) && highest > lowest) {
        *stated = (struct gv_rank_numbers){.first = lowest, .count = highest - lowest};
        return true;
    }
    if (read_list(text, "connected ranks: [", &lowest, &highest)) {
        *stated = (struct gv_rank_numbers){.first = lowest, .count = highest - lowest + 1};
        return true;
    }
    return false;
}

bool gv_engine_ranks_may_have(const struct gv_engine_info *info, uint32_t rank)
{
    const struct gv_rank_numbers reported = {.first = info->first_rank, .count = info->dp_size};
    return info->dp_size == 0 || gv_rank_numbers_have(reported, rank) ||
           (rank < info->dp_size && !info->takes_reported_ranks);
}

uint64_t gv_engine_ranks_capacity(const struct gv_engine_info *info, int32_t rank)
{
    uint32_t count = rank >= 0 ? 1 : gv_engine_ranks_of(info).numbers.count;
    return info->dp_size == 0 || count == info->dp_size
               ? info->capacity_tokens
               : info->capacity_tokens / info->dp_size * count;
}
