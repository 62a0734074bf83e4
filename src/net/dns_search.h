/*
 * dns_search.h - the search list of resolv.conf(5): the names under which a host is looked up.
 *
 * The search of c-ares ends at the first domain whose name server fails, where that of glibc goes
 * on; and recent versions of c-ares do not tell the list that they have read. So resolve.c walks
 * the list itself. Private to net/.
 */
#ifndef GV_NET_DNS_SEARCH_H
#define GV_NET_DNS_SEARCH_H

#include "grapevine/base/slice.h"

#define GV_DNS_SEARCH_BYTES 2049 /* of all domains, with a NUL; what Kubernetes allows a pod */
#define GV_DNS_NDOTS_MAX    15   /* a higher value counts as this one, as in glibc */
#define GV_DNS_NAME_BYTES   256  /* with its NUL */

struct gv_dns_search {
    char domains[GV_DNS_SEARCH_BYTES]; /* separated by blanks; those beyond the limit are ignored */
    uint32_t ndots;                    /* a name with this many dots is first looked up as it is */
};

/**
 * Read the lines `search`, `domain` and `options` of the file at `path`, and then the variables
 * LOCALDOMAIN and RES_OPTIONS, which go before it. Without any domain, that of this host counts. A
 * file that cannot be read is taken as empty.
 */
void gv_dns_search_read(struct gv_dns_search *search, const char *path);

/**
 * Write the name to ask for at `step`, which counts from 0. A `host` with a final dot is the only
 * one. Names that would be too long are left out. false: there are fewer names.
 */
bool gv_dns_search_name(const struct gv_dns_search *search, const char *host, uint32_t step,
                        char name[GV_DNS_NAME_BYTES]);

#endif
