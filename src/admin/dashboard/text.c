/* text.c - names from anybody as JSON strings; see dashboard.h. */
#include "admin/dashboard/dashboard.h"

#include "grapevine/base/encoding.h"

json_t *gv_dashboard_text(const char *text)
{
    struct gv_buf visible;
    gv_buf_init(&visible, GV_MEM_GENERAL, GV_RESPONSE_BYTES_MAX);
    enum gv_err err = gv_encoding_append_visible(&visible, gv_slice_text(text), GV_ENCODING_LINE);
    struct gv_slice bytes = gv_buf_slice(&visible);
    json_t *json = err == GV_OK && bytes.len > 0 ? json_stringn((const char *)bytes.data, bytes.len)
                                                 : json_string("");
    gv_buf_deinit(&visible);
    return json;
}
