/* trace_loads.c - makes the corpus of a trace that is read or generated. See lab.h. */
#include "lab.h"
#include <stdio.h>

size_t lab_skip(struct trace *trace, size_t count)
{
    count = count < trace->request_count ? count : trace->request_count;
    while (count < trace->request_count && trace->requests[count].follows) {
        count += 1; /* a next turn cannot be the first request */
    }
    size_t left = trace->request_count - count;
    uint64_t begin_us = left > 0 ? trace->requests[count].at_us : 0;
    for (size_t i = 0; i < count; i++) {
        gv_mem_free(GV_MEM_GENERAL, trace->requests[i].text);
    }
    memmove(trace->requests, trace->requests + count, left * sizeof *trace->requests);
    for (size_t i = 0; i < left; i++) {
        trace->requests[i].at_us -= begin_us;
    }
    trace->request_count = left;
    return left;
}

bool lab_read_corpus(const struct lab_options *options, struct corpus *corpus)
{
    struct trace trace;
    struct options trace_options = options->trace;
    trace_options.gap_max_s = options->gap_max_s;
    bool good = lab_load(&trace, options->trace.trace_file, options) ||
                lab_synthetic(&trace, options->trace.trace_file, &options->trace) ||
                trace_read(&trace, &trace_options);
    if (good && lab_skip(&trace, options->skip_count) == 0) {
        (void)fprintf(stderr, "replay lab: --skip leaves no request\n");
        good = false;
    }
    if (good && !corpus_make(corpus, &trace, &options->trace)) {
        (void)fprintf(stderr, "replay lab: out of memory\n");
        corpus_free(corpus);
        good = false;
    }
    trace_free(&trace);
    return good;
}
