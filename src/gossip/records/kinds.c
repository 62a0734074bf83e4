/*
 * kinds.c - see kinds.h. The functions that the rows name are here, too.
 */
#include "gossip/records/kinds.h"

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "grapevine/base/text.h"
#include "grapevine/gossip/worker_lists.h"

/* ---- limits of values ---- */

/* A record that cannot be printed, as a line or as JSON, could not be removed by an operator. */
static bool text_fits(const char *text, size_t max)
{
    return strnlen(text, max + 1) <= max && gv_text_is_utf8(gv_slice_text(text));
}

static bool model_fits(const char *model)
{
    return model[0] != '\0' && text_fits(model, GV_GOSSIP_MODEL_MAX);
}

static bool models_fit(char *const *models, size_t count, size_t max)
{
    bool fit = count <= max;
    for (size_t i = 0; fit && i < count; i++) {
        fit = model_fits(models[i]);
    }
    return fit;
}

static bool worker_fits(const void *value)
{
    const Mesh__Worker *worker = value;
    return text_fits(worker->runtime, GV_GOSSIP_RUNTIME_MAX) &&
           text_fits(worker->labels, GV_GOSSIP_LABELS_MAX) &&
           models_fit(worker->models, worker->n_models, GV_GOSSIP_MODELS_MAX);
}

static bool setting_fits(const void *value)
{
    struct gv_slice text = gv_slice_text(((const Mesh__Setting *)value)->value);
    return text.len < GV_SETTING_VALUE_MAX && gv_text_is_clean(text);
}

/* The limits leave room for later versions. A node applies only the rules within its own. */
static bool model_rule_fits(const void *value)
{
    const Mesh__ModelRule *rule = value;
    bool fits = rule->n_targets <= GV_RULE_NAMES_MAX;
    for (size_t i = 0; fits && i < rule->n_targets; i++) {
        fits = model_fits(rule->targets[i]->model);
    }
    return fits && models_fit(rule->fallbacks, rule->n_fallbacks, GV_RULE_NAMES_MAX);
}

static bool health_fits(const void *value)
{
    return strlen(((const Mesh__Health *)value)->reason) <= GV_GOSSIP_REASON_MAX;
}

static bool worker_list_fits(const void *value)
{
    const Mesh__WorkerList *list = value;
    bool fits = list->n_hashes <= GV_WORKER_LIST_MAX && list->n_descriptions == list->n_hashes;
    for (size_t i = 1; fits && i < list->n_hashes; i++) {
        fits = list->hashes[i - 1] <= list->hashes[i];
    }
    return fits;
}

static bool queue_fits(const void *value)
{
    return ((const Mesh__Queue *)value)->n_flows <= GV_NOTICE_ITEMS_MAX;
}

static bool kept_places_fit(const void *value)
{
    return ((const Mesh__KeptPlaces *)value)->n_places <= GV_NOTICE_ITEMS_MAX;
}

/* ---- changes that can wait ---- */

static bool is_within_5_percent(uint64_t sent, uint64_t now)
{
    return (now < sent ? sent - now : now - sent) <= sent / 20;
}

/* Estimates change slowly, so new measurements can wait, unless old ones were dropped. */
static bool load_is_minor(const void *before, const void *value)
{
    const Mesh__Load *sent = before, *load = value;
    const Mesh__Admission *sent_limit = gv_record_or_zeros(sent->admission);
    const Mesh__Admission *limit = gv_record_or_zeros(load->admission);
    const Mesh__DecodeTimes *sent_decode = gv_record_or_zeros(sent->decode);
    const Mesh__DecodeTimes *decode = gv_record_or_zeros(load->decode);
    bool is_same_report = sent->report != NULL && load->report != NULL
                              ? sent->report->serial == load->report->serial
                              : sent->report == load->report;
    return load->requests == sent->requests && load->extra_sequences == sent->extra_sequences &&
           is_same_report && limit->backoff_until == sent_limit->backoff_until &&
           limit->store_reading == sent_limit->store_reading &&
           limit->sample_total == sent_limit->sample_total &&
           limit->correction_blocks == sent_limit->correction_blocks &&
           decode->responses >= sent_decode->responses &&
           is_within_5_percent(sent->queued_bytes, load->queued_bytes) &&
           is_within_5_percent(sent->streamed_bytes, load->streamed_bytes) &&
           is_within_5_percent(sent->kv_bytes, load->kv_bytes);
}

