/*
 * provider_error.h - what an error of a provider says about further requests.
 *
 * The status does not tell. A lack of credit comes with 400, 402 or 429, and a 429 may concern only
 * one request that is larger than the limit of a whole minute. Pure.
 */
#ifndef GV_API_PROVIDER_ERROR_H
#define GV_API_PROVIDER_ERROR_H

#include "grapevine/http/head.h"

enum gv_provider_error {
    GV_PROVIDER_ERROR_OTHER = 0, /* it concerns only this request */
    GV_PROVIDER_ERROR_TOO_LONG,  /* the request exceeds the model's context */
    GV_PROVIDER_ERROR_THROTTLED,
    GV_PROVIDER_ERROR_NO_CREDIT,
    GV_PROVIDER_ERROR_REFUSED /* the key or the model is not known there */
};

/** Classify an error by its status, and its body or the data of its event. */
enum gv_provider_error gv_provider_error_of(uint16_t status, struct gv_slice body);

/** The pause that `head` asks for with retry-after-ms or Retry-After; 0: none. */
uint64_t gv_provider_error_pause_ms(const struct gv_head *head, uint64_t wall_ms);

#endif
