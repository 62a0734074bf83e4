/*
 * The advice for ports that cannot be opened.
 */
#include "grapevine/config/port.h"
#include "run.h"

static void each_cause_of_a_closed_port_has_its_advice(void)
{
    static const struct {
        enum gv_err err;
        uint16_t port;
        const char *words;
    } cases[] = {{GV_EEXISTS, 80, "another process has the port"},
                 {GV_EAUTH, 1023, "CAP_NET_BIND_SERVICE"},
                 {GV_EAUTH, 1024, "security policy"},
                 {GV_EINVAL, 80, "does not have the address"},
                 {GV_EFULL, 80, "ulimit -n"},
                 {GV_ENOMEM, 80, "memory"},
                 {GV_EIO, 80, "the system refused"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        GV_ASSERT_CONTAINS(gv_port_advice(cases[i].err, cases[i].port), cases[i].words);
    }
}

GV_SUITE("config/port", GV_CASE(each_cause_of_a_closed_port_has_its_advice))
