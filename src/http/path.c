/*
 * path.c - see path.h.
 *
 * The patterns come from the routes of SGLang, vLLM, TensorRT-LLM and llama.cpp. Where engines have
 * a family of paths, one pattern covers it, so that members added by later versions are closed,
 * too.
 */
#include "grapevine/http/path.h"

#include "grapevine/base/assert.h"

/* ---- the normal form ---- */

static int hex(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Decode the escapes in `text`, whose letters are lower case. false: there was none. A '%' without
 * two digits is an ordinary character, as it is for engines. */
static bool decode_once(char *text)
{
    bool found = false;
    char *to = text;
    for (const char *from = text; *from != '\0';) {
        int high = *from == '%' ? hex(from[1]) : -1;
        int low = high >= 0 ? hex(from[2]) : -1;
        char c = *from;
        if (low >= 0) {
            c = (char)(high * 16 + low);
            found = true;
        }
        from += low >= 0 ? 3 : 1;
        *to++ = c != '\0' ? c : '#'; /* nothing behind a NUL counts */
    }
    *to = '\0';
    return found;
}

static void lower(char *text)
{
    for (; *text != '\0'; text++) {
        if (*text >= 'A' && *text <= 'Z') {
            *text = (char)(*text | 0x20);
        } else if (*text == '\\') {
            *text = '/';
        }
    }
}

/* Remove empty segments and ".", and with ".." the segment before it. */
static void clean_segments(char *text)
{
    size_t len = 0;
    for (const char *at = text; *at != '\0';) {
        at += strspn(at, "/");
        size_t segment = strcspn(at, "/");
        if (segment == 2 && memcmp(at, "..", 2) == 0) {
            while (len > 0 && text[--len] != '/') {
            }
        } else if (segment > 0 && !(segment == 1 && *at == '.')) {
            memmove(text + len + 1, at, segment); /* never overtakes `at`: a slash precedes it */
            text[len] = '/';
            len += segment + 1;
        }
        at += segment;
    }
    if (len == 0) {
        text[len++] = '/';
    }
    text[len] = '\0';
}

bool gv_path_normalise(struct gv_slice path, char normal[GV_PATH_BYTES_MAX])
{
    if (path.len == 0 || path.data[0] != '/' || path.len >= GV_PATH_BYTES_MAX) {
        return false;
    }
    memcpy(normal, path.data, path.len);
    normal[path.len] = '\0';
    do {
        lower(normal);
    } while (decode_once(normal));
    normal[strcspn(normal, "?#")] = '\0';
    clean_segments(normal);
    return true;
}

bool gv_path_is_any(const char *normal, char *const *paths, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char one[GV_PATH_BYTES_MAX];
        if (gv_path_normalise(gv_slice_text(paths[i]), one) && strcmp(one, normal) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- patterns ---- */

/* '*' stands for any characters, also slashes. `reads` says that GET and HEAD only read, and go to
 * one worker. */
static const struct pattern {
    const char *text;
    enum gv_path_reach reach;
    bool reads;
} patterns[] = {
    /* the same adapters and an equally empty cache at every worker; a request that runs somewhere
     */
    {"load_lora_adapter", GV_PATH_ALL, false},
    {"unload_lora_adapter", GV_PATH_ALL, false},
    {"adapters", GV_PATH_ALL, true},
    {"adapters/*", GV_PATH_ALL, true},
    {"flush_cache", GV_PATH_ALL, false},
    {"reset_*_cache", GV_PATH_ALL, false},
    {"abort_request", GV_PATH_ALL, false},
    {"abort_requests", GV_PATH_ALL, false},
    /* weights and memory */
    {"*weight*", GV_PATH_CLOSED, false},
    {"*memory*", GV_PATH_CLOSED, false},
    {"remote_instance_*", GV_PATH_CLOSED, false},
    {"get_remote_instance_*", GV_PATH_CLOSED, false},
    {"load_lora_adapter_from_*", GV_PATH_CLOSED, false},
    {"checkpoint/*", GV_PATH_CLOSED, true},
    {"models/load", GV_PATH_CLOSED, false},
    {"models/unload", GV_PATH_CLOSED, false},
    /* pauses and roles */
    {"sleep", GV_PATH_CLOSED, false},
    {"wake_up", GV_PATH_CLOSED, false},
    {"pause", GV_PATH_CLOSED, false},
    {"resume", GV_PATH_CLOSED, false},
    {"pause_generation", GV_PATH_CLOSED, false},
    {"continue_generation", GV_PATH_CLOSED, false},
    {"slow_down", GV_PATH_CLOSED, false},
    {"pd_role_switch", GV_PATH_CLOSED, false},
    {"scale_elastic_ep", GV_PATH_CLOSED, false},
    {"fault_tolerance/*", GV_PATH_CLOSED, true},
    /* profiles, traces and logs */
    {"*profile*", GV_PATH_CLOSED, false},
    {"*expert_distribution*", GV_PATH_CLOSED, false},
    {"set_trace_level", GV_PATH_CLOSED, false},
    {"configure_logging", GV_PATH_CLOSED, false},
    {"freeze_gc", GV_PATH_CLOSED, false},
    {"dumper/*", GV_PATH_CLOSED, false},
    /* calls into the engine, its host or its network */
    {"collective_rpc", GV_PATH_CLOSED, false},
    {"set_internal_state", GV_PATH_CLOSED, false},
    {"tools", GV_PATH_CLOSED, true},
    {"cors-proxy", GV_PATH_CLOSED, false},
    /* settings for all clients */
    {"hicache/*", GV_PATH_CLOSED, true},
    {"*_external_corpus", GV_PATH_CLOSED, false},
    {"props", GV_PATH_CLOSED, true},
    {"lora-adapters", GV_PATH_CLOSED, true},
    {"cvectors*", GV_PATH_CLOSED, true},
    {"steady_clock_offset", GV_PATH_CLOSED, true},
    /* prompts of other clients */
    {"slots", GV_PATH_CLOSED, false},
    {"slots/*", GV_PATH_CLOSED, false},
    /* statistics that are handed out once, and are then missing where they are collected */
    {"kv_cache_events", GV_PATH_CLOSED, false},
    {"perf_metrics", GV_PATH_CLOSED, false},
};

/* Does `pattern` match all of `text`? After a mismatch the last '*' takes one character more. */
static bool matches(const char *pattern, const char *text)
{
    const char *star = NULL;
    const char *from = NULL; /* what follows the text that `star` stands for */
    while (*text != '\0') {
        if (*pattern == '*') {
            star = pattern++;
            from = text;
        } else if (*pattern == *text) {
            pattern += 1;
            text += 1;
        } else if (star != NULL) {
            pattern = star + 1;
            text = ++from;
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

/* Does `pattern` match the end of `path`, from the beginning of any segment? */
static bool matches_end(const char *pattern, const char *path)
{
    for (const char *at = strchr(path, '/'); at != NULL; at = strchr(at + 1, '/')) {
        if (matches(pattern, at + 1)) {
            return true;
        }
    }
    return false;
}

enum gv_path_reach gv_path_reach(enum gv_method method, const char *normal)
{
    GV_ASSERT(normal[0] == '/');
    bool only_reads = method == GV_METHOD_GET || method == GV_METHOD_HEAD;
    enum gv_path_reach reach = GV_PATH_ONE;
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        const struct pattern *pattern = &patterns[i];
        if (pattern->reach > reach && !(pattern->reads && only_reads) &&
            matches_end(pattern->text, normal)) {
            reach = pattern->reach;
        }
    }
    return reach;
}
