/* fuzz_limit_file.c - SMG's file of limits. It is refused, or gives rules that can be used. */
#include "config/limit_file.h"
#include "driver.h"
#include "grapevine/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char path[] = "limits.yaml";
    static struct gv_config config = {.limit_file = path};
    struct gv_limit_rule rule;
    struct gv_buf errors;
    struct gv_buf rules;
    gv_buf_init(&errors, GV_MEM_GENERAL, 65536);
    gv_buf_init(&rules, GV_MEM_GENERAL, 1024 * sizeof rule);
    struct gv_loading loading = {.config = &config, .err = &errors};
    gv_limit_file_parse(&loading, gv_slice_of(data, size), &rules);
    GV_ASSERT(loading.is_bad || rules.len > 0);
    for (size_t at = 0; at < rules.len; at += sizeof rule) {
        memcpy(&rule, rules.data + at, sizeof rule);
        GV_ASSERT(rule.tenant[0] != '\0' && rule.most > 0 && rule.most <= GV_LIMIT_MOST);
        GV_ASSERT(rule.is_prefix || rule.model[0] != '\0');
    }
    gv_buf_deinit(&rules);
    gv_buf_deinit(&errors);
    return 0;
}
