/* outlining.c - see outlining.h. */
#include "proxy/read/outlining.h"

#include "grapevine/api/conversation.h"
#include "grapevine/net/loop.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/trie_set/sightings.h"

/* Nodes of all versions must agree on these. */
enum seed {
    SEED_MESSAGE = 1,
    SEED_TENANT,
    SEED_NAME
};

struct outlining {
    const struct gv_proxy_shared *shared; /* both are borrowed */
    const struct gv_prompt *prompt;
};

/* `seed` is not 0. */
static uint32_t hash_of(const struct gv_proxy_shared *shared, struct gv_slice text, uint64_t seed)
{
    return (uint32_t)gv_fingerprint_extend(shared->secret, "", seed, text);
}

struct gv_session_sender gv_outlining_sender(const struct gv_proxy_shared *shared,
                                             struct gv_slice tenant, struct gv_slice header,
                                             struct gv_slice parent, struct gv_slice routing_key)
{
    struct gv_slice name = header.len > 0 ? header : routing_key;
    uint32_t owner = tenant.len > 0 ? hash_of(shared, tenant, SEED_TENANT) : 0;
    uint64_t seed = (uint64_t)owner << 32 | SEED_NAME;
    return (struct gv_session_sender){.tenant = owner,
                                      .name = name.len > 0 ? hash_of(shared, name, seed) : 0,
                                      .parent = parent.len > 0 ? hash_of(shared, parent, seed) : 0,
                                      .is_header = header.len > 0};
}

/* Hash the end of the message that ends at `end`, whatever precedes it. */
static uint32_t hash_message(const struct outlining *outlining, size_t end, uint64_t seed)
{
    struct gv_slice text = gv_slice_of(outlining->prompt->canonical.data, end);
    return hash_of(outlining->shared, gv_conversation_message_end(text), seed);
}

/* The fingerprint with which `leg` would end if the prompt had only `bytes`. Where its chain does
 * not reach, as under a policy without tries, the length and the last block stand for the text. */
static uint64_t fingerprint_at(const struct outlining *outlining, const struct gv_plan_leg *leg,
                               size_t bytes)
{
    const struct gv_proxy_shared *shared = outlining->shared;
    struct gv_slice text = outlining->prompt->canonical;
    size_t block_bytes = shared->config->block_bytes;
    if (leg->count == 0 || bytes > leg->count * block_bytes) {
        size_t len = bytes < block_bytes ? bytes : block_bytes;
        return hash_of(shared, gv_slice_of(text.data + bytes - len, len), bytes + 1);
    }
    size_t whole = bytes / block_bytes;
    size_t rest = bytes % block_bytes;
    if (bytes == text.len || (whole > 0 && rest == 0)) {
        return leg->chain[rest > 0 ? whole : whole - 1];
    }
    uint64_t sign = leg->is_overflow ? UINT64_MAX : 1;
    uint64_t parent = whole > 0 ? sign * leg->chain[whole - 1] : leg->root;
    return sign * gv_fingerprint_extend(shared->secret, "", parent,
                                        gv_slice_of(text.data + bytes - rest, rest));
}

static uint32_t end_at(const void *owner, const struct gv_plan_leg *leg, uint32_t bytes)
{
    const struct outlining *outlining = owner;
    size_t kept = gv_conversation_kept_bytes(outlining->prompt, bytes);
    return kept > 0 ? (uint32_t)fingerprint_at(outlining, leg, kept) : 0;
}

static uint32_t digest_sections(const struct outlining *outlining, const struct gv_plan_leg *leg)
{
    const uint32_t *ends = leg->outline.ends;
    uint32_t digests = 0;
    uint32_t digest = 0;
    for (uint32_t i = 0; i < GV_SECTION_MESSAGES; i++) {
        if (i == 0 || ends[i] != ends[i - 1]) {
            digest = (uint8_t)fingerprint_at(outlining, leg, ends[i]);
        }
        digests |= digest << 8 * i;
    }
    return digests;
}

