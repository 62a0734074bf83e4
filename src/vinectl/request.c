/*
 * request.c - see request.h.
 */
#include "vinectl/request.h"

#include "vinectl/visible.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* The endpoint may be another node, or a name that does not lead to this host. The node at the
 * usual port here then has the key, which goes only to an address that it lists as a running
 * member's. */
static void find_key_for_member(const struct gv_addr *addr, char found_key[GV_OWN_KEY_BYTES])
{
    char key[GV_OWN_KEY_BYTES] = "";
    struct fetch fetch = {.url = "http://127.0.0.1:" REQUEST_USUAL_PORT,
                          .path = "/grapevine/v1/nodes"};
    if (gv_addr_is_loopback(addr)) {
        return;
    }
    fetch_all(&fetch, 1, &(struct fetch_options){.found_key = key, .timeout_ms = FETCH_GRACE_MS});
    struct gv_slice reply = gv_buf_slice(&fetch.reply);
    json_t *json = reply.len > 0 ? json_loadb((const char *)reply.data, reply.len, 0, NULL) : NULL;
    struct gv_report_nodes listing = DECODE(nodes, json);
    GV_EACH (member, listing.nodes) {
        const char *authority = strstr(member->http_url, "://");
        struct gv_addr listed;
        if (authority != NULL && gv_text_is(member->status, "alive") &&
            gv_addr_parse(gv_slice_text(authority + strlen("://")), 0, &listed) == GV_OK &&
            gv_addr_equal(&listed, addr)) {
            memcpy(found_key, key, GV_OWN_KEY_BYTES);
        }
    }
    json_decref(json);
    fetch_deinit(&fetch);
}

struct fetch_options request_options(const struct context *context)
{
    static char found_key[GV_OWN_KEY_BYTES]; /* It serves for all rounds of a command. */
    return (struct fetch_options){.api_key = context->api_key,
                                  .found_key = found_key,
                                  .find_key = find_key_for_member,
                                  .ca = context->ca,
                                  .cert = context->cert,
                                  .key = context->key,
                                  .timeout_ms = context->timeout_ms,
                                  .on_wait = context->on_wait};
}

char *request_path_with(const char *path, const char *name, const char *value)
{
    size_t size = strlen(path) + strlen(name) + (value != NULL ? 3 * strlen(value) : 0) + 3;
    char *text = new_array(size, 1);
    int len = snprintf(text, size, "%s", path);
    if (value == NULL) {
        return text;
    }
    len += snprintf(text + len, size - (size_t)len, "%c%s=", strchr(path, '?') != NULL ? '&' : '?',
                    name);
    for (const unsigned char *at = (const unsigned char *)value; *at != '\0'; at++) {
        len += snprintf(text + len, size - (size_t)len,
                        isalnum(*at) || *at == '/' ? "%c" : "%%%02x", *at);
    }
    return text;
}

/* Why there was no HTTP response, and what to do. */
static const char *reason_of(const struct fetch *fetch)
{
    static const char *const reasons[GV_ERR_COUNT] = {
        [GV_EREFUSED] = "the connection was refused; is a node running there?",
        [GV_ETIMEOUT] = "no response in time; is the address right, and is --timeout long enough?",
        [GV_ECLOSED] =
            "the connection was closed without a response; does the port require https://?",
        [GV_EPROTO] =
            ("the response is not HTTP; is it the port of the mesh, or does it require https://?"),
        [GV_EIO] = "the host cannot be reached from here; is the address right?",
        [GV_EINVAL] = "the host cannot be reached from here; is the address right?",
        [GV_EAUTH] = "this machine forbids the connection; is there a firewall?",
        [GV_EFULL] = "no file descriptor is left; raise the limit with ulimit -n",
        [GV_EAGAIN] = "no port is left for the connection; try again in a minute",
        [GV_ETOOBIG] = "the response is longer than 64 MiB"};
    if (fetch->detail[0] != '\0') {
        return fetch->detail;
    }
    return reasons[fetch->err] != NULL ? reasons[fetch->err] : gv_err_text(fetch->err);
}

json_t *request_read(const struct fetch *fetch, char error[ERROR_BYTES], enum outcome *outcome)
{
    struct gv_slice bytes = gv_buf_slice(&fetch->reply);
    if (fetch->err != GV_OK) {
        snprintf(error, ERROR_BYTES, "%s: %s%s", fetch->url, reason_of(fetch),
                 strstr(fetch->detail, "mismatch") != NULL
                     ? "; give the name that it is for with --tls-name"
                     : "");
        *outcome = OUTCOME_UNREACHABLE;
        return NULL;
    }
    if (fetch->status == 401) {
        snprintf(error, ERROR_BYTES,
                 "%s: the key is missing or was not accepted (401); " REQUEST_KEY_ADVICE,
                 fetch->url);
        *outcome = OUTCOME_REFUSED;
        return NULL;
    }
    json_t *json = bytes.len == 0 ? NULL : json_loadb((const char *)bytes.data, bytes.len, 0, NULL);
    const char *message = DECODE(error, json).error.message;
    message = message[0] != '\0' ? message : DECODE(plain_error, json).error;
    if (fetch->status == 403) { /* also from a node without keys, so its reason is needed */
        snprintf(error, ERROR_BYTES, "%s: %.200s (403); give an admin's key with --api-key-file",
                 fetch->url, message[0] != '\0' ? message : "forbidden");
        json_decref(json);
        *outcome = OUTCOME_REFUSED;
        return NULL;
    }
    bool is_report = fetch->status == 409 && gv_text_is(DECODE(reload, json).status, "refused");
    if ((fetch->status != 200 && fetch->status != 202 && !is_report) || json == NULL) {
        snprintf(error, ERROR_BYTES, "%s%.*s: responded with %u %.320s%s", fetch->url,
                 (int)strcspn(fetch->path, "?"), fetch->path, (unsigned)fetch->status,
                 message[0] != '\0' ? message : "(is this a grapevine node?)",
                 fetch->status == 404 && message[0] != '\0' && fetch->method == NULL
                     ? "; is this a grapevine node, and as new as vinectl " GV_VERSION "?"
                     : "");
        json_decref(json);
        *outcome =
            fetch->status == 400 && fetch->method != NULL ? OUTCOME_USAGE : OUTCOME_UNREACHABLE;
        return NULL;
    }
    return json;
}

void request_complain(const struct context *context, const struct fetch *fetch, const char *error)
{
    if (!context->quiet) {
        print_error("%s%s", error,
                    fetch->err == GV_EREFUSED ? " Name another with --endpoint HOST:PORT" : "");
    }
}
