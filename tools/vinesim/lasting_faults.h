/*
 * lasting_faults.h - the faults of SIM_LASTING, for the table of faults.c.
 *
 * Each strikes the paths between the nodes `i` and `j`. Some strike those between `i` and half of
 * the others or all of them instead, as a firewall or a tunnel does. False: it had no effect.
 */
#ifndef VINESIM_LASTING_FAULTS_H
#define VINESIM_LASTING_FAULTS_H

#include "faults.h"

bool lasting_cut_pair(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_lose_one_way(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_block_tcp(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_block_udp(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_lower_mtu(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_add_nat(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_delay(struct fault_injector *injector, uint32_t i, uint32_t j);
bool lasting_reuse_address(struct fault_injector *injector, uint32_t i, uint32_t j);

#endif
