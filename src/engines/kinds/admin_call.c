/* admin_call.c - see admin_call.h. */
#include "grapevine/engines/admin_call.h"

#include "grapevine/api/path.h"
#include "grapevine/engines/engine.h"
#include <string.h>

#define NUMBER_DIGITS_MAX 9u

#define ENGINE_ROW(name) &gv_engine_##name,
static const struct gv_engine *const kinds[] = {GV_ENGINE_LIST(ENGINE_ROW) nullptr};
#undef ENGINE_ROW

/* ---- calls ---- */

static bool has_path(const struct gv_admin_call *call, const char *normal)
{
    size_t len = strlen(call->path);
    if (call->path[len - 1] == '/') {
        return strstr(normal, call->path) != nullptr;
    }
    return strlen(normal) >= len && strcmp(normal + strlen(normal) - len, call->path) == 0;
}

static const struct gv_admin_call *find_call(const struct gv_engine *engine, const char *method,
                                             const char *normal)
{
    for (const struct gv_admin_call *call = engine->admin_calls;
         call != nullptr && call->path != nullptr; call++) {
        if (strcmp(call->method != nullptr ? call->method : "POST", method) == 0 &&
            has_path(call, normal)) {
            return call;
        }
    }
    return nullptr;
}

struct gv_call_effects gv_admin_call_effects(const struct gv_engine *engine, const char *method,
                                             const char *target, struct gv_slice body)
{
    char normal[GV_PATH_BYTES_MAX];
    size_t path_bytes = strcspn(target, "?");
    if (!gv_path_normalise(gv_slice_of(target, path_bytes), normal)) {
        return (struct gv_call_effects){};
    }
    bool is_declared = engine != nullptr && engine->admin_calls != nullptr;
    const struct gv_admin_call *call = is_declared ? find_call(engine, method, normal) : nullptr;
    for (size_t i = 0; !is_declared && call == nullptr && kinds[i] != nullptr; i++) {
        call = find_call(kinds[i], method, normal);
    }
    struct gv_call_effects effects = call != nullptr ? call->effects : (struct gv_call_effects){};
    if (call != nullptr && call->refine != nullptr) {
        json_t *json = json_loadb((const char *)body.data, body.len, 0, nullptr);
        const char *query = target + path_bytes + (target[path_bytes] == '?' ? 1 : 0);
        call->refine(gv_slice_text(query), json, &effects);
        json_decref(json);
    }
    return effects;
}

bool gv_admin_call_is_false(const char *text)
{
    static const char *const words[] = {"false", "0", "no", "off", "f", "n"};
    for (size_t i = 0; text != nullptr && i < sizeof words / sizeof words[0]; i++) {
        if (gv_slice_equal_nocase(gv_slice_text(text), gv_slice_text(words[i]))) {
            return true;
        }
    }
    return false;
}

/* ---- ids ---- */

static const struct gv_id_form *find_form(const struct gv_engine *engine, enum gv_api api)
{
    for (const struct gv_id_form *form = engine->id_forms;
         form != nullptr && form->prefix != nullptr; form++) {
        if (strcmp(form->api, gv_api_get(api)->name) == 0) {
            return form;
        }
    }
    return nullptr;
}

const struct gv_id_form *gv_id_form_find(const struct gv_engine *engine, enum gv_api api)
{
    const struct gv_id_form *form = engine != nullptr ? find_form(engine, api) : nullptr;
    for (size_t i = 0; engine == nullptr && form == nullptr && kinds[i] != nullptr; i++) {
        form = find_form(kinds[i], api);
    }
    return form;
}

/* Read "-" and a number, which must be all of `text`. */
static bool read_prompt(struct gv_slice text, uint32_t *prompt)
{
    bool is_number = text.len > 1 && text.len <= 1 + NUMBER_DIGITS_MAX && text.data[0] == '-';
    uint32_t number = 0;
    for (size_t i = 1; is_number && i < text.len; i++) {
        is_number = text.data[i] >= '0' && text.data[i] <= '9';
        number = number * 10 + (uint32_t)(text.data[i] - '0');
    }
    *prompt = is_number ? number : *prompt;
    return is_number;
}

bool gv_id_form_matches(const struct gv_id_form *form, struct gv_slice id, struct gv_slice own,
                        uint32_t *prompt)
{
    *prompt = GV_ID_ALL_PROMPTS;
    if (own.len == 0 || gv_slice_equal(id, own)) {
        return own.len > 0;
    }
    size_t start = form != nullptr ? strlen(form->prefix) : 0;
    size_t end = start + own.len;
    if (form == nullptr || id.len < end || !gv_slice_starts_with(id, form->prefix) ||
        !gv_slice_equal(gv_slice_of(id.data + start, own.len), own)) {
        return false;
    }
    return id.len == end ||
           (form->is_numbered && read_prompt(gv_slice_of(id.data + end, id.len - end), prompt));
}
