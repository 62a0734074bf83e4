/* outlining.c - see outlining.h. */
#include "proxy/attribution/outlining.h"

#include "grapevine/api/conversation.h"
#include "grapevine/routing/trie_set/sightings.h"

struct outlining {
    const struct gv_plan_leg *leg; /* all pointers are borrowed */
    const struct gv_proxy_shared *shared;
    struct gv_slice text;
};

static uint64_t fingerprint_at(const struct outlining *outlining, uint32_t bytes)
{
    return gv_fingerprint_prefix(outlining->shared->secret, outlining->leg->root,
                                 outlining->leg->chain, gv_slice_of(outlining->text.data, bytes),
                                 outlining->shared->config->block_bytes);
}

/* Hash the end of the message that ends at `end`, whatever precedes it. `seed` is not 0. */
static uint32_t hash_message(const struct outlining *outlining, size_t end, uint64_t seed)
{
    struct gv_slice text = gv_conversation_message_end(gv_slice_of(outlining->text.data, end));
    return (uint32_t)gv_fingerprint_extend(outlining->shared->secret, "", seed, text);
}

static void digest_sections(const struct outlining *outlining, struct gv_outline *outline)
{
    uint32_t digest = 0;
    for (uint32_t i = 0; i < GV_SECTION_MESSAGES; i++) {
        if (i == 0 || outline->ends[i] != outline->ends[i - 1]) {
            digest = (uint8_t)fingerprint_at(outlining, outline->ends[i]);
        }
        outline->digests |= digest << 8 * i;
    }
}

void gv_outlining_make(struct gv_plan_leg *leg, const struct gv_proxy_shared *shared,
                       const struct gv_prompt *prompt)
{
    const struct outlining outlining = {leg, shared, prompt->canonical};
    const struct gv_prompt_ends *ends = &prompt->ends;
    struct gv_outline *outline = &leg->outline;
    if (shared->config->prefill_history_bytes == 0 || !prompt->records ||
        leg->count == GV_FINGERPRINTS_MAX) {
        return;
    }
    outline->history_bytes = (uint32_t)gv_conversation_history_bytes(prompt);
    if (leg->count < GV_SIGHTINGS_MIN_BLOCKS) {
        return;
    }
    outline->ends[GV_SECTION_SALT] = ends->salt;
    outline->ends[GV_SECTION_OPTIONS] = ends->options;
    outline->ends[GV_SECTION_TOOLS] = ends->tools;
    outline->ends[GV_SECTION_SYSTEM] = ends->system;
    digest_sections(&outlining, outline);
    outline->last = hash_message(&outlining, prompt->canonical.len, 1);
    if (ends->system >= ends->options + shared->config->block_bytes) {
        /* Shuffled tools and a changed time leave the lengths as they are. */
        uint64_t lengths =
            (uint64_t)(ends->tools - ends->options) << 32 | (ends->system - ends->tools);
        outline->head =
            hash_message(&outlining, ends->system > ends->tools ? ends->system : 0, lengths);
    }
    if (outline->history_bytes > 0) {
        outline->history_fingerprint = fingerprint_at(&outlining, outline->history_bytes);
        outline->previous = hash_message(&outlining, outline->history_bytes, 1);
    }
    if (prompt->opening_bytes < prompt->canonical.len) {
        outline->opening = hash_message(&outlining, prompt->opening_bytes, 1);
    }
}
