/* sender.c - see sender.h. */
#include "grapevine/proxy/sender.h"

#include "grapevine/api/quirk.h"
#include "grapevine/http/duration.h"

struct gv_slice gv_sender_named_tenant(const struct gv_config *config, const struct gv_head *head)
{
    static const char *const usual[] = {"x-smg-tenant-id", "x-llm-d-inference-fairness-id"};
    struct gv_slice name = gv_slice_of(NULL, 0);
    if (!config->trust_tenant_header) {
        return name;
    }
    const struct gv_config_list *own = &config->tenant_headers;
    size_t count = own->count > 0 ? own->count : sizeof usual / sizeof usual[0];
    for (size_t i = 0; i < count && name.len == 0; i++) {
        name = gv_head_find(head, own->count > 0 ? own->items[i] : usual[i]);
    }
    return name;
}

struct gv_slice gv_sender_routing_key(const struct gv_config *config, const struct gv_head *head)
{
    const struct gv_config_list *names = &config->routing_key_headers;
    if (names->count == 0) {
        return gv_head_find(head, "x-smg-routing-key");
    }
    struct gv_slice key = gv_slice_of(NULL, 0);
    for (size_t i = 0; i < names->count && key.len == 0; i++) {
        key = gv_head_find(head, names->items[i]);
    }
    return key;
}

/* Map the number in x-dynamo-request-priority to a class. In Dynamo a higher number is more urgent,
 * and the default is 0. Returns GV_PRIORITY_COUNT if `text` is not a number. */
static enum gv_priority class_of_number(struct gv_slice text)
{
    size_t sign_len = text.data[0] == '-' || text.data[0] == '+' ? 1 : 0;
    uint64_t size = 0;
    if (!gv_slice_to_u64(gv_slice_of(text.data + sign_len, text.len - sign_len), &size)) {
        return GV_PRIORITY_COUNT;
    }
    if (size == 0) {
        return GV_PRIORITY_DEFAULT;
    }
    return text.data[0] == '-' ? GV_PRIORITY_BULK : GV_PRIORITY_INTERACTIVE;
}

enum gv_priority gv_sender_asked_class(const struct gv_config *config, const struct gv_head *head)
{
    struct gv_slice value = gv_head_find(head, "x-smg-priority");
    enum gv_priority asked = value.len > 0 ? gv_terms_class(value) : GV_PRIORITY_COUNT;
    if (asked == GV_PRIORITY_COUNT) {
        value = gv_head_find(head, "x-llm-d-inference-objective");
        asked = value.len > 0 ? gv_terms_objective(config, value) : asked;
    }
    if (asked == GV_PRIORITY_COUNT) {
        value = gv_head_find(head, "x-dynamo-request-priority");
        asked = value.len > 0 ? class_of_number(value) : asked;
    }
    return asked;
}

uint32_t gv_sender_parse_target(struct gv_slice value)
{
    uint64_t ms = 0;
    (void)gv_duration_parse_ms(value, &ms);
    return ms < GV_TTFT_TARGET_MAX_MS ? (uint32_t)ms : GV_TTFT_TARGET_MAX_MS;
}

uint32_t gv_sender_asked_target(const struct gv_head *head)
{
    struct gv_slice value = gv_head_find(head, GV_SENDER_TTFT_HEADER);
    /* llm-d still accepts the name that the header had in its earlier releases. */
    return gv_sender_parse_target(value.len > 0 ? value : gv_head_find(head, "x-slo-ttft-ms"));
}

/* A higher class has a lower number, and GV_PRIORITY_COUNT stands for none. Agents send no header,
 * so a tenant whose highest class alone is given has that class. */
static enum gv_priority grant_class(const struct gv_config *config, bool is_tenant,
                                    const struct gv_tenant_terms *terms, enum gv_priority asked)
{
    enum gv_priority usual = terms != NULL ? terms->usual_class : GV_PRIORITY_COUNT;
    enum gv_priority highest = terms != NULL ? terms->max_class : GV_PRIORITY_COUNT;
    usual = usual < GV_PRIORITY_COUNT ? usual : highest;
    highest = highest < GV_PRIORITY_COUNT ? highest : gv_terms_max_class(config, is_tenant);
    highest = usual < highest ? usual : highest;
    if (asked == GV_PRIORITY_COUNT) {
        asked = usual < GV_PRIORITY_COUNT ? usual : GV_PRIORITY_DEFAULT;
    }
    return asked > highest ? asked : highest;
}

