/* history.c - see history.h. */
#include "admin/dashboard/history.h"

#define WINDOW_MS_MIN 1000.0 /* as in the overview */

static const char *const level_names[GV_LEVEL_COUNT] = {"waiting", "in_flight", "engine_waiting",
                                                        "kv_usage"};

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

static void set_levels(json_t *json, const double levels[GV_LEVEL_COUNT])
{
    for (size_t i = 0; i < GV_LEVEL_COUNT; i++) {
        if (levels[i] >= 0) {
            json_object_set_new(json, level_names[i], json_real(levels[i]));
        }
    }
}

json_t *gv_history_encode(const struct gv_history *history, uint64_t now_ms)
{
    json_t *list = json_array();
    for (uint64_t back = 0; back < history->count && back < GV_HISTORY_POINTS; back++) {
        const struct gv_history_point *point = newest(history, back);
        json_t *json =
            json_pack("{s:I, s:I, s:o}", "age_ms", (json_int_t)(now_ms - point->at_ms), "window_ms",
                      (json_int_t)point->window_ms, "counts", gv_figures_encode(&point->counts));
        json_object_set_new(json, "token_times", gv_token_times_encode(&point->token_times));
        set_levels(json, point->levels);
        json_array_append_new(list, json);
    }
    return list;
}

/* Nodes take their points at different moments. NULL: this node has none that is near. */
static const json_t *find_nearest(const json_t *points, double age_ms, uint64_t step_ms)
{
    const json_t *nearest = NULL;
    double least_ms = (double)step_ms / 2 + GV_HISTORY_LATE_MS;
    for (size_t i = 0; i < json_array_size(points) && i < GV_HISTORY_POINTS; i++) {
        const json_t *age = json_object_get(json_array_get(points, i), "age_ms");
        double off_ms = json_number_value(age) - age_ms;
        off_ms = off_ms < 0 ? -off_ms : off_ms;
        if (json_is_number(age) && off_ms < least_ms) {
            least_ms = off_ms;
            nearest = json_array_get(points, i);
        }
    }
    return nearest;
}

static void add_point(struct gv_figures *per_second, struct gv_token_times *times, double *levels,
                      const json_t *point)
{
    struct gv_figures counts = gv_figures_decode(json_object_get(point, "counts"));
    double window_ms = json_number_value(json_object_get(point, "window_ms"));
    double per_window = 1000 / (window_ms > WINDOW_MS_MIN ? window_ms : WINDOW_MS_MIN);
    gv_figures_add(per_second, &counts, per_window);
    gv_token_times_add_encoded(times, json_object_get(point, "token_times"), per_window);
    for (size_t i = 0; i < GV_LEVEL_COUNT; i++) {
        const json_t *level = json_object_get(point, level_names[i]);
        double value = json_is_number(level) ? json_number_value(level) : -1;
        if (i == GV_LEVEL_WAITING && levels[i] > 0 && value > 0) {
            levels[i] += value;
        } else if (value > levels[i]) {
            levels[i] = value;
        }
    }
}

/* A new reference, or NULL if no node has a point. */
static json_t *merge_moment(const json_t *encoded, uint64_t age_ms, uint64_t step_ms)
{
    struct gv_figures per_second = {{0}};
    struct gv_token_times times = {{{0}}};
    double levels[GV_LEVEL_COUNT] = {-1, -1, -1, -1};
    json_int_t node_count = 0;
    for (size_t i = 0; i < json_array_size(encoded); i++) {
        const json_t *point = find_nearest(json_array_get(encoded, i), (double)age_ms, step_ms);
        if (point != NULL) {
            add_point(&per_second, &times, levels, point);
            node_count += 1;
        }
    }
    if (node_count == 0) {
        return NULL;
    }
    json_t *json = gv_figures_describe(&per_second);
    gv_token_times_describe(&times, json);
    json_object_set_new(json, "age_ms", json_integer((json_int_t)age_ms));
    json_object_set_new(json, "node_count", json_integer(node_count));
    set_levels(json, levels);
    return json;
}

json_t *gv_history_merge(const json_t *encoded, uint64_t step_ms)
{
    json_t *points = json_array();
    for (uint64_t back = GV_HISTORY_POINTS - 1; back > 0; back--) {
        json_t *point = merge_moment(encoded, back * step_ms, step_ms);
        if (point != NULL) {
            json_array_append_new(points, point);
        }
    }
    return json_pack("{s:I, s:o}", "step_ms", (json_int_t)step_ms, "points", points);
}
