/* contenders.c - reads the name of a contender. See lab.h. */
#include "grapevine/routing/fingerprint.h"
#include "lab.h"
#include <stdio.h>

static bool is_policy(const char *name)
{
    for (const char *const *at = gv_policy_names(); *at != NULL; at++) {
        if (strcmp(*at, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Cut off `mark` and the number behind it; `none` if there is no mark. False: not a valid number.
 */
static bool cut_number(char *text, char mark, uint32_t none, uint32_t max, uint32_t *number)
{
    char *at = strchr(text, mark);
    *number = none;
    if (at == NULL) {
        return true;
    }
    uint64_t value = 0;
    *at = '\0';
    if (!gv_slice_to_u64(gv_slice_text(at + 1), &value) || value < 1 || value > max) {
        return false;
    }
    *number = (uint32_t)value;
    return true;
}

/* Cut off `end`. False: the text has another. */
static bool cut_end(char *text, const char *end)
{
    size_t from = strlen(text) > strlen(end) ? strlen(text) - strlen(end) : 0;
    bool has_end = strcmp(text + from, end) == 0;
    if (has_end) {
        text[from] = '\0';
    }
    return has_end;
}

bool lab_contender_parse(const char *text, struct lab_contender *contender)
{
    char name[LAB_NAME_BYTES];
    *contender = (struct lab_contender){.routers = 0};
    if (strlen(text) >= sizeof name) {
        return false;
    }
    (void)snprintf(contender->name, sizeof contender->name, "%s", text);
    (void)snprintf(name, sizeof name, "%s", text);
    if (!cut_number(name, '@', 0, LAB_ROUTERS_MAX, &contender->routers)) {
        return false;
    }
    bool is_off = cut_end(name, "/off");
    char *colon = strchr(name, ':');
    if (colon != NULL && gv_assignment_parse(colon + 1, &contender->assignment)) {
        *colon = '\0';
    }
    if (!cut_number(name, ':', 4, GV_FINGERPRINTS_MAX, &contender->hash_blocks) ||
        !is_policy(name)) {
        return false;
    }
    contender->has_admission = !is_off && strcmp(name, "prefix_cost") == 0;
    (void)snprintf(contender->policy, sizeof contender->policy, "%s", name);
    return true;
}
