/* api.c - see api.h and route.h. */
#include "api/formats/format.h"
#include "grapevine/api/path.h"
#include "grapevine/http/splice.h"

#define DECLARATION(upper, lower) extern const struct gv_api_spec gv_api_##lower;
#define ROW(upper, lower)         &gv_api_##lower,

GV_API_LIST(DECLARATION)

const struct gv_api_spec *const gv_api_specs[GV_API_COUNT] = {GV_API_LIST(ROW)};

/* Does `path` match the pattern `row`, which may have one "{id}" or a final '*'? */
static bool fits(const char *row, struct gv_slice path)
{
    size_t at = 0;
    for (; at < path.len && row[at] != '{' && row[at] != '*'; at++) {
        if (row[at] == '\0' || (uint8_t)row[at] != path.data[at]) {
            return false;
        }
    }
    struct gv_slice rest = gv_slice_of(path.data + at, path.len - at);
    if (rest.len == 0 || row[at] == '*') {
        return rest.len > 0 || row[at] == '\0';
    }
    const uint8_t *slash = memchr(rest.data, '/', rest.len);
    size_t id_len = slash == NULL ? rest.len : (size_t)(slash - rest.data);
    return gv_path_is_id(gv_slice_of(rest.data, id_len)) &&
           gv_slice_is(gv_slice_of(rest.data + id_len, rest.len - id_len),
                       row + at + strlen("{id}"));
}

/* Return the first row that matches `path`. If none does, return NULL with `*api` set to OTHER. */
static const struct gv_api_path *find_row(struct gv_slice path, enum gv_api *api)
{
    for (int i = 0; i < GV_API_COUNT; i++) {
        *api = (enum gv_api)i;
        for (const struct gv_api_path *row = gv_api_specs[i]->paths; row->path != NULL; row++) {
            if (fits(row->path, path)) {
                return row;
            }
        }
    }
    return NULL;
}

bool gv_api_find(struct gv_slice path, enum gv_api *api)
{
    return find_row(path, api) != NULL;
}

enum gv_api gv_api_of_method(enum gv_api api, enum gv_method method)
{
    return method != GV_METHOD_POST && gv_api_get(api)->passes_other_methods ? GV_API_OTHER : api;
}

bool gv_api_is_open_to_tenants(const struct gv_head *head)
{
    enum gv_api api;
    const struct gv_api_path *row = find_row(head->path, &api);
    return row != NULL && (row->tenant_methods & 1u << head->method) != 0 &&
           (head->query.len == 0 || (row->tenant_methods & NO_QUERY) == 0);
}

const struct gv_api_path *gv_route_of(enum gv_method method, struct gv_slice path)
{
    static const struct gv_api_path unknown = {"", NONE, UNKNOWN_WORK};
    static const struct gv_api_path light = {"", NONE, NOTHING};
    enum gv_api api;
    if (method != GV_METHOD_POST) {
        return &light;
    }
    const struct gv_api_path *row = find_row(path, &api);
    return row != NULL ? row : &unknown;
}

bool gv_route_depends_on_model(const struct gv_api_path *route)
{
    return (route->tenant_methods & (POST | ANY_MODEL)) == POST;
}

const char *gv_api_default_path(void)
{
    return gv_api_specs[0]->paths[0].path;
}

static bool is_alternate(const struct gv_api_spec *spec, const char *engine)
{
    return spec->alternate_engine != NULL && strcmp(spec->alternate_engine, engine) == 0;
}

struct gv_slice gv_api_engine_path(enum gv_api api, const char *engine, struct gv_slice path)
{
    const struct gv_api_spec *spec = gv_api_get(api);
    return is_alternate(spec, engine) ? gv_slice_text(spec->alternate_path) : path;
}

bool gv_api_rewrites(enum gv_api api, const char *engine, struct gv_slice request)
{
    const struct gv_api_spec *spec = gv_api_get(api);
    struct gv_slice value;
    return spec->rewrite != NULL && (spec->verbatim_member == NULL || is_alternate(spec, engine) ||
                                     !gv_splice_find(request, spec->verbatim_member, &value));
}

const char *gv_api_bare_id(const char *id)
{
    for (int i = 0; i < GV_API_COUNT; i++) {
        const struct gv_api_spec *spec = gv_api_specs[i];
        if (spec->is_prefix_added && strncmp(id, spec->id_prefix, strlen(spec->id_prefix)) == 0) {
            id += strlen(spec->id_prefix);
        }
    }
    return id;
}
