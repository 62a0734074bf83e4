/* public_api.c - see public_api.h. */
#include "grapevine/api/public_api.h"

#define VERSION       "/v1"
#define VERSION_BYTES (sizeof VERSION - 1)

/* Paths are without VERSION. One that ends in a slash stands for all paths below it. */
static const struct {
    const char *path;
    enum gv_public_api api;
} paths[] = {
    {"/chat/completions", GV_PUBLIC_OPENAI_CHAT},
    {"/messages", GV_PUBLIC_ANTHROPIC},
    {"/messages/count_tokens", GV_PUBLIC_ANTHROPIC},
    {"/responses", GV_PUBLIC_OPENAI_RESPONSES},
    {"/responses/render", GV_PUBLIC_ENGINES},
    {"/responses/", GV_PUBLIC_OPENAI_RESPONSES},
    {"/completions", GV_PUBLIC_OPENAI_OTHER},
    {"/embeddings", GV_PUBLIC_OPENAI_OTHER},
    {"/audio/speech", GV_PUBLIC_OPENAI_OTHER},
    {"/images/generations", GV_PUBLIC_OPENAI_OTHER},
    {"/images/edits", GV_PUBLIC_OPENAI_OTHER},
};

uint32_t gv_public_api_parse(const char *word)
{
    static const struct {
        const char *word;
        uint32_t apis;
    } words[] = {
        {"openai", GV_PUBLIC_OPENAI},
        {"openai-chat", GV_PUBLIC_OPENAI_CHAT},
        {"anthropic", GV_PUBLIC_ANTHROPIC},
        {"grapevine", GV_PUBLIC_ALL},
    };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(word, words[i].word) == 0) {
            return words[i].apis;
        }
    }
    return 0;
}

static struct gv_slice without_version(struct gv_slice path)
{
    return gv_slice_starts_with(path, VERSION "/")
               ? gv_slice_of(path.data + VERSION_BYTES, path.len - VERSION_BYTES)
               : path;
}

/* The provider's key is the node's, so no client may do more with it than a tenant may do here. */
enum gv_public_api gv_public_api_of(const struct gv_head *head)
{
    if (!gv_api_is_open_to_tenants(head)) {
        return GV_PUBLIC_NONE;
    }
    struct gv_slice path = without_version(head->path);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        const char *known = paths[i].path;
        bool is_folder = known[strlen(known) - 1] == '/';
        if (is_folder ? gv_slice_starts_with(path, known) : gv_slice_is(path, known)) {
            return paths[i].api;
        }
    }
    return GV_PUBLIC_ENGINES;
}

/* A base URL for OpenAI's SDK includes the version, which need not be "/v1". One for Anthropic's
 * does not. A URL that ends in "/v1", or has no path, serves for both. */
enum gv_err gv_public_api_append_path(enum gv_public_api api, const char *prefix,
                                      struct gv_slice path, struct gv_buf *out)
{
    struct gv_slice base = gv_slice_text(prefix);
    if ((api & GV_PUBLIC_OPENAI) != 0) {
        base = base.len > 0 ? base : gv_slice_text(VERSION);
        path = without_version(path);
    } else if (base.len >= VERSION_BYTES &&
               strcmp(prefix + base.len - VERSION_BYTES, VERSION) == 0) {
        base.len -= VERSION_BYTES;
    }
    enum gv_err err = gv_buf_append(out, base);
    return err == GV_OK ? gv_buf_append(out, path) : err;
}
