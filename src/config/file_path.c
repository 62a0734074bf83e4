/* file_path.c - see file_path.h. */
#include "config/file_path.h"

#include <ctype.h>
#include <string.h>
#include <unistd.h>

/* Find the variable that `text` begins with. Returns the length of the reference, or 0 if there is
 * none. `*name` is empty for a form that only a shell knows, such as ~user or ${NAME:-default}. */
static size_t read_reference(const char *text, bool is_first, struct gv_slice *name)
{
    if (is_first && text[0] == '~') {
        *name = gv_slice_text(text[1] == '/' || text[1] == '\0' ? "HOME" : "");
        return 1;
    }
    if (text[0] != '$') {
        return 0;
    }
    bool has_braces = text[1] == '{';
    const char *start = text + (has_braces ? 2 : 1);
    size_t len = 0;
    while (isalnum((unsigned char)start[len]) || start[len] == '_') {
        len += 1;
    }
    *name = gv_slice_of(start, has_braces && start[len] != '}' ? 0 : len);
    if (has_braces) {
        return len + 3;
    }
    return len > 0 ? len + 1 : 0;
}

/* Returns why `path` cannot be expanded, or NULL. */
static const char *expand(char **environment, const char *path, char *out, size_t room)
{
    size_t used = 0;
    out[0] = '\0';
    for (const char *at = path; *at != '\0';) {
        struct gv_slice name = gv_slice_of(at, 0);
        struct gv_slice piece = gv_slice_of(at, 1);
        size_t len = read_reference(at, at == path, &name);
        if (len > 0) {
            char variable[PATH_MAX];
            if (name.len == 0) {
                return "only ~/, $NAME and ${NAME} are expanded";
            }
            (void)gv_slice_copy_text(name, variable, sizeof variable);
            const char *value = gv_config_variable(environment, variable);
            if (value == NULL || value[0] == '\0') {
                return *at == '~' ? "HOME is not set" : "a variable in it is empty or not set";
            }
            piece = gv_slice_text(value);
        }
        if (!gv_slice_copy_text(piece, out + used, room - used)) {
            return "it would be too long when expanded";
        }
        used += piece.len;
        at += len > 0 ? len : 1;
    }
    return NULL;
}

bool gv_file_path_expand(struct gv_loading *loading, const struct gv_option *option,
                         struct gv_slice value, const char *named, char expanded[PATH_MAX])
{
    char written[PATH_MAX];
    if ((!option->has_paths && option->type != GV_OPTION_KEY_FILE) ||
        !gv_slice_copy_text(value, written, sizeof written)) {
        return false;
    }
    const char *equals = option->inner_separators != NULL ? strchr(written, '=') : NULL;
    size_t start = equals != NULL ? (size_t)(equals - written) + 1 : 0;
    memcpy(expanded, written, start);
    const char *why =
        expand(loading->environment, written + start, expanded + start, PATH_MAX - start);
    if (why == NULL && strcmp(expanded, written) == 0) {
        return false;
    }
    if (why == NULL && access(written + start, F_OK) == 0) {
        why = "a file or folder of this very name exists";
    }
    /* The value is not shown, since it may be a key that was given in place of its file. */
    if (why != NULL) {
        gv_config_notice(loading,
                         "WARNING: %s: the path is taken literally, since %s; if that is not "
                         "meant, write the full path",
                         named, why);
    }
    return why == NULL;
}
