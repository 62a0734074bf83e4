/* probing.c - see probing.h. */
#include "api/continuation/probing.h"

/* vLLM's /tokenize ignores "reasoning_effort". So the template arguments that its chat API derives
 * from the effort are written out here. */
void gv_probing_write_template(const struct gv_continued_body *continued, struct gv_slice effort,
                               struct gv_pieces *pieces)
{
    struct gv_slice arguments = continued->template_arguments;
    struct gv_slice name;
    struct gv_slice value;
    bool has_switch = false;
    gv_pieces_member(pieces, "model", continued->model);
    gv_pieces_member(pieces, "chat_template", continued->template);
    gv_pieces_member(pieces, "reasoning_effort", effort);
    gv_pieces_next(pieces, "\"chat_template_kwargs\":{");
    while (arguments.len > 0 && gv_splice_next_member(&arguments, &name, &value)) {
        has_switch = has_switch || gv_escape_equals(name, "enable_thinking");
        if (effort.len == 0 || !gv_escape_equals(name, "reasoning_effort")) {
            gv_pieces_next(pieces, "\"");
            gv_pieces_add(pieces, name);
            gv_pieces_text(pieces, "\":");
            gv_pieces_add(pieces, value);
        }
    }
    gv_pieces_member(pieces, "reasoning_effort", effort);
    if (effort.len > 0 && !has_switch) {
        gv_pieces_member(pieces, "enable_thinking",
                         gv_slice_text(gv_escape_equals(effort, "\"none\"") ? "false" : "true"));
    }
    gv_pieces_text(pieces, "}");
}
