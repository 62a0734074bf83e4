/*
 * response.c - the ways in which a handler responds: JSON, a problem of the common table, or an
 * error in the format of the reference product.
 */
#include "admin/admin_internal.h"

#include "admin/json_input.h"
#include "grapevine/base/encoding.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void gv_response_init(struct gv_response *response)
{
    *response = (struct gv_response){.status = 200, .problem = GV_PROBLEM_NONE};
    gv_buf_init(&response->body, GV_MEM_BUFFER, GV_RESPONSE_BYTES_MAX);
    gv_report_memory_init(&response->memory);
}

void gv_response_deinit(struct gv_response *response)
{
    gv_buf_deinit(&response->body);
    gv_report_memory_deinit(&response->memory);
}

static int append(const char *bytes, size_t len, void *buf)
{
    return gv_buf_append(buf, gv_slice_of(bytes, len)) == GV_OK ? 0 : -1;
}

void gv_response_json(struct gv_response *response, uint16_t status, json_t *json)
{
    response->status = status;
    response->content_type = "application/json";
    gv_buf_clear(&response->body);
    if (json == NULL || json_dump_callback(json, append, &response->body, JSON_COMPACT) != 0) {
        gv_buf_clear(&response->body);
        response->problem = GV_PROBLEM_INTERNAL;
    }
    json_decref(json);
    gv_report_memory_clear(&response->memory);
}

void gv_response_problem(struct gv_response *response, enum gv_problem problem, const char *format,
                         ...)
{
    response->problem = problem;
    va_list args;
    va_start(args, format);
    vsnprintf(response->detail, sizeof response->detail, format, args);
    va_end(args);
}

void gv_response_error(struct gv_response *response, uint16_t status, const char *code,
                       const char *format, ...)
{
    char text[320];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    /* A text that was cut inside a character could not be sent as JSON. */
    const struct gv_report_plain_error error = {gv_report_text(&response->memory, text), code};
    GV_RESPOND(response, status, plain_error, &error);
}

size_t gv_response_headers(const struct gv_response *response,
                           struct gv_local_header headers[GV_RESPONSE_HEADERS_MAX])
{
    size_t count = 0;
    if (response->location[0] != '\0') {
        headers[count++] = (struct gv_local_header){"Location", response->location};
    }
    if (response->problem == GV_PROBLEM_UNAUTHORIZED) {
        const char *challenge = response->authenticate != NULL ? response->authenticate : "Bearer";
        headers[count++] = (struct gv_local_header){"WWW-Authenticate", challenge};
    }
    if (response->allow[0] != '\0') {
        headers[count++] = (struct gv_local_header){"Allow", response->allow};
    }
    if (response->key_file[0] != '\0') {
        headers[count++] = (struct gv_local_header){GV_OPERATOR_KEY_HEADER, response->key_file};
    }
    if (response->is_gzip) {
        headers[count++] = (struct gv_local_header){"Content-Encoding", "gzip"};
    }
    return count;
}

static bool has_parameter(const char *query, const char *name)
{
    size_t len = strlen(name);
    for (const char *at = query; *at != '\0'; at += strcspn(at, "&"), at += *at == '&') {
        if (strncmp(at, name, len) == 0 && at[len] == '=') {
            return true;
        }
    }
    return false;
}

bool gv_request_parameter(const struct gv_admin_request *request, const char *name, char *value,
                          size_t size)
{
    if (!has_parameter(request->query, name)) {
        return false;
    }
    if (!gv_query_find(gv_slice_text(request->query), name, value, size)) {
        (void)snprintf(value, size, "?");
    }
    return true;
}

json_t *gv_request_json(const struct gv_admin_request *request, struct gv_response *response)
{
    char why[GV_JSON_INPUT_WHY_BYTES];
    json_t *body = gv_json_input_parse(request->body, why);
    if (body == NULL) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD, "it is not a JSON object: %s", why);
    }
    return body;
}
