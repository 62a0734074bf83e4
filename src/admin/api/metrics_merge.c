/*
 * metrics_merge.c - see metrics_merge.h.
 */
#include "admin/api/metrics_merge.h"

#include "admin/admin_internal.h"
#include "grapevine/base/text.h"

#include <string.h>

struct gv_metrics_group {
    char name[GV_METRICS_MERGE_NAME_MAX];
    struct gv_buf head; /* its HELP and TYPE lines */
    struct gv_buf samples;
    bool has_help;
    bool has_type;
};

void gv_metrics_merge_init(struct gv_metrics_merge *merge)
{
    *merge = (struct gv_metrics_merge){.groups = NULL};
    gv_map_init(&merge->by_name, GV_MEM_GENERAL, GV_METRICS_MERGE_NAMES_MAX, NULL);
}

void gv_metrics_merge_deinit(struct gv_metrics_merge *merge)
{
    for (uint32_t i = 0; i < merge->count; i++) {
        gv_buf_deinit(&merge->groups[i]->head);
        gv_buf_deinit(&merge->groups[i]->samples);
        gv_mem_free(GV_MEM_GENERAL, merge->groups[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, merge->groups);
    gv_map_deinit(&merge->by_name);
}

/* ---- groups ---- */

static enum gv_err add_group(struct gv_metrics_merge *merge, const char *name,
                             struct gv_metrics_group **added)
{
    struct gv_metrics_group **groups =
        gv_mem_resize(GV_MEM_GENERAL, merge->groups, (merge->count + 1) * sizeof(*groups));
    if (groups == NULL) {
        return GV_ENOMEM;
    }
    merge->groups = groups;
    struct gv_metrics_group *group = gv_mem_new(GV_MEM_GENERAL, sizeof *group);
    if (group == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = gv_map_put(&merge->by_name, gv_slice_text(name), group);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, group);
        return err;
    }
    gv_slice_copy_text(gv_slice_text(name), group->name, sizeof group->name);
    gv_buf_init(&group->head, GV_MEM_BUFFER, GV_RESPONSE_BYTES_MAX);
    gv_buf_init(&group->samples, GV_MEM_BUFFER, GV_RESPONSE_BYTES_MAX);
    groups[merge->count++] = group;
    *added = group;
    return GV_OK;
}

/* `*group` is NULL when there are too many. */
static enum gv_err group_of(struct gv_metrics_merge *merge, const char *name,
                            struct gv_metrics_group **group)
{
    *group = gv_map_find(&merge->by_name, gv_slice_text(name));
    if (*group != NULL || merge->count == GV_METRICS_MERGE_NAMES_MAX) {
        return GV_OK;
    }
    return add_group(merge, name, group);
}

/* ---- lines ---- */

/* Take a name from the front of `rest`, with '_' for colons. false: there is none. */
static bool take_name(struct gv_slice *rest, char name[GV_METRICS_MERGE_NAME_MAX])
{
    size_t len = 0;
    while (len < rest->len && len < GV_METRICS_MERGE_NAME_MAX - 1) {
        char c = (char)rest->data[len];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || c == ':';
        if (!is_letter && (len == 0 || c < '0' || c > '9')) {
            break;
        }
        name[len++] = c == ':' ? '_' : c;
    }
    name[len] = '\0';
    *rest = gv_slice_of(rest->data + len, rest->len - len);
    return len > 0;
}

/* "# HELP name text" or "# TYPE name type"; other comments are dropped. */
static enum gv_err add_comment(struct gv_metrics_merge *merge, struct gv_slice line,
                               struct gv_metrics_group **group)
{
    static const size_t word_len = sizeof "# HELP " - 1;
    char name[GV_METRICS_MERGE_NAME_MAX];
    bool is_help = gv_slice_starts_with(line, "# HELP ");
    if (!is_help && !gv_slice_starts_with(line, "# TYPE ")) {
        return GV_OK;
    }
    struct gv_slice rest = gv_slice_of(line.data + word_len, line.len - word_len);
    if (!take_name(&rest, name)) {
        return GV_OK;
    }
    enum gv_err err = group_of(merge, name, group);
    bool *has = *group == NULL ? NULL : is_help ? &(*group)->has_help : &(*group)->has_type;
    if (err != GV_OK || has == NULL || *has) {
        return err;
    }
    *has = true;
    return gv_buf_append_format(&(*group)->head, "# %s %s%.*s\n", is_help ? "HELP" : "TYPE", name,
                                (int)rest.len, (const char *)rest.data);
}

/* "name value" or "name{label="x"} value". `group` is that of the last comment: a histogram has
 * samples with longer names. */
static enum gv_err add_sample(struct gv_metrics_merge *merge, struct gv_slice line,
                              struct gv_metrics_group *group, const char *worker)
{
    char name[GV_METRICS_MERGE_NAME_MAX];
    struct gv_slice rest = line;
    if (!take_name(&rest, name) || rest.len < 2 || (rest.data[0] != '{' && rest.data[0] != ' ')) {
        return GV_OK;
    }
    if (group == NULL || strncmp(name, group->name, strlen(group->name)) != 0) {
        enum gv_err err = group_of(merge, name, &group);
        if (err != GV_OK || group == NULL) {
            return err;
        }
    }
    bool has_braces = rest.data[0] == '{';
    rest = has_braces ? gv_slice_of(rest.data + 1, rest.len - 1) : rest;
    const char *between = !has_braces ? "}" : rest.data[0] == '}' ? "" : ",";
    return gv_buf_append_format(&group->samples, "%s{worker_addr=\"%s\"%s%.*s\n", name, worker,
                                between, (int)rest.len, (const char *)rest.data);
}

enum gv_err gv_metrics_merge_add(struct gv_metrics_merge *merge, struct gv_slice page,
                                 const char *worker)
{
    struct gv_metrics_group *group = NULL;
    enum gv_err err = GV_OK;
    while (page.len > 0 && err == GV_OK) {
        struct gv_slice line = gv_text_take_line(&page);
        line.len -= line.len > 0 && line.data[line.len - 1] == '\r' ? 1 : 0;
        line = gv_slice_trim(line);
        if (line.len > 0 && memchr(line.data, '\0', line.len) == NULL) {
            err = line.data[0] == '#' ? add_comment(merge, line, &group)
                                      : add_sample(merge, line, group, worker);
        }
    }
    return err;
}

enum gv_err gv_metrics_merge_write(const struct gv_metrics_merge *merge, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; i < merge->count && err == GV_OK; i++) {
        const struct gv_metrics_group *group = merge->groups[i];
        if (group->samples.len > 0) {
            err = gv_buf_append(out, gv_buf_slice(&group->head));
            err = err == GV_OK ? gv_buf_append(out, gv_buf_slice(&group->samples)) : err;
        }
    }
    return err;
}
