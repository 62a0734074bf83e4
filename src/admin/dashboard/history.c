/* history.c - see history.h. */
#include "admin/dashboard/history.h"

#include <math.h>

uint64_t gv_history_step_ms(uint64_t window_ms)
{
    return window_ms / 2 < GV_HISTORY_STEP_MS_MAX ? window_ms / 2 : GV_HISTORY_STEP_MS_MAX;
}

static const struct gv_history_point *newest(const struct gv_history *history, uint64_t back)
{
    return &history->points[(history->count - 1 - back) % GV_HISTORY_POINTS];
}

bool gv_history_is_due(const struct gv_history *history, uint64_t step_ms, uint64_t now_ms)
{
    return history->count == 0 || now_ms >= newest(history, 0)->at_ms + step_ms;
}

void gv_history_add(struct gv_history *history, const struct gv_history_point *point)
{
    history->points[history->count++ % GV_HISTORY_POINTS] = *point;
}

struct gv_report_node_point_list gv_history_report(struct gv_report_memory *memory,
                                                   const struct gv_history *history,
                                                   uint64_t now_ms)
{
    struct gv_report_node_point_list points = {.is_known = true};
    for (uint64_t back = 0; back < history->count && back < GV_HISTORY_POINTS; back++) {
        const struct gv_history_point *kept = newest(history, back);
        const struct gv_report_node_point point = {
            .age_ms = gv_known_count(now_ms - kept->at_ms),
            .window_ms = kept->window_ms,
            .counts = gv_figures_report(memory, &kept->counts),
            .token_times = gv_token_times_report(memory, &kept->token_times),
            .levels = kept->levels};
        GV_REPORT_APPEND(memory, &points, &point);
    }
    return points;
}

/* Nodes take their points at different moments. NULL: this node has none that is near. */
static const struct gv_report_node_point *
find_nearest(const struct gv_report_node_point_list *points, uint64_t age_ms, uint64_t step_ms)
{
    const struct gv_report_node_point *nearest = nullptr;
    double least_ms = (double)step_ms / 2 + GV_HISTORY_LATE_MS;
    for (size_t i = 0; i < points->count && i < GV_HISTORY_POINTS; i++) {
        const struct gv_report_node_point *point = &points->items[i];
        double off_ms = fabs((double)point->age_ms.value - (double)age_ms);
        if (point->age_ms.is_known && off_ms < least_ms) {
            least_ms = off_ms;
            nearest = point;
        }
    }
    return nearest;
}

static struct gv_report_point merge_moment(struct gv_report_memory *memory,
                                           const struct gv_report_part_list *reports,
                                           uint64_t age_ms, uint64_t step_ms)
{
    struct gv_figures per_second = {};
    struct gv_token_times times = {};
    struct gv_report_levels_list levels = {};
    GV_EACH (report, *reports) {
        const struct gv_report_node_point *point = find_nearest(&report->history, age_ms, step_ms);
        if (point != nullptr) {
            struct gv_figures counts = gv_figures_of(&point->counts);
            double per_window = gv_figures_per_window(point->window_ms);
            gv_figures_add(&per_second, &counts, per_window);
            gv_token_times_add_reported(&times, &point->token_times, per_window);
            GV_REPORT_APPEND(memory, &levels, &point->levels);
        }
    }
    struct gv_report_point merged = {.age_ms = age_ms,
                                     .node_count = levels.count,
                                     .traffic = gv_figures_describe(memory, &per_second),
                                     .levels = GV_REPORT_MERGE(memory, levels, &levels)};
    gv_token_times_describe(&times, &merged.traffic);
    return merged;
}

const struct gv_report_history *gv_history_merge(struct gv_report_memory *memory,
                                                 const struct gv_report_part_list *reports,
                                                 uint64_t step_ms)
{
    struct gv_report_history history = {.step_ms = step_ms};
    bool is_reported = false;
    GV_EACH (report, *reports) {
        is_reported = is_reported || report->history.is_known;
    }
    for (uint64_t back = GV_HISTORY_POINTS - 1; is_reported && back > 0; back--) {
        struct gv_report_point point = merge_moment(memory, reports, back * step_ms, step_ms);
        if (point.node_count > 0) {
            GV_REPORT_APPEND(memory, &history.points, &point);
        }
    }
    return is_reported ? GV_REPORT_COPY(memory, &history) : nullptr;
}
