/* open_bill.c - see open_bill.h. */
#include "proxy/finish/open_bill.h"

#include "grapevine/base/mem.h"
#include "grapevine/http/escape.h"

bool gv_open_bill_own_texts(struct gv_open_bill *bill)
{
    const char **texts[] = {&bill->url, &bill->tenant, &bill->api_key, &bill->request_id,
                            &bill->worker};
    bool has_all = true;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = gv_mem_copy_text(GV_MEM_REQUEST, *texts[i]);
        has_all = has_all && *texts[i] != NULL;
    }
    if (!has_all) {
        gv_open_bill_deinit(bill);
    }
    return has_all;
}

void gv_open_bill_deinit(struct gv_open_bill *bill)
{
    const char **texts[] = {&bill->url, &bill->tenant, &bill->api_key, &bill->request_id,
                            &bill->worker};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        gv_mem_free(GV_MEM_REQUEST, (void *)(uintptr_t)*texts[i]);
        *texts[i] = NULL;
    }
}

/* A client chooses its request id, and may choose bytes that are not UTF-8. That must not cost the
 * bill, so they become '?', as in the access log. */
static json_t *text_of(const char *text)
{
    struct gv_buf quoted;
    gv_buf_init(&quoted, GV_MEM_REQUEST, SIZE_MAX / 2);
    enum gv_err err = gv_buf_append_text(&quoted, "\"");
    err = err == GV_OK ? gv_escape_append(&quoted, gv_slice_text(text)) : err;
    err = err == GV_OK ? gv_buf_append_text(&quoted, "\"") : err;
    const char *raw = (const char *)gv_buf_slice(&quoted).data;
    json_t *json = err == GV_OK ? json_loadb(raw, quoted.len, JSON_DECODE_ANY, NULL) : NULL;
    gv_buf_deinit(&quoted);
    return json;
}

json_t *gv_open_bill_write(const struct gv_open_bill *bill)
{
    char client[GV_ADDR_TEXT_BYTES];
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s, s:i, s:I, s:I, s:I, s:I}", "path",
                     text_of(bill->path), "worker", text_of(bill->worker), "url",
                     text_of(bill->url), "tenant", text_of(bill->tenant), "key_name",
                     text_of(bill->api_key), "request_id", text_of(bill->request_id), "model",
                     text_of(bill->model), "client", gv_addr_format(&bill->client, client),
                     "protocol", (int)bill->protocol, "session", (json_int_t)bill->session,
                     "begun_ms", (json_int_t)bill->begun_wall_ms, "prompt_tokens",
                     (json_int_t)bill->first_estimate.prompt_tokens, "output_tokens",
                     (json_int_t)bill->first_estimate.output_tokens);
}

bool gv_open_bill_read(json_t *json, struct gv_open_bill *bill)
{
    const char *path;
    const char *model;
    const char *client;
    int protocol;
    json_int_t session;
    json_int_t begun_ms;
    json_int_t prompt;
    json_int_t output;
    *bill = (struct gv_open_bill){};
    if (json_unpack(json, "{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:i, s:I, s:I, s:I, s:I}",
                    "path", &path, "worker", &bill->worker, "url", &bill->url, "tenant",
                    &bill->tenant, "key_name", &bill->api_key, "request_id", &bill->request_id,
                    "model", &model, "client", &client, "protocol", &protocol, "session", &session,
                    "begun_ms", &begun_ms, "prompt_tokens", &prompt, "output_tokens",
                    &output) != 0 ||
        protocol < 0 || protocol >= GV_ACCESS_PROTOCOL_COUNT || begun_ms < 0 || prompt < 0 ||
        output < 0) {
        return false;
    }
    if (gv_addr_parse(gv_slice_text(client), 0, &bill->client) != GV_OK) {
        bill->client = (struct gv_addr){};
    }
    bill->protocol = (enum gv_access_protocol)protocol;
    bill->session = (uint32_t)session;
    bill->begun_wall_ms = (uint64_t)begun_ms;
    bill->first_estimate = (struct gv_spent){.prompt_tokens = (uint64_t)prompt,
                                             .output_tokens = (uint64_t)output,
                                             .is_prompt_estimated = true,
                                             .is_output_estimated = true};
    return gv_slice_copy_text(gv_slice_text(path), bill->path, sizeof bill->path) &&
           gv_slice_copy_text(gv_slice_text(model), bill->model, sizeof bill->model);
}
