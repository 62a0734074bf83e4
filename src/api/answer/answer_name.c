/* answer_name.c - see answer_name.h. */
#include "grapevine/api/answer_name.h"
#include "api/slices.h"

enum gv_err gv_answer_name_replace(struct gv_member_walk *walk, struct gv_slice name,
                                   struct gv_slice bytes, struct gv_buf *out)
{
    static const struct gv_walk_place places[] = {{.path = GV_SLICE("model")},
                                                  {.path = GV_SLICE("message.model")},
                                                  {.path = GV_SLICE("response.model")},
                                                  {.meaning = 0}};
    struct gv_slice rest = bytes;
    struct gv_walk_find find;
    enum gv_err err = GV_OK;
    while (err == GV_OK && gv_member_walk_next(walk, places, &rest, &find)) {
        if (find.kind == GV_WALK_STRING) {
            err = gv_buf_append(out, gv_slice_between(bytes.data, find.part.data));
            err = err == GV_OK && find.offset == 0 ? gv_buf_append(out, name) : err;
            bytes = gv_slice_between(find.part.data + find.part.len, bytes.data + bytes.len);
        }
    }
    return err == GV_OK ? gv_buf_append(out, bytes) : err;
}
