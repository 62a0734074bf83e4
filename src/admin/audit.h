/*
 * audit.h - the audit log: one line for each request to change something, with who sent it, the
 * worker that it is about, and its result.
 *
 * An entry is filled before the handler runs, since that may remove the worker, and written when
 * the response is complete. Service thread.
 */
#ifndef GV_ADMIN_AUDIT_H
#define GV_ADMIN_AUDIT_H

#include "admin/auth.h"

#define GV_AUDIT_TEXT_BYTES 513 /* with NUL; the log cuts longer values */

struct gv_audit {
    enum gv_method method;
    char path[GV_AUDIT_TEXT_BYTES];
    char url[GV_WORKER_URL_MAX]; /* of the worker; "": the request is about none that is known */
    struct gv_addr peer;
    struct gv_slice operator_id, operator_name; /* as in struct gv_principal */
    bool is_admitted;
};

void gv_audit_init(struct gv_audit *audit, const struct gv_admin_parts *parts,
                   const struct gv_admin_request *request, bool is_admitted);

/** Log the entry as admin.audit, with the status of `response`. */
void gv_audit_write(const struct gv_audit *audit, const struct gv_response *response);

#endif