static bool demand_is_minor(const void *before, const void *value)
{
    const Mesh__RateDemand *sent = before, *demand = value;
    return is_within_5_percent(sent->millirequests_per_second, demand->millirequests_per_second);
}

static bool account_is_minor(const void *before, const void *value)
{
    const Mesh__TokenAccount *sent = before, *account = value;
    return account->claim == sent->claim && is_within_5_percent(sent->spent, account->spent) &&
           is_within_5_percent(sent->risk, account->risk);
}

/* ---- the rows ---- */

#define ROW(IS_SHARED, KIND, name, Message, key, count, ...)                                       \
    {.number = GV_KIND_##KIND,                                                                     \
     .is_shared = (IS_SHARED),                                                                     \
     .type = &mesh__##name##__descriptor,                                                          \
     .key_max = (key),                                                                             \
     .count_max = (count),                                                                         \
     .value_max = __VA_ARGS__},

static const struct gv_kind kinds[] = {
#define GV_SHARED_KIND(...) ROW(true, __VA_ARGS__)
#define GV_NODE_KIND(...)   ROW(false, __VA_ARGS__)
#include "grapevine/gossip/record_kinds.def"
};

/* Every version with typed records knows the kinds up to PROVIDER_PAUSE. */
#define FIRST_OF(value, ...) (value)
#define CHECK_ROW(KIND, name, Message, key, count, ...)                                            \
    static_assert((key) <= GV_RECORD_KEY_MAX &&                                                    \
                      (GV_KIND_##KIND <= GV_KIND_PROVIDER_PAUSE ||                                 \
                       ((count) <= GV_UNKNOWN_RECORDS_MAX &&                                       \
                        FIRST_OF(__VA_ARGS__, 0) <= GV_UNKNOWN_VALUE_MAX)),                        \
                  "older nodes would not keep all records of the kind " #KIND);
#define GV_SHARED_KIND CHECK_ROW
#define GV_NODE_KIND   CHECK_ROW
#include "grapevine/gossip/record_kinds.def"

static const struct gv_kind unknown = {.key_max = GV_RECORD_KEY_MAX,
                                       .count_max = GV_UNKNOWN_RECORDS_MAX,
                                       .value_max = GV_UNKNOWN_VALUE_MAX};

const struct gv_kind *gv_kind_at(uint32_t i)
{
    return i < sizeof kinds / sizeof kinds[0] ? &kinds[i] : NULL;
}

const struct gv_kind *gv_kind_of(uint32_t number, bool is_shared)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (kinds[i].number == number && kinds[i].is_shared == is_shared) {
            return &kinds[i];
        }
    }
    return &unknown;
}

/* ---- values ---- */

const void *gv_record_or_zeros(const void *part)
{
    static const max_align_t zeros[16];
    return part != NULL ? part : zeros;
}

bool gv_kind_pack(struct gv_arena *arena, const void *value, struct gv_slice *packed)
{
    size_t len = value != NULL ? protobuf_c_message_get_packed_size(value) : 0;
    uint8_t *into = len > 0 ? gv_arena_take_raw(arena, len) : NULL;
    *packed = gv_slice_of(into, into != NULL ? protobuf_c_message_pack(value, into) : 0);
    return packed->len == len;
}

bool gv_kind_unpack(const struct gv_kind *kind, struct gv_arena *arena, struct gv_slice key,
                    struct gv_slice packed, const void **value)
{
    *value = NULL;
    if (key.len > kind->key_max || packed.len > kind->value_max) {
        return false;
    }
    if (kind->type == NULL) {
        return true;
    }
    *value = gv_codec_unpack_as(arena, kind->type, packed);
    return *value != NULL && (kind->fits == NULL || kind->fits(*value));
}
