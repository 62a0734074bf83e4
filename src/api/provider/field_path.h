/*
 * field_path.h - names values anywhere in a JSON text, for the rules of providers.
 *
 *     top_k                       a member of the outermost object
 *     messages[].reasoning        a member of each element of an array
 *     input[type=reasoning]       the elements whose member "type" is that string
 *
 * Paths come from the table or have passed gv_field_path_names_member(). Private to provider/.
 * Pure.
 */
#ifndef GV_API_FIELD_PATH_H
#define GV_API_FIELD_PATH_H

#include "grapevine/base/slice.h"

/* `value` is raw JSON, which the function may overwrite in place. true ends the walk. */
typedef bool (*gv_field_path_fn)(void *owner, struct gv_slice value);

/** Call `visit` for each value at `path`, in the order of the text. An empty path is `json` itself.
 * Returns whether `visit` has ended the walk. */
bool gv_field_path_walk(struct gv_slice json, struct gv_slice path, gv_field_path_fn visit,
                        void *owner);

/** Find the first value at `path` that is not null. `*value` is unchanged if there is none. */
bool gv_field_path_find(struct gv_slice json, const char *path, struct gv_slice *value);

/** Does the first step of `path` lead to the member `name`, which is the inside of a string? */
bool gv_field_path_begins_with(const char *path, struct gv_slice name);

/** Is it a path without conditions that ends in a member, with names of letters, digits, '_' and
 * '-'? */
bool gv_field_path_names_member(const char *path);

#endif
