/* differences.c - see differences.h. */
#include "grapevine/diagnosis/differences.h"

#include "grapevine/config/scope.h"

#define SHOWN_MAX 8 /* nodes in a note */

json_t *gv_differences_part(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == nullptr) {
        json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

void gv_differences_add_text(json_t *value, const char *text)
{
    if (text[0] != '\0') {
        json_object_set_new(value, text, json_true());
    }
}

/* ---- comparing ---- */

static json_t *value_of(const json_t *subject, const struct gv_report_agreeing_nodes *group)
{
    return group->nodes.count > 0 ? json_object_get(subject, group->nodes.items[0].text) : nullptr;
}

struct gv_report_agreeing_nodes_list gv_differences_group(struct gv_report_memory *memory,
                                                          json_t *subject)
{
    struct gv_report_agreeing_nodes_list groups = {};
    const char *node;
    json_t *value;
    json_object_foreach(subject, node, value)
    {
        size_t at = 0;
        while (at < groups.count && !json_equal(value_of(subject, &groups.items[at]), value)) {
            at++;
        }
        struct gv_report_agreeing_nodes group =
            at < groups.count ? groups.items[at] : (struct gv_report_agreeing_nodes){};
        gv_report_add_line(memory, &group.nodes, node);
        if (at == groups.count) {
            for (void *text = json_object_iter(value); text != nullptr;
                 text = json_object_iter_next(value, text)) {
                gv_report_add_line(memory, &group.values, json_object_iter_key(text));
            }
            GV_REPORT_APPEND(memory, &groups, &group);
        } else if (group.nodes.count > groups.items[0].nodes.count) {
            memmove(groups.items + 1, groups.items, at * sizeof group);
            groups.items[0] = group;
        } else {
            groups.items[at] = group;
        }
    }
    return groups;
}

static bool is_common(const json_t *subject, const struct gv_report_agreeing_nodes_list *groups,
                      const char *text)
{
    GV_EACH (group, *groups) {
        if (json_object_get(value_of(subject, group), text) == nullptr) {
            return false;
        }
    }
    return true;
}

bool gv_differences_compare(struct gv_report_memory *memory,
                            struct gv_report_differences *differences, const char *name,
                            const char *kind, json_t *subject)
{
    const struct gv_report_difference difference = {name, kind,
                                                    gv_differences_group(memory, subject)};
    if (difference.groups.count < 2) {
        return false;
    }
    GV_EACH (group, difference.groups) {
        struct gv_report_line_list uncommon = {};
        GV_EACH (value, group->values) {
            if (!is_common(subject, &difference.groups, value->text)) {
                GV_REPORT_APPEND(memory, &uncommon, value);
            }
        }
        group->values = uncommon;
    }
    GV_REPORT_APPEND(memory, &differences->differences, &difference);
    return true;
}

size_t gv_differences_fault_count(const struct gv_report_differences *differences)
{
    size_t count = 0;
    GV_EACH (difference, differences->differences) {
        count += gv_difference_is_fault(difference);
    }
    return count;
}

/* ---- options and keys ---- */

/* Objects by the name of an option. */
struct options {
    json_t *values;  /* subjects; of keys, their number */
    json_t *digests; /* subjects, of the nodes whose digests are comparable */
    json_t *kinds;   /* of the options that some node has set: versions may differ in defaults */
};

static void add_option_value(json_t *value, const char *name, const char *text)
{
    if (gv_option_scope(name) == GV_SCOPE_PRESENCE) {
        gv_differences_add_text(value, text[0] != '\0' ? "(given)" : "");
    } else if (!gv_option_is_unordered(name)) {
        gv_differences_add_text(value, text);
    } else {
        const char *separator = strcmp(name, "prefill") == 0 ? "," : " "; /* "URL PORT, URL" */
        while (*text != '\0') {
            size_t len = strcspn(text, separator);
            if (len > 0) {
                json_object_setn_new(value, text, len, json_true());
            }
            text += len + strspn(text + len, ", ");
        }
    }
}

static void add_texts(json_t *value, const struct gv_report_line_list *texts)
{
    GV_EACH (line, *texts) {
        gv_differences_add_text(value, line->text);
    }
}

/* false: the node has keys, but no digests of them that can be compared. */
static bool add_options(struct options *options, const char *node,
                        const struct gv_report_config *config, const char *digest_id)
{
    bool has_digests = digest_id[0] != '\0' && gv_text_is(config->digest_id, digest_id);
    bool has_keys = false;
    GV_EACH (option, config->options) {
        const char *name = option->name;
        enum gv_option_scope scope = gv_option_scope(name);
        bool is_key = option->secret;
        bool is_set =
            is_key ? !gv_text_is(option->value, "") : !gv_text_is(option->source, "default");
        if (scope == GV_SCOPE_NODE) {
            continue;
        }
        add_option_value(gv_differences_part(gv_differences_part(options->values, name), node),
                         name, gv_or_empty(option->value));
        if (is_key && has_digests) {
            add_texts(gv_differences_part(gv_differences_part(options->digests, name), node),
                      &option->digests);
        }
        if (is_set) {
            json_object_set_new(options->kinds, name,
                                json_string(is_key                      ? "keys"
                                            : scope == GV_SCOPE_WORKERS ? "workers"
                                                                        : "option"));
        }
        has_keys = has_keys || (is_key && is_set);
    }
    return has_digests || !has_keys;
}

static const char *digest_id_of(const struct gv_report_surveyed_node *node)
{
    return node->survey.config != nullptr ? gv_or_empty(node->survey.config->digest_id) : "";
}

/* The digest_id that most nodes have. "": none has one. */
static const char *usual_digest_id(const struct gv_report_surveyed_node_list *nodes)
{
    const char *usual = "";
    size_t most = 0;
    for (size_t i = 0; i < nodes->count && 2 * most <= nodes->count; i++) {
        const char *id = digest_id_of(&nodes->items[i]);
        size_t count = 0;
        GV_EACH (other, *nodes) {
            count += id[0] != '\0' && strcmp(digest_id_of(other), id) == 0;
        }
        usual = count > most ? id : usual;
        most = count > most ? count : most;
    }
    return usual;
}

static void add_ring(struct gv_report_memory *memory, json_t *value,
                     const struct gv_report_keys *ring)
{
    add_texts(value, &ring->keys);
    if (ring->encrypted) {
        gv_differences_add_text(value, gv_report_print(memory, "%s active", ring->active));
    }
}

struct gv_report_differences gv_differences_find(struct gv_report_memory *memory,
                                                 const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_report_differences found = {};
    struct options options = {gv_differences_open(memory), gv_differences_open(memory),
                              gv_differences_open(memory)};
    json_t *rings = gv_differences_open(memory);
    struct gv_report_line_list only_counted = {};
    const char *digest_id = usual_digest_id(nodes);
    GV_EACH (node, *nodes) {
        const struct gv_report_survey *survey = &node->survey;
        if (survey->config != nullptr &&
            !add_options(&options, node->node.name, survey->config, digest_id)) {
            gv_report_add_line(memory, &only_counted, node->node.name);
        }
        if (survey->keys != nullptr) {
            add_ring(memory, gv_differences_part(rings, node->node.name), survey->keys);
        }
    }
    const char *name;
    json_t *kind;
    json_object_foreach(options.kinds, name, kind)
    {
        if (!gv_differences_compare(memory, &found, name, json_string_value(kind),
                                    json_object_get(options.digests, name))) {
            (void)gv_differences_compare(memory, &found, name, json_string_value(kind),
                                         json_object_get(options.values, name));
        }
    }
    (void)gv_differences_compare(memory, &found, "mesh-keyring", "keys", rings);
    if (only_counted.count > 0) {
        gv_report_add_line(
            memory, &found.notes,
            gv_report_print(
                memory, "%s: API keys are only counted; digests need one mesh and one active key",
                gv_report_join(memory, &only_counted, SHOWN_MAX)));
    }
    return found;
}
