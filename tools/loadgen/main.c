/*
 * loadgen - makes synthetic load for a router, and measures or checks what comes back. Traces are
 * sent by replay.
 */
#include "modes.h"

static const struct {
    const char *name, *help;
    int (*run)(char **argv);
} modes[] = {
    {"measure", "rate, latency, CPU time and memory of any proxy that runs", measure_main},
    {"storm", "is every byte right while engines and clients have faults?", storm_main},
    {"idle", "are many silent streams delivered, and what memory do they take?", idle_main}};

int main(int argc, char **argv)
{
    size_t count = sizeof modes / sizeof modes[0];
    for (size_t i = 0; argc > 1 && i < count; i++) {
        if (strcmp(argv[1], modes[i].name) == 0) {
            router.given_flags = flags_cut(argv);
            poller_open();
            return modes[i].run(argv + 1);
        }
    }
    printf("usage: loadgen MODE [--help] [FLAG]... [-- FLAG OF THE ROUTER]...\n\n");
    for (size_t i = 0; i < count; i++) {
        printf("  %-10s %s\n", modes[i].name, modes[i].help);
    }
    printf("\nAll but the first start grapevine of $GV_BIN, or else of this program's folder.\n");
    return argc > 1 && strcmp(argv[1], "--help") == 0 ? 0 : 2;
}
