/*
 * kube_object.h - what all objects of the Kubernetes API have in common. Pure.
 */
#ifndef GV_ADMIN_DISCOVERY_KUBE_OBJECT_H
#define GV_ADMIN_DISCOVERY_KUBE_OBJECT_H

#include <jansson.h>
#include <string.h>

#define GV_KUBE_NAME_BYTES 320 /* a namespace of 63 bytes, '/', a name of 253, and a NUL */

/** The text of a member; "" when it is absent or no string. Borrowed. */
static inline const char *gv_kube_text(const json_t *json, const char *name)
{
    const char *text = json_string_value(json_object_get(json, name));
    return text != nullptr ? text : "";
}

static inline bool gv_kube_is(const json_t *json, const char *name, const char *text)
{
    return strcmp(gv_kube_text(json, name), text) == 0;
}

/** The string `field` of the object's metadata; "": there is none. Borrowed. */
const char *gv_kube_metadata(const json_t *object, const char *field);

/** Write "namespace/name". */
void gv_kube_name(const json_t *object, char name[GV_KUBE_NAME_BYTES]);

/** Is its condition Ready true? */
bool gv_kube_is_ready(const json_t *object);

#endif
