/*
 * keys_edit.c - vinectl keys edit: one step of a rotation, taken in a file instead of on the nodes.
 *
 * For nodes that cannot write their key ring, such as one from a Secret of Kubernetes. The operator
 * distributes the file after each step, and the nodes read it again.
 */
#include "vinectl/commands/keys_edit.h"

#include "vinectl/visible.h"

#include <errno.h>
#include <stdio.h>

/* NULL: it is done. Otherwise what is wrong. */
static const char *take_step(const struct context *context, struct gv_keyring *ring,
                             struct gv_key_id *id)
{
    const char *step = context->args[2];
    if (strcmp(step, "add") == 0 && context->arg_count == 3) {
        return gv_keyring_generate(ring, id) == GV_OK ? NULL
                                                      : "the ring is full; retire a key first";
    }
    if (context->arg_count != 4 || (strcmp(step, "use") != 0 && strcmp(step, "retire") != 0)) {
        return "the steps are: add, use ID, retire ID";
    }
    enum gv_err err = gv_key_id_parse(gv_slice_text(context->args[3]), id);
    if (err == GV_OK) {
        err = strcmp(step, "use") == 0 ? gv_keyring_use(ring, *id) : gv_keyring_remove(ring, *id);
    }
    if (err == GV_EREFUSED) {
        return "that key is in use; use another one first";
    }
    return err == GV_OK ? NULL : "it has no key with that id; see vinectl keys list";
}

enum outcome keys_edit(const struct context *context, struct gv_keyring *ring)
{
    const char *path = context->args[1];
    struct gv_key_id id;
    const char *wrong = take_step(context, ring, &id);
    if (wrong != NULL) {
        print_error("%s was not changed: %s", path, wrong);
        return OUTCOME_USAGE;
    }
    if (gv_keyring_save(ring, path) != GV_OK) {
        print_error("cannot write %s: %s", path, strerror(errno));
        return OUTCOME_DEGRADED;
    }
    for (size_t i = 0; i < gv_keyring_count(ring); i++) {
        char text[GV_KEY_ID_TEXT_BYTES];
        id = gv_keyring_id(ring, i);
        print_line(stdout, "key %s%s", gv_key_id_format(id, text),
                   gv_key_id_equal(id, gv_keyring_active(ring)) ? " active" : "");
    }
    print_line(stdout, "Give %s to all nodes, and wait until 'vinectl keys list' shows this.",
               path);
    return OUTCOME_OK;
}
