/*
 * ports.h - ports that stay free while the program that uses them is restarted.
 *
 * A port that the kernel chose may be given to a program of another test meanwhile. It would also
 * make placement a matter of chance, since policies hash the workers' URLs. So the name of a case
 * seeds its ports: it gets the same ones in every run, unless they are taken.
 */
#ifndef GV_TESTS_SUPPORT_PORTS_H
#define GV_TESTS_SUPPORT_PORTS_H

#include <stdint.h>

/** A free port that no other test gets until this one ends. 0: there is none. */
uint16_t gv_test_reserve_port(void);

/** A new URL that refuses connections. It is valid until the next call. */
const char *gv_test_dead_url(void);

#endif
