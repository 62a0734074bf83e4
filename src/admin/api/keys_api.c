/*
 * keys_api.c - the key ring of this node over HTTP: the ids of its keys, and the steps of a
 * rotation.
 *
 * A new key arrives sealed under one that this node has; keys are never sent out. A change needs an
 * API key even where nothing else does.
 */
#include "admin/admin_internal.h"
#include "admin/json_input.h"
#include "grapevine/mesh/keys.h"

static const char *id_text(struct gv_report_memory *memory, struct gv_key_id id)
{
    char text[GV_KEY_ID_TEXT_BYTES];
    return gv_report_string(memory, gv_key_id_format(id, text));
}

struct gv_report_keys gv_keys_api_report(struct gv_report_memory *memory,
                                         const struct gv_admin_parts *parts)
{
    struct gv_mesh_keys keys;
    gv_mesh_keys_list(parts->mesh, &keys);
    struct gv_report_keys report = {
        .node = parts->shared->node_name,
        .encrypted = keys.count > 0,
        .applied = keys.applied,
        .active = id_text(memory, keys.active),
        .fingerprint = id_text(memory, keys.fingerprint),
    };
    for (uint32_t i = 0; i < keys.count; i++) {
        gv_report_add_line(memory, &report.keys, id_text(memory, keys.ids[i]));
    }
    return report;
}

void gv_keys_api_list(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                      struct gv_response *response)
{
    (void)request;
    struct gv_report_keys report = gv_keys_api_report(&response->memory, parts);
    GV_RESPOND(response, 200, keys, &report);
}

/* Copy the text `name` of the body; false when the response is a problem. */
static bool read_member(const struct gv_admin_request *request, const char *name, char *value,
                        size_t size, struct gv_response *response)
{
    if (gv_principal_is_stranger(&request->principal)) {
        gv_response_problem(
            response, GV_PROBLEM_FORBIDDEN,
            "the key ring is changed only with a key, such as the one in " GV_OPERATOR_KEY_FILE
            " in the node's state directory");
        return false;
    }
    json_t *body = gv_request_json(request, response);
    if (body == NULL) {
        return false;
    }
    const json_t *given = gv_json_input_find(body, name);
    bool fits = json_is_string(given) && gv_slice_copy_text(gv_json_input_text(given), value, size);
    if (!fits) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD,
                            "the body must be an object with the string '%s'", name);
    }
    json_decref(body);
    return fits;
}

static void respond(struct gv_response *response, enum gv_err err, struct gv_key_id id,
                    const char *done)
{
    char text[GV_KEY_ID_TEXT_BYTES];
    (void)gv_key_id_format(id, text);
    if (err == GV_OK) {
        struct gv_report_key_step step = {.key = text, .status = done};
        GV_RESPOND(response, 200, key_step, &step);
    } else if (err == GV_EMISMATCH) {
        gv_response_problem(response, GV_PROBLEM_KEY_STEP, "this node has no --mesh-keyring");
    } else if (err == GV_ENOTFOUND) {
        gv_response_problem(response, GV_PROBLEM_KEY_STEP, "%s: this node does not have the key",
                            text);
    } else if (err == GV_EREFUSED) {
        gv_response_problem(response, GV_PROBLEM_KEY_STEP,
                            "%s is in use here; use another one first", text);
    } else if (err == GV_EFULL) {
        gv_response_problem(response, GV_PROBLEM_KEY_STEP, "the ring is full; retire a key first");
    } else if (err == GV_EINVAL || err == GV_EAUTH) {
        gv_response_problem(response, GV_PROBLEM_KEY_STEP, "this is no key sealed for this node");
    } else { /* GV_EIO, GV_ENOMEM */
        gv_response_problem(
            response, GV_PROBLEM_INTERNAL,
            "the key ring file was not written: %s; rotate a read-only one by 'vinectl keys edit'",
            gv_err_text(err));
    }
}

void gv_keys_api_install(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response)
{
    char sealed[GV_KEY_SEALED_TEXT];
    struct gv_key_id id;
    if (read_member(request, "sealed", sealed, sizeof sealed, response)) {
        enum gv_err err = gv_mesh_keys_install(parts->mesh, gv_slice_text(sealed), &id);
        if (err == GV_ENOTFOUND) {
            gv_response_problem(response, GV_PROBLEM_KEY_STEP,
                                "it is sealed under a key that this node does not have");
        } else {
            respond(response, err, id, "installed");
        }
    }
}

/* A node that has retired the key already is no error, so an interrupted step can be repeated on
 * all nodes. */
static enum gv_err retire(struct gv_mesh *mesh, struct gv_key_id id)
{
    enum gv_err err = gv_mesh_keys_retire(mesh, id);
    return err == GV_ENOTFOUND ? GV_OK : err;
}

static void change(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   struct gv_response *response,
                   enum gv_err (*how)(struct gv_mesh *, struct gv_key_id), const char *done)
{
    char text[GV_KEY_ID_TEXT_BYTES];
    struct gv_key_id id;
    if (!read_member(request, "id", text, sizeof text, response)) {
        return;
    }
    if (gv_key_id_parse(gv_slice_text(text), &id) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD, "'id' must be 16 hex digits");
        return;
    }
    respond(response, how(parts->mesh, id), id, done);
    gv_own_keys_follow_ring(parts->own_keys);
}

void gv_keys_api_use(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                     struct gv_response *response)
{
    change(parts, request, response, gv_mesh_keys_use, "in use");
}

void gv_keys_api_retire(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    change(parts, request, response, retire, "retired");
}