/* Set the members that are the same for all legs. */
static void outline_messages(const struct outlining *outlining, struct gv_outline *outline)
{
    const struct gv_prompt *prompt = outlining->prompt;
    const struct gv_prompt_ends *ends = &prompt->ends;
    outline->ends[GV_SECTION_SALT] = ends->salt;
    outline->ends[GV_SECTION_OPTIONS] = ends->options;
    outline->ends[GV_SECTION_TOOLS] = ends->tools;
    outline->ends[GV_SECTION_SYSTEM] = ends->system;
    outline->last = hash_message(outlining, prompt->canonical.len, SEED_MESSAGE);
    if (ends->system >= ends->options + outlining->shared->config->block_bytes) {
        /* Shuffled tools and a changed time leave the lengths as they are. */
        uint64_t lengths =
            (uint64_t)(ends->tools - ends->options) << 32 | (ends->system - ends->tools);
        outline->head =
            hash_message(outlining, ends->system > ends->tools ? ends->system : 0, lengths);
    }
    if (outline->history_bytes > 0) {
        outline->previous = hash_message(outlining, outline->history_bytes, SEED_MESSAGE);
    }
    if (gv_conversation_has_messages(prompt)) {
        uint32_t opening = prompt->opening_bytes < prompt->canonical.len
                               ? hash_message(outlining, prompt->opening_bytes, SEED_MESSAGE)
                               : outline->last;
        opening += (uint32_t)prompt->opening_bytes - ends->system;
        outline->position = opening * GV_OUTLINE_POSITIONS + prompt->answer_count;
    }
}

static void outline_leg(const struct outlining *outlining, struct gv_plan_leg *leg)
{
    struct gv_outline *outline = &leg->outline;
    outline->end = end_at(outlining, leg, (uint32_t)outlining->prompt->canonical.len);
    if (outline->last != 0) {
        outline->digests = digest_sections(outlining, leg);
    }
    if (outline->history_bytes > 0) {
        outline->history_fingerprint = fingerprint_at(outlining, leg, outline->history_bytes);
        outline->history_end = (uint32_t)outline->history_fingerprint;
    }
}

void gv_outlining_identify(struct gv_plan *const *plans, uint32_t count,
                           const struct gv_proxy_shared *shared, const struct gv_prompt *prompt,
                           struct gv_session_sender sender)
{
    if (!prompt->records || prompt->canonical.len == 0 || prompt->canonical.len > UINT32_MAX) {
        return;
    }
    const struct outlining outlining = {shared, prompt};
    const struct gv_plan_leg *legs[GV_NAMES_CHOICES_MAX * (GV_PLAN_LEGS_MAX + 1)];
    struct gv_session_query query = {
        .legs = legs,
        .text_bytes = (uint32_t)prompt->canonical.len,
        .sender = sender,
        .end_at = end_at,
        .owner = &outlining,
        .stamp = sender.is_header ? gv_stamp_from_wall_ms(gv_clock_wall_ms()) : 0};
    struct gv_outline outline = {.history_bytes = (uint32_t)gv_conversation_history_bytes(prompt)};
    /* Of a short single question, nothing but the end is ever used. */
    if (outline.history_bytes > 0 || sender.name != 0 || count > 1 || plans[0]->other != NULL ||
        plans[0]->legs[0].count >= GV_SIGHTINGS_MIN_BLOCKS) {
        outline_messages(&outlining, &outline);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct gv_plan *plan = plans[i];
        uint32_t other_count = plan->other != NULL ? plan->other->leg_count : 0;
        for (uint32_t at = 0; at < plan->leg_count + other_count; at++) {
            struct gv_plan_leg *leg =
                at < plan->leg_count ? &plan->legs[at] : &plan->other->legs[at - plan->leg_count];
            leg->outline = outline;
            outline_leg(&outlining, leg);
            legs[query.leg_count++] = leg;
        }
    }
    struct gv_session session = gv_sessions_identify(gv_tries_sessions(shared->tries), &query);
    for (uint32_t i = 0; i < count; i++) {
        plans[i]->session = session;
    }
}
