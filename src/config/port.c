/*
 * port.c - see port.h.
 */
#include "grapevine/config/port.h"

const char *gv_port_advice(enum gv_err err, uint16_t port)
{
    if (err == GV_EEXISTS) {
        return "another process has the port: stop it (ss -lntup shows it), or choose another port";
    }
    if (err == GV_EAUTH && port < 1024) {
        return "ports below 1024 are privileged: choose a higher port, or give the binary "
               "CAP_NET_BIND_SERVICE (AmbientCapabilities= of systemd, cap_add of Docker)";
    }
    if (err == GV_EAUTH) {
        return "this system forbids the port: look at its security policy (SELinux, AppArmor)";
    }
    if (err == GV_EINVAL) {
        return "this host does not have the address: choose one that `ip address` shows, or "
               "0.0.0.0";
    }
    if (err == GV_EFULL) {
        return "no file descriptor is left: raise the limit (ulimit -n)";
    }
    return err == GV_ENOMEM ? "the host is short of memory"
                            : "the system refused the port: its log may say why";
}
