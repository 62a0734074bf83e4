/*
 * fuzz_model_rule.c - a rule as JSON, from the admin API or models.json: what is accepted makes a
 * table, and reads the same after it was written.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "mesh/sync/rule_forms.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *json = json_loadb((const char *)data, size, 0, NULL);
    struct gv_name_rule rule = {0}, again = {0};
    char why[GV_NAMES_WHY_BYTES];
    if (gv_rule_read(json, &rule, why)) {
        struct gv_names *names;
        GV_ASSERT(gv_names_new(&rule, 1, &names) == GV_OK);
        json_t *written = gv_rule_json(gv_names_get(names, 0));
        GV_ASSERT(gv_rule_read(written, &again, why));
        json_t *rewritten = gv_rule_json(&again);
        GV_ASSERT(json_equal(written, rewritten));
        json_decref(rewritten);
        json_decref(written);
        gv_names_free(names);
    }
    json_decref(json);
    return 0;
}
