/*
 * fuzz_sender.c - the header fields that give a request its class, tenant and longest wait.
 * Whatever they say, the operator's limits hold.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/duration.h"
#include "grapevine/proxy/sender.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct gv_tenant_terms terms = {"acme", 2, GV_PRIORITY_COUNT, GV_PRIORITY_BULK, 500,
                                           700,    ""};
    static const struct gv_config config = {.max_wait_ms = 90000,
                                            .ttft_target_ms = 8000,
                                            .trust_tenant_header = 1,
                                            .tenant_terms = &terms,
                                            .tenant_terms_count = 1};
    static const char *const names[] = {
        "x-smg-priority",     "x-llm-d-inference-objective", "x-dynamo-request-priority",
        "x-smg-tenant-id",    GV_SENDER_TTL_HEADER,          GV_SENDER_TTFT_HEADER,
        "x-stainless-timeout"};
    struct gv_slice value = gv_slice_of(data, size);
    uint64_t ms = 0;
    GV_ASSERT(gv_duration_parse(value, &ms) ? ms <= GV_DURATION_MAX_MS : ms == 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct gv_header field = {gv_slice_text(names[i]), value};
        struct gv_head head = {.headers = &field, .header_count = 1};
        struct gv_slice tenant = gv_sender_named_tenant(&config, &head);
        struct gv_sender sender =
            gv_sender_of(&config, tenant, gv_sender_asked_class(&config, &head));
        struct gv_wait_limit limit = gv_sender_wait_limit(&config, tenant, &head);
        GV_ASSERT(sender.priority > GV_PRIORITY_SYSTEM && sender.priority < GV_PRIORITY_COUNT);
        GV_ASSERT(sender.weight > 0 && (sender.tenant != 0) == (tenant.len > 0));
        GV_ASSERT(limit.ms > 0 && limit.ms <= config.max_wait_ms);
        GV_ASSERT(gv_sender_patience(&head, 0).ms <= ms);
        GV_ASSERT(sender.target_ms == (sender.weight > 1 ? 700 : 8000));
        GV_ASSERT(gv_sender_asked_target(&head) <= GV_TTFT_TARGET_MAX_MS);
    }
    return 0;
}