struct gv_sender gv_sender_of(const struct gv_config *config, struct gv_slice tenant,
                              enum gv_priority asked)
{
    const struct gv_tenant_terms *terms = tenant.len > 0 ? gv_terms_find(config, tenant) : NULL;
    uint32_t own_ms = terms != NULL ? terms->ttft_target_ms : 0;
    return (struct gv_sender){.tenant = gv_queues_tenant(tenant),
                              .weight = terms != NULL && terms->weight > 0 ? terms->weight : 1,
                              .priority = grant_class(config, tenant.len > 0, terms, asked),
                              .target_ms = own_ms > 0 ? own_ms : (uint32_t)config->ttft_target_ms};
}

static void shorten(struct gv_wait_limit *limit, uint64_t ms, const char *source, bool is_clients)
{
    if (ms > 0 && (limit->ms == 0 || ms < limit->ms)) {
        *limit = (struct gv_wait_limit){ms, source, is_clients};
    }
}

struct gv_wait_limit gv_sender_wait_limit(const struct gv_config *config, struct gv_slice tenant,
                                          const struct gv_head *head)
{
    const struct gv_tenant_terms *terms = tenant.len > 0 ? gv_terms_find(config, tenant) : NULL;
    struct gv_wait_limit limit = {.source = ""};
    uint64_t asked_ms = 0;
    (void)gv_duration_parse(gv_head_find(head, GV_SENDER_TTL_HEADER), &asked_ms);
    shorten(&limit, config->max_wait_ms, "--max-wait-secs", false);
    shorten(&limit, terms != NULL ? terms->max_wait_ms : 0, "--tenant-max-wait-secs", false);
    shorten(&limit, asked_ms, GV_SENDER_TTL_HEADER, true);
    return limit;
}

/* The client's timer has started before the request arrived, and the answer has to travel too.
 * Returns 0 for the words that the SDKs for Python send in place of a number, such as "None". */
static uint64_t time_to_answer_ms(const struct gv_head *head, const char *name)
{
    uint64_t ms = 0;
    (void)gv_duration_parse(gv_head_find(head, name), &ms);
    return ms - (ms / 4 < GV_SENDER_TIMEOUT_LEAD_MS ? ms / 4 : GV_SENDER_TIMEOUT_LEAD_MS);
}

struct gv_wait_limit gv_sender_patience(const struct gv_head *head, uint64_t keep_alive_ms)
{
    static const struct {
        const char *name;
        bool may_cover_stream;
    } headers[] = {{"x-stainless-timeout", true}, {"x-stainless-read-timeout", false}};
    struct gv_wait_limit limit = {.source = ""};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        uint64_t ms = time_to_answer_ms(head, headers[i].name);
        if (keep_alive_ms == 0 || keep_alive_ms >= ms ||
            (headers[i].may_cover_stream && gv_quirk_applies(GV_QUIRK_TIMES_WHOLE_STREAM, head))) {
            shorten(&limit, ms, headers[i].name, true);
        }
    }
    return limit;
}

/* No engine takes a salt where it makes images, videos or sound, and some reject unknown fields. */
struct gv_isolation gv_sender_isolation(const struct gv_config *config, struct gv_slice tenant,
                                        const struct gv_api_path *route)
{
    struct gv_isolation isolation = {.owner = gv_isolation_owner(tenant)};
    if (tenant.len > 0 && config->tenant_cache_salt && gv_route_needs_slot(route) &&
        route->work != GV_WORK_MEDIA) {
        struct gv_slice group = gv_terms_cache_group(config, tenant);
        isolation.salt_owner = group.len > 0 ? gv_isolation_group(group) : isolation.owner;
        isolation.has_parameters = strcmp(route->path, "/vertex_generate") == 0;
    }
    return isolation;
}
