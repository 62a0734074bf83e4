/* references.c - see references.h. The places are those of OpenAI's and Anthropic's SDKs. */
#include "grapevine/api/references.h"

#include "api/request/json_place.h"

enum place : uint8_t {
    BODY = GV_PLACE_BODY,
    INPUT,
    ITEM,
    ITEM_ID,
    ITEM_TYPE,
    ITEM_ROLE,
    ITEM_CONTENT,
    ITEM_SECRET,
    PART,  /* a message, a part of one or a tool, or a list of them */
    NAMED, /* an id, a list of ids, or an object with an "id" */
    VARIABLES
};

/* clang-format off */
static const struct gv_place_step steps[] = {
    {BODY, "input", INPUT},
    {BODY, "messages", PART},
    {BODY, "system", PART},
    {BODY, "tools", PART},
    {BODY, "images", PART},
    {BODY, "mask", PART},
    {BODY, "conversation", NAMED},
    {BODY, "container", NAMED},
    {BODY, "prompt", VARIABLES},
    {VARIABLES, "id", NAMED},
    {VARIABLES, "variables", VARIABLES},
    {VARIABLES, "*", PART},
    {INPUT, "[]", ITEM},
    {ITEM, "id", ITEM_ID},
    {ITEM, "type", ITEM_TYPE},
    {ITEM, "role", ITEM_ROLE},
    {ITEM, "content", ITEM_CONTENT},
    {ITEM, "encrypted_content", ITEM_SECRET},
    {ITEM, "output", PART},
    {ITEM, "tools", PART},
    {ITEM, "environment", PART},
    {ITEM, "container_id", NAMED},
    {ITEM_CONTENT, "[]", PART},
    {PART, "[]", PART},
    {PART, "content", PART},
    {PART, "source", PART},
    {PART, "file", PART},
    {PART, "environment", PART},
    {PART, "input_image_mask", PART},
    {PART, "audio", NAMED},
    {PART, "container", NAMED},
    {PART, "container_id", NAMED},
    {PART, "file_id", NAMED},
    {PART, "file_ids", NAMED},
    {PART, "vector_store_ids", NAMED},
    {NAMED, "[]", NAMED},
    {NAMED, "id", NAMED},
    {NAMED, "file_ids", NAMED},
    {},
};
/* clang-format on */

#define ITEM_DEPTH 2

/* An item of the Responses API. Of a repeated member, providers take the last. */
struct item {
    struct gv_slice id, type; /* raw values; empty if absent or null */
    bool has_role;
    bool has_content;
    bool has_secret;
};

struct search {
    struct gv_places places;
    struct item item;
    gv_reference_fn visit;
    void *owner;
};

static void report(const struct search *search, struct gv_slice value, bool is_bare)
{
    uint8_t id[GV_STORED_ID_BYTES_MAX];
    bool fits = value.data[0] == '"' && value.len - 2 <= sizeof id;
    size_t len = fits ? gv_escape_decode(gv_slice_of(value.data + 1, value.len - 2), id) : 0;
    search->visit(search->owner, gv_slice_of(id, len), is_bare);
}

/* Does the item have all that the model gets to see of it? Calls of tools that run at the provider
 * do not, and neither does any type that is added later. */
static bool is_whole(const struct item *item)
{
    static const char *const types[] = {"\"message\"",
                                        "\"function_call\"",
                                        "\"function_call_output\"",
                                        "\"custom_tool_call\"",
                                        "\"custom_tool_call_output\"",
                                        "\"computer_call_output\"",
                                        "\"local_shell_call_output\"",
                                        "\"shell_call_output\"",
                                        "\"apply_patch_call_output\""};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (gv_escape_equals(item->type, types[i])) {
            return true;
        }
    }
    if (gv_escape_equals(item->type, "\"reasoning\"")) {
        return item->has_secret || item->has_content;
    }
    return item->type.len == 0 ? item->has_role && item->has_content
                               : item->has_secret && gv_escape_equals(item->type, "\"compaction\"");
}

