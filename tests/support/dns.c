#include "support/dns.h"

#include "support/harness.h"

void gv_dns_start(const struct gv_lan *lan, struct gv_dns *dns, const char *records,
                  const char *const *flags)
{
    char addn[300];
    const char *argv[24] = {"/usr/sbin/dnsmasq",
                            "--keep-in-foreground",
                            "--conf-file=/dev/null",
                            "--no-hosts",
                            "--no-resolv",
                            "--user=root",
                            "--pid-file=",
                            "--listen-address=10.77.0.254",
                            "--bind-interfaces",
                            "--local-ttl=1",
                            "--local=/cluster.internal/",
                            "--log-facility=-",
                            addn};
    size_t count = 13;
    if (access(argv[0], X_OK) != 0) {
        printf("SKIPPED: %s (dnsmasq-base) is not installed\n", argv[0]);
        exit(GV_SUITE_SKIPPED);
    }
    snprintf(dns->path, sizeof dns->path, "%s/records-%ld", gv_test_folder(), (long)getpid());
    snprintf(addn, sizeof addn, "--addn-hosts=%s", dns->path);
    gv_test_write(dns->path, records);
    for (size_t i = 0; flags != NULL && flags[i] != NULL; i++) {
        argv[count++] = flags[i];
    }
    gv_lan_enter(lan, GV_LAN_SWITCH);
    CU_ASSERT_TRUE_FATAL(gv_process_start(&dns->process, "dnsmasq", argv));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&dns->process, "read ", NULL, 0));
    gv_lan_leave(lan);
}

void gv_dns_change(struct gv_dns *dns, const char *records)
{
    gv_test_write(dns->path, records);
    gv_process_signal(&dns->process, SIGHUP);
}
