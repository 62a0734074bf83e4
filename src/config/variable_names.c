/* variable_names.c - finds variables whose names are nearly those of options. */
#include "config/config_internal.h"

#include <ctype.h>
#include <string.h>

/* The name in upper case, with '_' for '-', and without blanks and bytes that are not ASCII, such
 * as the byte-order mark of the file that it came from. false: it is too long for an option's. */
static bool normalise(struct gv_slice name, char normal[GV_OPTION_NAME_BYTES])
{
    size_t len = 0;
    for (size_t i = 0; i < name.len && len < GV_OPTION_NAME_BYTES; i++) {
        if (name.data[i] > ' ' && name.data[i] < 0x7f) {
            normal[len++] = (char)(name.data[i] == '-' ? '_' : toupper(name.data[i]));
        }
    }
    if (len == GV_OPTION_NAME_BYTES) {
        return false;
    }
    normal[len] = '\0';
    return true;
}

/* The variable that sets what `normal` names; false: it names nothing. Aliases of flags are no
 * variables, but people expect them to be. */
static bool find_meant(const char *normal, char meant[GV_OPTION_NAME_BYTES], bool *has_keys)
{
    static const char prefix[] = "GRAPEVINE_";
    char flag[GV_OPTION_NAME_BYTES] = "";
    if (strncmp(normal, prefix, sizeof prefix - 1) != 0) {
        return false;
    }
    for (size_t i = 0; normal[sizeof prefix - 1 + i] != '\0'; i++) {
        flag[i] = (char)tolower((unsigned char)normal[sizeof prefix - 1 + i]);
    }
    const struct gv_option *option = gv_option_find(gv_slice_text(flag));
    *has_keys = gv_option_guards_inference(option);
    if (option != NULL) {
        gv_option_variable(option, meant);
        return true;
    }
    (void)snprintf(meant, GV_OPTION_NAME_BYTES, "GRAPEVINE_CONFIG");
    return strcmp(flag, "config") == 0;
}

void gv_config_check_variables(struct gv_loading *loading, char **environment)
{
    for (char **at = environment; at != NULL && *at != NULL; at++) {
        struct gv_slice name = gv_slice_of(*at, strcspn(*at, "="));
        char normal[GV_OPTION_NAME_BYTES] = "";
        char meant[GV_OPTION_NAME_BYTES];
        bool has_keys;
        if (normalise(name, normal) && find_meant(normal, meant, &has_keys) &&
            !gv_slice_is(name, meant)) {
            loading->lost_keys = has_keys ? "a misspelled variable" : loading->lost_keys;
            gv_config_notice(loading, "WARNING: the variable '%.*s' has no effect; name it %s",
                             (int)name.len, *at, meant);
        }
    }
}
