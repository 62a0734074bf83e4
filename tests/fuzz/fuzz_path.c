/*
 * fuzz_path.c - request paths: the normal form is final, and no escape changes it. The same bytes
 * are also read as a form and as a query.
 */
#include "driver.h"
#include "grapevine/api/path.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/form.h"
#include <stdio.h>

static void check_path(struct gv_slice path)
{
    char normal[GV_PATH_BYTES_MAX];
    char again[GV_PATH_BYTES_MAX];
    char escaped[GV_PATH_BYTES_MAX] = "/";
    if (!gv_path_normalise(path, normal)) {
        return;
    }
    GV_ASSERT(normal[0] == '/' && strstr(normal, "//") == NULL && strstr(normal, "/../") == NULL);
    GV_ASSERT(gv_path_normalise(gv_slice_text(normal), again) && strcmp(normal, again) == 0);
    if (path.len < GV_PATH_BYTES_MAX / 3) {
        for (size_t i = 1; i < path.len; i++) {
            snprintf(escaped + 1 + 3 * (i - 1), 4, "%%%02X", path.data[i]);
        }
        GV_ASSERT(gv_path_normalise(gv_slice_text(escaped), again) && strcmp(normal, again) == 0);
    }
    GV_ASSERT(gv_path_reach(GV_METHOD_GET, normal) <= gv_path_reach(GV_METHOD_POST, normal));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice bytes = gv_slice_of(data, size);
    struct gv_slice value;
    char text[64];
    check_path(bytes);
    if (gv_form_find(gv_slice_text("multipart/form-data; boundary=xx"), bytes, "model", &value)) {
        GV_ASSERT(value.data >= data && value.data + value.len <= data + size);
    }
    if (gv_query_find(bytes, "model", text, sizeof text)) {
        GV_ASSERT(strlen(text) < sizeof text);
    }
    return 0;
}
