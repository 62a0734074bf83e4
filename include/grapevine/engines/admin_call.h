/*
 * admin_call.h - what an operator's call does to an engine. Each kind of engine declares its calls
 * in its own file. A call that it does not declare changes nothing that nodes know. Pure.
 */
#ifndef GV_ENGINES_ADMIN_CALL_H
#define GV_ENGINES_ADMIN_CALL_H

#include "grapevine/api/api.h"
#include "grapevine/routing/health/not_now.h"
#include <jansson.h>

struct gv_engine;

/* Which requests a call aborts. */
enum gv_aborts {
    GV_ABORTS_NONE = 0,
    GV_ABORTS_ALL,
    GV_ABORTS_BY_RID, /* those whose "rid" begins with the call's */
    GV_ABORTS_BY_IDS  /* those that its "request_ids" name */
};

struct gv_call_effects {
    unsigned during;       /* the halts (enum gv_halt) while the engine serves the call */
    unsigned begins, ends; /* the halts that its success begins and ends */
    enum gv_aborts aborts;
    bool empties_cache;
    bool adds_model;    /* such as a LoRA adapter */
    bool removes_model; /* likewise */
};

struct gv_admin_call {
    /* The end of the path, since an engine may serve all paths below a prefix. A last '/' stands
     * for itself and any name. NULL ends a list. */
    const char *path;
    struct gv_call_effects effects; /* with the default arguments */
    /* Change the effects by the call's arguments; may be NULL. `body` is NULL if it is no JSON. */
    void (*refine)(struct gv_slice query, const json_t *body, struct gv_call_effects *effects);
    const char *method; /* NULL: POST */
};

/* How an engine makes the id of a request, by which it can be aborted, from its X-Request-Id. */
struct gv_id_form {
    const char *api;    /* its name */
    const char *prefix; /* NULL ends a list */
    bool is_numbered;   /* each prompt has its own id, which ends with "-0", "-1" and so on */
};

/** The effects of a call to an engine of this kind. `target` is the path with its query. If the
 * kind is NULL or declares no calls, such as a proxy in front of an engine, any kind's call counts.
 */
struct gv_call_effects gv_admin_call_effects(const struct gv_engine *engine, const char *method,
                                             const char *target, struct gv_slice body);

/** Is this how Python's engines read false, in a query or as a string in JSON? */
bool gv_admin_call_is_false(const char *text);

/** The form of the ids that this kind gives to requests of `api`, or NULL if the header does not
 * determine them. If `engine` is NULL, that of the first kind which has one. */
const struct gv_id_form *gv_id_form_find(const struct gv_engine *engine, enum gv_api api);

#define GV_ID_ALL_PROMPTS UINT32_MAX

/** Does `id` name the request whose client has called it `own`, as it is or in this `form`, which
 * may be NULL? Then `*prompt` is the number of the prompt that it names, or GV_ID_ALL_PROMPTS. */
bool gv_id_form_matches(const struct gv_id_form *form, struct gv_slice id, struct gv_slice own,
                        uint32_t *prompt);

#endif
