/* fuzz_tenant_models.c - an item of --tenant-models on the first line, and then a body whose fields
 * are checked against it, as JSON and as a form. The body also serves as an engine's error. */
#include "config/config_internal.h"
#include "driver.h"
#include "grapevine/api/model_fields.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/text.h"
#include "grapevine/config/tenant_models.h"

static bool accepts(void *list, struct gv_slice name, bool is_adapter)
{
    (void)is_adapter;
    bool matches = gv_allowlist_matches(list, name, 0);
    GV_ASSERT(name.len > 0 && (matches || !gv_allowlist_has_provider_model(list, name)));
    return matches;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct gv_header type = {GV_SLICE("Content-Type"),
                                          GV_SLICE("multipart/form-data; boundary=b")};
    if (size == 0) {
        return 0;
    }
    struct gv_slice body = gv_slice_of(data, size);
    struct gv_slice item = gv_text_take_line(&body);
    struct gv_config config = {.trust_tenant_header = 1};
    struct gv_buf errors;
    gv_buf_init(&errors, GV_MEM_GENERAL, 65536);
    struct gv_loading loading = {.config = &config, .err = &errors};
    for (int i = 0; i < 2; i++) {
        gv_config_add_text(&loading, &config.tenant_models, item, "the item");
    }
    gv_config_check_tenant_models(&loading);
    struct gv_allowlist list = gv_allowlist_of(&config, gv_slice_text("a"));
    const struct gv_head head = {.headers = &type, .header_count = 1, .query = body};
    (void)gv_model_fields_check_json(body, accepts, &list);
    (void)gv_model_fields_check_form(&head, body, accepts, &list);
    gv_buf_clear(&errors);
    if (gv_buf_append(&errors, body) == GV_OK) {
        gv_model_fields_blank_in_error(&errors);
    }
    gv_config_drop_tenants(&config);
    gv_buf_deinit(&errors);
    return 0;
}
