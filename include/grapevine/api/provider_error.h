/*
 * provider_error.h - what an error of a provider says about further requests.
 *
 * The status does not tell. A lack of credit comes with 400, 402, 403 or 429, and a 429 may concern
 * only one request that is larger than the limit of a whole minute. Any error may also come in an
 * answer or a stream of status 200. src/api/provider/provider_rules.c has the known ones. Pure.
 */
#ifndef GV_API_PROVIDER_ERROR_H
#define GV_API_PROVIDER_ERROR_H

#include "grapevine/http/head.h"

/* Limit of models, in bytes with NUL: The `code` and the `param` of a provider's error, as views
 * show them. Beyond: They are truncated. */
#define GV_PROVIDER_ERROR_WORD_MAX 64

enum gv_provider_error {
    GV_PROVIDER_ERROR_OTHER = 0, /* it concerns only this request */
    GV_PROVIDER_ERROR_TOO_LONG,  /* the request exceeds the model's context */
    GV_PROVIDER_ERROR_ENCRYPTED, /* an engine cannot read what a provider has encrypted */
    GV_PROVIDER_ERROR_THROTTLED,
    GV_PROVIDER_ERROR_NO_CREDIT,
    GV_PROVIDER_ERROR_REFUSED /* the key or the model is not known there */
};

/* The message is not a part of this, because it may quote a prompt. */
struct gv_provider_failure {
    enum gv_provider_error error;
    uint16_t status; /* that it came with, or stands for */
    /* These two have only letters, digits and "_-.[]?". "": the error has none. */
    char code[GV_PROVIDER_ERROR_WORD_MAX]; /* its code, or else its type */
    char param[GV_PROVIDER_ERROR_WORD_MAX];
};

/** Read the error in `body`, which is JSON or server-sent events. With `is_in_answer` it came in a
 * response of success, and `status` is only what the verdict has made of it. */
struct gv_provider_failure gv_provider_error_read(uint16_t status, bool is_in_answer,
                                                  struct gv_slice body);

/** The pause that `head` asks for with retry-after-ms or Retry-After; 0: none. */
uint64_t gv_provider_error_pause_ms(const struct gv_head *head, uint64_t wall_ms);

#endif
