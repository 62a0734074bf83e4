# tools/bench storm [--events N] [--streams M] [--seed S] [--only bytes,continuation,cpu]
#     streams while everything misbehaves: is a byte lost? (rows P8 and P9); M (10000) streams while
#     engines are killed, stopped and removed: are all whole? CPU time of an event with and without continuation

# Rounds take turns, so that other work of the machine hits both alike.
cpu_of_continuation() {
    local said state
    for _ in $(seq 9); do
        for state in on off; do
            said=$(GRAPEVINE_STREAM_CONTINUATION=$state "$bin/loadgen" continue --calm --engines 3 --streams 500 --words 400 --pace-ms 10)
            note "$state" "$(value cpu_us_per_event)"
        done
    done
    printf 'CPU time of an event, us, median (best) of 9 rounds: %s with continuation, %s without\n\n' "$(both on)" "$(both off)"
}

main() {
    local events=1e7 streams=10000 seed=1 only=all
    read_options "events streams only seed" "$@"
    prepare grapevine loadgen
    machine
    if wanted continuation; then
        printf '%s streams of 10 s, 2,000 at once; one of 6 engines is killed, stopped or removed every 6.5 s\n\n' "$streams"
        "$bin/loadgen" continue --streams "$streams" --at-once 2000 --seed "$seed"
        echo
    fi
    if wanted cpu; then cpu_of_continuation; fi
    wanted bytes || return 0
    printf 'P9: %s events through one loop; engines reset, end, stall and cut anywhere, clients leave and stall\n\n' "$events"
    "$bin/loadgen" storm --events "$events" --seed "$seed"
    printf '\nP8: 64 streams of an event each 20 ms; half of the clients leave while their engine is silent\n\n'
    "$bin/loadgen" storm --calm --pace-ms 20 --clients 64 --events 2e5 --seed "$seed"
}
