/*
 * keys_edit.h - vinectl keys edit FILE add | use ID | retire ID.
 */
#ifndef VINECTL_KEYS_EDIT_H
#define VINECTL_KEYS_EDIT_H

#include "grapevine/crypto/keyring.h"
#include "vinectl/vinectl.h"

/** Take the step in `ring`, which was read from FILE, and write the file. */
enum outcome keys_edit(const struct context *context, struct gv_keyring *ring);

#endif
