/*
 * dns.h - a dnsmasq at the switch of lan.h, whose records can change.
 */
#ifndef GV_TESTS_SUPPORT_DNS_H
#define GV_TESTS_SUPPORT_DNS_H

#include "support/lan.h"
#include "support/process.h"

struct gv_dns {
    struct gv_process process;
    char path[256];
};

/** `records` are lines as in /etc/hosts. Skips the suite if dnsmasq is not installed. */
void gv_dns_start(const struct gv_lan *lan, struct gv_dns *dns, const char *records,
                  const char *const *flags);
void gv_dns_change(struct gv_dns *dns, const char *records);

#endif
