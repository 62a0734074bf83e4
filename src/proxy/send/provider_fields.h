/*
 * provider_fields.h - writes the body for a provider, and counts the fields that it loses. The
 * response names them too, so that nothing is dropped unseen. One thread.
 */
#ifndef GV_PROXY_PROVIDER_FIELDS_H
#define GV_PROXY_PROVIDER_FIELDS_H

#include "proxy/request/request_internal.h"

/** Set leg->body and leg->dropped for `model`. Errors: as gv_provider_body_make(). */
GV_MUST_USE enum gv_err gv_provider_fields_make_body(const struct gv_request *request,
                                                     struct gv_leg *leg,
                                                     const struct gv_provider_model *model);

#endif
