/* differences.c - see differences.h. */
#include "grapevine/diagnosis/differences.h"

#include "grapevine/config/scope.h"

#define SHOWN_MAX 8 /* nodes in a note */

void gv_differences_add_text(json_t *value, json_t *text)
{
    if (json_string_length(text) > 0) {
        json_object_set_new(value, json_string_value(text), json_true());
    }
    json_decref(text);
}

/* ---- comparing ---- */

json_t *gv_differences_group(json_t *subject)
{
    json_t *groups = json_array();
    const char *node;
    json_t *value;
    json_object_foreach(subject, node, value)
    {
        size_t at = 0;
        while (at < json_array_size(groups) &&
               !json_equal(json_object_get(json_array_get(groups, at), "value"), value)) {
            at++;
        }
        if (at == json_array_size(groups)) {
            json_array_append_new(groups, json_pack("{s:[], s:O}", "nodes", "value", value));
        }
        json_t *group = json_array_get(groups, at);
        json_t *nodes = json_object_get(group, "nodes");
        json_array_append_new(nodes, json_string(node));
        if (json_array_size(nodes) >
            json_array_size(json_object_get(json_array_get(groups, 0), "nodes"))) {
            json_array_insert(groups, 0, group);
            json_array_remove(groups, at + 1);
        }
    }
    return groups;
}

/* The texts of `value` that some group lacks. */
static json_t *uncommon_texts(json_t *value, const json_t *groups)
{
    json_t *texts = json_array();
    const char *text;
    json_t *unused;
    json_object_foreach(value, text, unused)
    {
        bool is_common = true;
        for (size_t i = 0; is_common && i < json_array_size(groups); i++) {
            is_common =
                json_object_get(json_object_get(json_array_get(groups, i), "value"), text) != NULL;
        }
        if (!is_common) {
            json_array_append_new(texts, json_string(text));
        }
    }
    return texts;
}

bool gv_differences_compare(struct gv_differences *differences, const char *name, const char *kind,
                            json_t *subject)
{
    json_t *groups = gv_differences_group(subject);
    bool differs = json_array_size(groups) > 1;
    if (differs) {
        json_t *shown = json_array();
        size_t at;
        json_t *group;
        json_array_foreach(groups, at, group)
        {
            json_array_append_new(
                shown, json_pack("{s:O, s:o}", "nodes", json_object_get(group, "nodes"), "values",
                                 uncommon_texts(json_object_get(group, "value"), groups)));
        }
        json_array_append_new(differences->list, json_pack("{s:s, s:s, s:o}", "name", name, "kind",
                                                           kind, "groups", shown));
        differences->fault_count += strcmp(kind, "option") == 0 || strcmp(kind, "keys") == 0;
    }
    json_decref(groups);
    return differs;
}

/* `nodes` is moved. */
static void add_note(struct gv_differences *differences, const char *text, json_t *nodes)
{
    if (json_array_size(nodes) > 0) {
        json_array_append_new(differences->notes,
                              json_sprintf("%s: %s", gv_json_join(nodes, SHOWN_MAX).text, text));
    }
    json_decref(nodes);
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
        gv_differences_add_text(value, json_string(text[0] != '\0' ? "(given)" : ""));
    } else if (!gv_option_is_unordered(name)) {
        gv_differences_add_text(value, json_string(text));
    } else {
        const char *separator = strcmp(name, "prefill") == 0 ? "," : " "; /* "URL PORT, URL" */
        while (*text != '\0') {
            size_t len = strcspn(text, separator);
            gv_differences_add_text(value, json_stringn(text, len));
            text += len + strspn(text + len, ", ");
        }
    }
}

static void add_texts(json_t *value, const json_t *texts)
{
    for (size_t i = 0; i < json_array_size(texts); i++) {
        gv_differences_add_text(value, json_incref(json_array_get(texts, i)));
    }
}

/* false: the node has keys, but no digests of them that can be compared. */
static bool add_options(struct options *options, const char *node, const json_t *config,
                        const char *digest_id)
{
    bool has_digests =
        digest_id[0] != '\0' && strcmp(gv_json_text(config, "digest_id"), digest_id) == 0;
    bool has_keys = false;
    size_t at;
    json_t *option;
    json_array_foreach(json_object_get(config, "options"), at, option)
    {
        const char *name = gv_json_text(option, "name");
        enum gv_option_scope scope = gv_option_scope(name);
        bool is_key = json_is_true(json_object_get(option, "secret"));
        bool is_set = is_key ? gv_json_text(option, "value")[0] != '\0'
                             : strcmp(gv_json_text(option, "source"), "default") != 0;
        if (scope == GV_SCOPE_NODE) {
            continue;
        }
        add_option_value(gv_json_child(gv_json_child(options->values, name), node), name,
                         gv_json_text(option, "value"));
        if (is_key && has_digests) {
            add_texts(gv_json_child(gv_json_child(options->digests, name), node),
                      json_object_get(option, "digests"));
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

/* The digest_id that most nodes have; borrowed. "": none has one. */
static const char *usual_digest_id(const json_t *nodes)
{
    const char *usual = "";
    size_t most = 0;
    for (size_t i = 0; i < json_array_size(nodes) && 2 * most <= json_array_size(nodes); i++) {
        const char *id =
            gv_json_text(json_object_get(json_array_get(nodes, i), "config"), "digest_id");
        size_t count = 0;
        for (size_t k = 0; id[0] != '\0' && k < json_array_size(nodes); k++) {
            count += strcmp(gv_json_text(json_object_get(json_array_get(nodes, k), "config"),
                                         "digest_id"),
                            id) == 0;
        }
        usual = count > most ? id : usual;
        most = count > most ? count : most;
    }
    return usual;
}

static void read_ring(json_t *value, const json_t *answer)
{
    add_texts(value, json_object_get(answer, "keys"));
    if (json_is_true(json_object_get(answer, "encrypted"))) {
        gv_differences_add_text(value, json_sprintf("%s active", gv_json_text(answer, "active")));
    }
}

void gv_differences_init(struct gv_differences *differences, const json_t *nodes)
{
    *differences = (struct gv_differences){.list = json_array(), .notes = json_array()};
    struct options options = {json_object(), json_object(), json_object()};
    json_t *rings = json_object();
    json_t *only_counted = json_array();
    const char *digest_id = usual_digest_id(nodes);
    const char *name;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const json_t *config = json_object_get(node, "config");
        name = gv_json_text(node, "name");
        if (!add_options(&options, name, config, digest_id)) {
            json_array_append_new(only_counted, json_string(name));
        }
        if (json_object_get(node, "keys") != NULL) {
            read_ring(gv_json_child(rings, name), json_object_get(node, "keys"));
        }
    }
    json_t *kind;
    json_object_foreach(options.kinds, name, kind)
    {
        if (!gv_differences_compare(differences, name, json_string_value(kind),
                                    json_object_get(options.digests, name))) {
            (void)gv_differences_compare(differences, name, json_string_value(kind),
                                         json_object_get(options.values, name));
        }
    }
    (void)gv_differences_compare(differences, "mesh-keyring", "keys", rings);
    add_note(differences, "API keys are only counted; digests need one mesh and one active key",
             only_counted);
    json_decref(rings);
    json_decref(options.values);
    json_decref(options.digests);
    json_decref(options.kinds);
}

void gv_differences_deinit(struct gv_differences *differences)
{
    json_decref(differences->list);
    json_decref(differences->notes);
}
