/* metric_internal.h - what metric_text.c needs of metric.c besides metric.h. */
#ifndef GV_BASE_METRIC_INTERNAL_H
#define GV_BASE_METRIC_INTERNAL_H

#include "grapevine/base/metric.h"

/** Families in the order of their registration; NULL behind the last. */
const struct gv_metric_family *gv_metric_family_at(size_t index);

/** The exact value of a counter that is not fractional. */
uint64_t gv_metric_whole_value(const struct gv_metric *metric);

/** The sum of the values in a histogram. */
double gv_metric_sum(const struct gv_metric *metric);

#endif
