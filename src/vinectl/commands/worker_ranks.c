/* worker_ranks.c - see worker_ranks.h. */
#include "vinectl/commands/worker_ranks.h"

#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>

static struct gv_report_worker_rank_list ranks_of(const struct gv_report_worker_details *worker)
{
    return worker->data_parallel != nullptr ? worker->data_parallel->ranks
                                            : (struct gv_report_worker_rank_list){};
}

const char *worker_ranks_fault(const struct gv_report_worker_details *worker)
{
    size_t lost = 0;
    size_t frozen = 0;
    GV_EACH (rank, ranks_of(worker)) {
        lost += rank->lost;
        frozen += rank->use.frozen;
    }
    if (lost == 0 && frozen == 0) {
        return nullptr;
    }
    return gv_report_print(scratch, "%zu of its ranks %s; -o wide lists them",
                           lost > 0 ? lost : frozen, lost > 0 ? "lost" : "frozen");
}

static void add_share(struct table *table, struct gv_maybe_number share)
{
    table_text(table, share.is_known ? gv_report_print(scratch, "%.0f%%", 100 * share.value) : "");
}

static void add_rank(struct table *table, const struct gv_report_worker_info *worker,
                     const struct gv_report_worker_rank *rank)
{
    table_text(table, worker->url);
    table_number(table, rank->dp_rank);
    table_text(table, rank->lost ? "lost" : rank->use.frozen ? "frozen" : worker->status);
    table_number(table, rank->use.in_flight);
    table_bytes(table, rank->use.queued_bytes);
    if (rank->use.engine != nullptr) {
        table_number(table, rank->use.engine->running);
        table_number(table, rank->use.engine->waiting);
        add_share(table, rank->use.engine->token_usage);
    } else {
        table_text(table, "");
        table_text(table, "");
        table_text(table, "");
    }
    table_number(table, rank->use.blocks);
    table_number(table, rank->use.capacity_blocks);
    add_share(table, rank->use.working_set.working_set_share);
    table_text(table, rank->evidence.kv_events_state);
}

static void print_remark(const char *url, const struct gv_report_data_parallel *detail)
{
    if (detail->ranks.count == 0) {
        print_line(stdout, "%s chooses among its %" PRIu64 " ranks itself: %s", url, detail->size,
                   detail->reason);
    } else if (detail->ignored_apis.count > 0) {
        print_line(stdout, "%s ignores the choice of a rank in %s", url,
                   gv_report_join(scratch, &detail->ignored_apis, SIZE_MAX));
    }
}

void worker_ranks_print(struct gv_report_worker_details_list workers, bool headers)
{
    static const char *const names[] = {
        "WORKER",       "#RANK",    "STATE",     "#IN-FLIGHT", "#QUEUED",
        "#RUNNING",     "#WAITING", "#KV-USAGE", "#BLOCKS",    "#CAPACITY-BLOCKS",
        "#WORKING-SET", "EVENTS",   NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (worker, workers) {
        GV_EACH (rank, ranks_of(worker)) {
            add_rank(&table, &worker->info, rank);
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, headers);
    }
    table_deinit(&table);
    GV_EACH (worker, workers) {
        if (worker->data_parallel != nullptr) {
            print_remark(worker->info.url, worker->data_parallel);
        }
    }
}
