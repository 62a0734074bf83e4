/* harness.c - see harness.h. */
#include "support/harness.h"

struct gv_world world;
struct gv_rig rig;