static void end_item(struct search *search)
{
    const struct item *item = &search->item;
    if (item->id.len > 0 && !is_whole(item)) {
        report(search, item->id,
               item->type.len == 0 || gv_escape_equals(item->type, "\"item_reference\""));
    }
    search->item = (struct item){};
}

static void on_value(void *owner, struct gv_slice name, struct gv_slice value, uint32_t depth)
{
    struct search *search = owner;
    struct item *item = &search->item;
    uint8_t place = gv_places_enter(&search->places, name, depth);
    bool is_text = value.data[0] == '"' && value.len > 2;
    struct gv_slice set = value.data[0] == 'n' ? gv_slice_text("") : value;
    if (depth <= ITEM_DEPTH) {
        end_item(search);
    }
    switch (place) {
    case ITEM_ID:
        item->id = set;
        break;
    case ITEM_TYPE:
        item->type = set;
        break;
    case ITEM_ROLE:
        item->has_role = is_text;
        break;
    case ITEM_CONTENT:
        item->has_content = value.data[0] == '"';
        break;
    case ITEM_SECRET:
        item->has_secret = is_text;
        break;
    case PART:
        item->has_content |= search->places.open[depth - 1] == ITEM_CONTENT;
        break;
    case NAMED:
        if (is_text) {
            report(search, value, false);
        }
        break;
    default:
        break;
    }
}

bool gv_references_visit(struct gv_slice body, gv_reference_fn visit, void *owner)
{
    struct search search = {.places = {.steps = steps},
                            .item = {.id = GV_SLICE(""), .type = GV_SLICE("")},
                            .visit = visit,
                            .owner = owner};
    bool is_valid = gv_splice_visit(body, on_value, &search) == SIZE_MAX;
    end_item(&search);
    return is_valid;
}

/* ---- answers ---- */

enum meaning {
    AN_ID = 1,
    AN_IMAGE_URL
};

/* The id in ".../v1/images/ID/content"; empty: `url` has another form. */
static struct gv_slice id_in_url(struct gv_slice url)
{
    const uint8_t *path = gv_slice_find(url, gv_slice_text("/v1/images/"));
    struct gv_slice id = gv_slice_text("");
    if (path != NULL) {
        (void)gv_stored_find(GV_API_OTHER, gv_slice_of(path, url.len - (size_t)(path - url.data)),
                             id, &id);
    }
    return id;
}

/* No place may be one at which an answer repeats its request, or a client could claim any id. */
bool gv_references_read_new(struct gv_new_id *new_id, struct gv_slice *bytes, struct gv_slice *id)
{
    static const struct gv_walk_place places[] = {
        {GV_SLICE("output.id"), AN_ID},
        {GV_SLICE("output.container_id"), AN_ID},
        {GV_SLICE("output.content.annotations.file_id"), AN_ID},
        {GV_SLICE("item.id"), AN_ID},
        {GV_SLICE("item.container_id"), AN_ID},
        {GV_SLICE("item.content.annotations.file_id"), AN_ID},
        {GV_SLICE("response.output.id"), AN_ID},
        {GV_SLICE("choices.message.audio.id"), AN_ID},
        {GV_SLICE("choices.delta.audio.id"), AN_ID},
        {GV_SLICE("container.id"), AN_ID},
        {GV_SLICE("message.container.id"), AN_ID},
        {GV_SLICE("delta.container.id"), AN_ID},
        {GV_SLICE("content.content.content.file_id"), AN_ID},
        {GV_SLICE("content_block.content.content.file_id"), AN_ID},
        {GV_SLICE("data.url"), AN_IMAGE_URL},
        {.meaning = 0}};
    struct gv_walk_find find;
    while (gv_member_walk_next(&new_id->walk, places, bytes, &find)) {
        if (find.kind != GV_WALK_STRING) {
            continue;
        }
        *id = gv_member_walk_collect(&find, new_id->text, sizeof new_id->text);
        if (find.is_last && find.offset + find.part.len <= sizeof new_id->text) {
            *id = find.meaning == AN_IMAGE_URL ? id_in_url(*id) : *id;
            if (id->len > 0) {
                return true;
            }
        }
    }
    return false;
}
