"""The rules that `tools/bench rules` switches off. `tools/lint/run rules` checks that each is still in its file."""

from lib.rule import Lab, Model, Rule, Yardstick

HEADERS = "include/grapevine/routing/"
ESTIMATION = "src/routing/estimation/"


def constant(name: str, file: str, macro: str, off: str, yardstick: Yardstick, purpose: str) -> Rule:
    return Rule(name, file, purpose, yardstick, off, constant=macro)


def change(name: str, file: str, text: str, off: str, yardstick: Yardstick, purpose: str) -> Rule:
    return Rule(name, file, purpose, yardstick, off, text=text)


# Admission is off in these loads, so that its swings do not hide what is measured.
PLAIN = "--contenders prefix_cost/off"
UNEVEN = f"--agents coding --first-tokens 10000~0.8 --pause-s 2~1 {PLAIN}"
TURN = ("turn_s_mean",)
THREE = range(5101, 5104)

FRESH = Lab("fresh", f"{UNEVEN} --users 20 --chats 4 --seconds 60 --warm-up-s 0", TURN, THREE)
AGENTS = Lab("agents", f"{UNEVEN} --users 20 --seconds 200", TURN, THREE)
CHATS = f"--agents coding --first-tokens 1000~1 --answer-tokens 400~0.7 --pause-s 10~1 --turns 1-4 {PLAIN}"
SLOW = Lab("slow engines", f"{CHATS} --engines 8 --users 100 --seconds 900 --situation slow", TURN)
LATE = Lab(
    "late loads",
    f"--trace published --engines 64 --seconds 20 --load-age-ms 500 {PLAIN}",
    ("first_token_ms_p99",),
    range(5101, 5102),
)
HOST = Lab("host tier", f"{UNEVEN} --users 100 --host-tokens 400000 --seconds 200", TURN, THREE)
BOASTS = Lab("reports 4 times", f"{UNEVEN} --users 24 --told 4 --seconds 200", ("emptied", *TURN), THREE)
CROWDED = Lab("crowded", f"{UNEVEN} --users 60 --answer-tokens 300~1.5 --seconds 300", ("emptied", *TURN), THREE)
STRAYS = Lab("stray misses", f"{UNEVEN} --users 16 --stray-misses 0.3 --seconds 200", ("emptied", *TURN), THREE)
CONVERSATIONS = f"--trace DIR/conversation/trace.jsonl --requests 4000 --engines 8 --prefill 6000 {PLAIN}@3"
CHAT_TRACE = Lab("chat trace", CONVERSATIONS, ("hit_rate", "first_token_ms_mean"), range(5101, 5102))
MODEST = Lab("reports a quarter", f"{CONVERSATIONS} --told 0.25", ("hit_rate",), range(5101, 5102))
SPEEDS = Model("overload", "test_model", "prefill_speed", "", "5101-5164")
HONEST = Model("honest size", "test_model", "learning", "believed", "5101-5148")
WRONG = Model("wrong size", "test_model", "learning", "half", "5101-5148")
TEMPLATES = Model("long system prompt", "test_model", "learning", "", "6")
POLICY = Model("pairs", "test_unit.routing", "policy_cost", "", "")
PARTIAL = Model("partial hits", "test_unit.routing", "placement", "", "")
FLUSH = Model("flush", "test_model", "learning", "emptied", "5101-5148")

# Each row has a name, a file, what is there, what replaces it, the yardstick, and the purpose.
# fmt: off
SPEED = [
    constant("speed/usual-prefill", HEADERS + "estimation/service_time.h", "GV_PREFILL_USUAL", "3200.0", FRESH,
             "the speed until the first sample; tells which samples are mostly prefill"),
    constant("speed/usual-token", HEADERS + "estimation/service_time.h", "GV_SERVICE_USUAL_TOKEN_MS", "2000.0", FRESH,
             "the same for the time between two tokens"),
    constant("speed/usual-answer", HEADERS + "estimation/service_time.h", "GV_SERVICE_USUAL_ANSWER_TOKENS", "25600.0",
             FRESH, "the length of an answer until there are samples"),
    constant("speed/usual-crowd", ESTIMATION + "service_time.c", "CROWD_USUAL", "0.000001", LATE,
             "a larger batch is never free"),
    change("speed/maximum", ESTIMATION + "load_sums.c", "fmax(peak, sample)",
           "peak > 0 ? (7 * peak + sample) / 8 : sample", SPEEDS, "the maximum of the samples, and not their mean"),
    change("speed/queue", ESTIMATION + "load_sums.c", "own * served->load", "0", SPEEDS,
           "the prompts that were queued ahead count"),
    change("speed/overtaken", ESTIMATION + "load_sums.c", "computed_ahead(served), own",
           "computed_ahead(served) * 0 + (double)served->queued_bytes, own", SPEEDS,
           "but not those that the request has overtaken"),
    change("speed/backlog", ESTIMATION + "load_sums.c", "+ (double)served->backlog_ms", "", SPEEDS,
           "they count from the time at which the queue was last empty"),
    change("speed/adopt", ESTIMATION + "load_sums.c",
           "cell->mean_prefill", "0", SPEEDS,
           "a node whose requests wait takes over the speed that others have measured"),
    constant("speed/tier", HEADERS + "estimation/cache_tiers.h", "GV_TIER_COST_USUAL", "1.0", HOST,
             "the cost of loading from a tier until it is measured"),
    constant("speed/second-chance", HEADERS + "health/speed.h", "GV_SPEED_MEMORY_MS", "1000u", SLOW,
             "how long a slow worker is avoided before it is tried again"),
]

SAMPLING = [
    constant("sampling/interval", HEADERS + "estimation/estimator.h", "GV_ESTIMATOR_INTERVAL_MS", "100000", MODEST,
             "between two estimates"),
    constant("sampling/answers", HEADERS + "estimation/sampling.h", "GV_ENOUGH_ANSWERS", "2u", WRONG,
             "answers that make an estimate, and that a class of distances keeps"),
    constant("sampling/tokens", HEADERS + "estimation/sampling.h", "GV_ENOUGH_TOKENS", "1u", HONEST,
             "tokens that make a ratio"),
    constant("sampling/half-life", HEADERS + "estimation/sampling.h", "GV_HALF_LIFE_ANSWERS", "8u", HONEST,
             "answers after which all sums are halved"),
    constant("sampling/noise", HEADERS + "estimation/sampling.h", "GV_NOISE_FACTOR", "1.0", LATE,
             "speeds and sizes within this factor count as equal"),
    constant("sampling/usual-bytes", HEADERS + "estimation/sampling.h", "GV_LOAD_BYTES_PER_TOKEN", "1.0", WRONG,
             "the bytes of a token until an engine has counted some"),
]

SIZE = [
    constant("size/same", HEADERS + "estimation/engine_cache.h", "GV_CACHE_SAME_LEVELS", "0u", HONEST,
             "a reported size stands if the samples are near it"),
    constant("size/outlier", ESTIMATION + "cache/engine_cache.c", "SAMPLE_WEIGHT_MAX", "12.0", HONEST,
             "no single sample decides"),
    constant("size/conclusive", ESTIMATION + "cache/engine_cache.c", "CONCLUSIVE_WEIGHT", "4.0", HONEST,
             "the threshold of both likelihood-ratio tests"),
    constant("size/nearly-all", ESTIMATION + "cache/outcomes.h", "NEARLY_ALL", "0.5", PARTIAL,
             "a partial hit is no sample"),
    constant("size/page", ESTIMATION + "learning.c", "PAGE_TOKENS_USUAL", "1.0", FLUSH,
             "a part of a prompt that is shorter than a page is no sample"),
    change("size/expected", ESTIMATION + "learning.c", "(is_expected(seen) || is_repeated(seen))",
           "(true || is_repeated(seen))", HONEST,
           "a miss that a window, a recurrent state or a template explains is no sample"),
    change("size/system-prompt", ESTIMATION + "learning.c", "|| is_beyond", "|| true", TEMPLATES,
           "a shared system prompt alone is no hit"),
    change("size/fill", ESTIMATION + "estimator.c", "is_same_size(ratio, of_prompts) ? of_prompts : ratio",
           "of_prompts", HONEST, "tokens become blocks by what requests add to the cache, reasoning included"),
    change("size/fill-again", ESTIMATION + "learning.c",
           "fmin((double)recall->newer / (double)(seen->capacity + 1), 1)", "0", HONEST,
           "a prefix that is used again fills the cache for longer"),
]

FLUSHES = [
    change("flush/detector", ESTIMATION + "cache/engine_cache.c", "|| miss->has_events", "|| true", FLUSH,
           "a run of misses that eviction does not explain empties the worker's entries"),
    constant("flush/sure", ESTIMATION + "cache/engine_cache.c", "SURE_PART", "1", BOASTS,
             "the part of a reported capacity that needs no proof"),
    change("flush/in-flight", ESTIMATION + "learning.c", "reservation->beside_kv_bytes /", "0 /", CROWDED,
           "requests in flight may have evicted a prompt"),
    change("flush/strays", ESTIMATION + "cache/engine_cache.c", "strays > 0", "false", STRAYS,
           "an engine that often misses needs a longer run"),
]

SCORE = "src/routing/score/"
UNEVEN_PROMPTS = Lab("uneven prompts", f"{UNEVEN} --users 1 --visitors 2.5 --turns 1", ("ttft_s_p99",), THREE)
ADDED = Lab("added engines", f"{UNEVEN} --users 40 --turns 2000 --growth-tokens 20 --pause-s 0 --slots 12 "
            "--cache-tokens 1000000 --engines 2 --resize-to 4 --routers 1", ("turns_per_minute", "moves_back"), THREE)
LIGHT = Lab("light traffic", f"--agents coding {PLAIN} --users 24 --concurrency 1 --pause-s 0 --shared-tokens 7500 "
            "--first-tokens 1000 --growth-tokens 1000 --turns 12", ("hit_rate",), THREE)
STEADY = Lab("steady sessions", f"--agents coding {PLAIN}@1 --engines 1 --resize-to 2 --users 16 --shared-tokens 0 "
             "--first-tokens 10000 --growth-tokens 10 --answer-tokens 100 --pause-s 0.5 --turns 2000 "
             "--cache-tokens 1000000 --seconds 150 --warm-up-s 75", ("turns_per_minute",), THREE)
DECODING = Lab("decode engines", f"--agents coding {PLAIN} --engines 4 --prefill-engines 2 --users 43 --routers 1 "
               "--shared-tokens 0 --first-tokens 500 --growth-tokens 1900-2900 --answer-tokens 140 --turns 39~0.8 "
               "--cache-tokens 2000000 --prefill 30000", ("turns_per_minute", "ttft_s_p99"), THREE)
LORA = (f"--agents coding {PLAIN} --engines 8 --decode-ms 15 --per-running-ms 0.3 --shared-tokens 0 --turns 1 "
        "--first-tokens 200-800 --answer-tokens 50-200 --users 1 --visitors 12 --adapters 64")
LOADS = ("adapter_loads", "ttft_s_p99")
MANY_ADAPTERS = Lab("64 adapters", f"{LORA} --adapter-skew 1 --max-loras 8", LOADS, THREE)
HOT_ADAPTER = Lab("hot adapter", f"{LORA} --adapter-skew 2 --max-loras 1", LOADS, THREE)
RARE_ADAPTERS = Lab("rare adapters", f"{LORA} --adapter-skew 3 --max-loras 1", ("adapter_loads", "turn_s_mean"), THREE)
SHARED_STORE = ("--agents coding --contenders prefix_cost --knowledge counters --shared-store-tokens 8000000 "
                "--store-label a")
ZONES = Lab("two stores", f"{SHARED_STORE} --engines 8 --fill 0.7 --roll-s 10 --store-zones 2",
            ("recomputed_tokens",), THREE)
QUIET = f"{SHARED_STORE} --turns 200 --cache-tokens 1000000 --users 40 --resize-to 5 --pause-s 4-8"
QUIET_STORE = Lab("quiet store", QUIET, ("early_added_share",), THREE)
FAILED_STORE = Lab("failed store", f"{QUIET} --situation store-fails", ("recomputed_tokens",), THREE)
MODEL_LOAD = SCORE + "costs/model_load.c"
PLACEMENT = [
    constant("adapter/load", MODEL_LOAD, "LOAD_MS", "0.0", MANY_ADAPTERS, "an adapter stays where it is loaded"),
    constant("adapter/eviction", MODEL_LOAD, "EVICTION_LOADS", "0.0", MANY_ADAPTERS, "a load prefers a free slot"),
    constant("adapter/age", MODEL_LOAD, "RETURN_MS", "1e12", RARE_ADAPTERS, "or else that of a long idle adapter"),
    change("adapter/copy", MODEL_LOAD, "job->evicted_age_ms", "HUGE_VAL", MANY_ADAPTERS, "spare copies age out"),
    change("adapter/slot", SCORE + "costs/model_slot.c", "GV_TTFT_WEIGHT", "0.0", HOT_ADAPTER,
           "a request avoids the wait for a slot"),
    change("store/price", SCORE + "survey.c", "1 - store.cost", "0", ZONES, "a stored prefix costs its load time"),
    change("store/margin", SCORE + "move.c", "to->store_bytes > 0", "false", QUIET_STORE,
           "a cheap move needs less of a lead"),
    constant("store/gain", ESTIMATION + "cache/stores.c", "SAMPLE_GAIN", "0.0", FAILED_STORE,
             "two misses in a row end the use of a store"),
    change("move/time", SCORE + "move.c", "saves_time = ", "saves_time = false && ", ADDED,
           "a session moves to where its turns are quicker"),
    change("move/memory", SCORE + "move.c", "saves_history = ", "saves_history = false && ", LIGHT,
           "a session leaves a full cache for a much emptier one"),
    change("move/slope", SCORE + "move.c", "offer.service = &service;", "", STEADY,
           "a smaller batch is expected to be faster, although a steady load cannot show it"),
    change("move/decode", SCORE + "survey.c", "only_decodes(&scoring.job, holders.bytes,",
           "only_decodes(&scoring.job, 0,", DECODING,
           "a session leaves its decode worker only when that pays"),
    constant("placement/recompute", SCORE + "cost.h", "GV_RECOMPUTE_WEIGHT", "0.0", CHAT_TRACE,
             "a history stays at its worker"),
    change("placement/eviction", SCORE + "costs/eviction.c", "GV_TTFT_WEIGHT", "0.0", AGENTS,
             "a new prompt goes where it evicts the oldest entries"),
    constant("placement/queue", SCORE + "cost.h", "GV_TTFT_WEIGHT", "1.0", UNEVEN_PROMPTS,
             "a wait for the first token counts more than a slower stream"),
    constant("placement/ghost", SCORE + "survey.c", "GHOST_WEIGHT", "0.0", MODEST,
             "a prompt beyond the estimated size still attracts its session"),
    constant("placement/sample", "src/routing/policy/policy_internal.h", "GV_SAMPLE_WORKERS", "100000u", LATE,
             "nodes with late loads do not all choose the same worker"),
    constant("placement/decode", SCORE + "pick.c", "DECODE_TOLERANCE", "1.0", POLICY,
             "nodes with late loads agree on a decode worker"),
]

ADMISSION = "src/routing/admission/"
ADMIT = ADMISSION + "admit.c"
APPLICANT = ADMISSION + "applicant.c"
BUDGETS = ADMISSION + "budgets.c"
SHARED = ADMISSION + "admission_internal.h"
CACHE = ESTIMATION + "cache/engine_cache.c"
QUEUES = ADMISSION + "queue/"
OUTCOMES = ESTIMATION + "cache/outcomes.c"
TRADE = ("turns_per_minute", "longest_wait_s")
ON = "--routers 1 --contenders prefix_cost"
TRACE = f"--agents DIR/agentic/trace.jsonl --half test --engine h100 --engines 1 --seconds 3600 {ON}"
H100 = f"{TRACE} --pause-max-s 10 --users 40"
SMALL = f"--agents coding --users 60 {ON}"
TWO = range(5101, 5103)

OVERLOAD = Lab("H100", H100, TRADE, TWO)
PAUSING = Lab("long pauses", f"{TRACE} --pause-max-s 600 --users 30", TRADE, TWO)
ADAPTERS = Lab("adapters", f"{H100} --adapters 3", TRADE, TWO)
COUNTERS = Lab("counters", f"{H100} --knowledge counters --told 4", TRADE, TWO)
ONSET = Lab("sudden overload", "--agents coding --contenders prefix_cost --engine moe --engines 1 --users 60 "
            "--first-tokens 30000-70000 --answer-tokens 100-1000 --seconds 1200 --prompt-delay-ms 2000", TRADE, THREE)
SUDDEN = Lab("its first minutes", f"{ONSET.flags} --ramp-s 30 --seconds 240 --warm-up-s 80", TRADE, THREE)
COUNTED = f"{SMALL} --knowledge counters --seconds 600 --warm-up-s 200"
HOPELESS = Lab("mostly misses", f"{COUNTED} --users 20 --stray-misses 0.6 --unstreamed 1", TRADE, THREE)
MISSING_OVERLOAD = Lab("often misses", f"{COUNTED} --stray-misses 0.3", TRADE, THREE)
SHRINKING = Lab("cache shrinks", f"{COUNTED} --situation foreign", TRADE, THREE)
UNSTREAMED = Lab("reports a fifth, no streams", f"{COUNTED} --told 0.2 --unstreamed 1", TRADE, THREE)
RANKS = Lab("eight ranks", f"--agents coding {ON} --engine ranks --engines 1 --fill 2 --first-tokens 15000-45000 "
            "--answer-tokens 150-450 --pause-s 2-8 --look-ms 100 --seconds 600 --warm-up-s 200", TRADE, THREE)
BY_ENGINE = Lab("the engine chooses ranks", "--agents coding --contenders prefix_cost --engines 3 --routers 2 --fill 2 "
                "--profile ranks --rank-routing off --look-ms 100 --seconds 600 --warm-up-s 200",
                ("turns_per_minute", "ttft_s_p99"), range(5101, 5121))
COLD_RANKS = Lab("a burst at such engines", f"{BY_ENGINE.flags} --dp-size 8 --no-lockstep --cache-tokens 400000 "
                 "--ramp-s 1 --seconds 200 --warm-up-s 0", ("turns_per_minute",), THREE)
DOCUMENTS = Lab("documents", f"{SMALL} --users 80 --answer-tokens 1500 --turns 1 --seconds 600", TRADE, THREE)
ENDING = Lab("sessions of 50,000", f"--agents coding {ON} --engine h100 --engines 1 --fill 2 --first-tokens 50000 "
             "--growth-tokens 100 --pause-s 2-8 --look-ms 100 --seconds 1200 --warm-up-s 600", TRADE, TWO)
TIERED = Lab("twice a host tier", f"{SMALL} --engines 1 --cache-tokens 200000 --host-tokens 600000 --users 90 "
             "--look-ms 100 --seconds 1500 --warm-up-s 800", TRADE, TWO)
SHORT_CHATS = Lab("short sessions", f"{SMALL} --engines 1 --users 150 --first-tokens 800 --growth-tokens 8", TRADE, TWO)
GROUPED = Lab("large system prompts", f"{SMALL} --users 90 --cache-tokens 50000 --shared-count 8 --shared-tokens 14000 "
              "--first-tokens 400~0.9 --growth-tokens 140~1 --pause-s 8~1.6 --prefill 5000 --seconds 600", TRADE, TWO)
WITH_CHATS = Lab("chats", f"{SMALL} --chats 1", ("chat_first_token_s_p50",), THREE)
URGENT = Lab("urgent documents", f"{SMALL} --users 40 --turns 1 --cache-tokens 2000000 --chats 0.2 --interactive",
             ("chat_first_token_s_p50",), THREE)
UNEVEN_PAUSES = Lab("uneven pauses", f"{SMALL} --users 45 --pause-s 8~1.2 --seconds 600", TRADE, THREE)
LONG_RESPONSES = Lab("long responses", "--agents drawn --engines 6 --users 170 --seconds 500", TRADE, range(1422, 1423))
NEARLY_FITTING = Lab("small engines", f"{SMALL} --users 40", TRADE, THREE)
SPLIT = Lab("partition", f"{SMALL} --routers 3 --situation partition --seconds 600 --warm-up-s 200", TRADE, THREE)
CALM_SPLIT = Lab("partition with room", f"{SPLIT.flags} --users 24", TRADE, THREE)
STICKY_SPLIT = Lab("clients keep their side", f"{SPLIT.flags} --routers 2 --tenants 1@0,1@1", TRADE, THREE)
OVERLAPPING = Lab("overlapping turns", "--trace agents --engines 4 --routers 3 --rate 14 --requests 4000 "
                  "--sweep-ms 1000 --contenders prefix_cost", ("first_token_ms_p99",), range(5101, 5121))
QUICK_FILL = Lab("cache fills in 5.5 s", f"--agents coding {ON} --engines 1 --fill 2 --cache-tokens 16384 "
                 "--prefill 3000 --shared-tokens 200 --first-tokens 1024~0.2 --growth-tokens 34 --answer-tokens 4 "
                 "--turns 8-16 --pause-s 1.1-2.2 --ramp-s 8 --seconds 90 --warm-up-s 30", TRADE, THREE)
SLOW_BOASTING = Lab("slow engines report too much", "--agents coding --routers 3 --contenders prefix_cost --users 48 "
                    "--told 4 --cache-tokens 32768 --prefill 1700 --decode-ms 80 --first-tokens 3000-5000 "
                    "--growth-tokens 200 --answer-tokens 8 --turns 8-16 --pause-s 1-3 --seconds 180 --warm-up-s 60",
                    TRADE, range(5101, 5121))
LONG_BOASTING = Lab("long sessions at those engines", f"{SLOW_BOASTING.flags} --turns 12-28", TRADE, range(5101, 5121))
STORE = Lab("external store", "--agents coding --contenders prefix_cost --engines 3 --routers 2 --seconds 600 "
            "--warm-up-s 200 --look-ms 100 --profile external-store --fill 2", TRADE, THREE)
PAUSING_STORE = Lab("external store, long pauses", f"{STORE.flags} --pause-s 6-18", TRADE, THREE)
COLD_BURST = Lab("cold burst", f"--agents coding {ON} --engines 1 --users 15 --shared-tokens 30 --first-tokens 950 "
                 "--growth-tokens 15 --answer-tokens 8 --cache-tokens 5632 --prefill 200 --decode-ms 100", TRADE, THREE)
UNSTREAMED_BURST = Lab("unstreamed burst", f"{COLD_BURST.flags} --unstreamed 1 --knowledge counters", TRADE, THREE)
TOO_SMALL = Lab("reports half, counters", f"{SMALL} --told 0.5 --knowledge counters", TRADE, THREE)
CROWD = Lab("long pauses, 4 times", f"{TRACE} --pause-max-s 600 --users 71", TRADE, THREE)
SIX = range(5101, 5107)
LONGER = f"{SMALL} --look-ms 50 --seconds 400 --warm-up-s 60"
ENDLESS = Lab("endless sessions", f"{LONGER} --turns 2000 --growth-tokens 1 --answer-tokens 10", TRADE, SIX)
TWICE = Lab("twice what fits", LONGER, TRADE, SIX)
ATTAINED = ("turns_per_minute", "attainment")
TIGHT = Lab("tight target", f"{LONGER} --ttft-target-secs 28", ATTAINED, SIX)
PEAKS = Lab("uneven sessions with a target", f"{TIGHT.flags} --first-tokens 9000~0.8", ATTAINED, SIX)
BARELY_MET = Lab("barely attainable target", f"{LONGER} --ttft-target-secs 25", ATTAINED, SIX)
TOO_TIGHT = Lab("too tight a target", f"{LONGER} --ttft-target-secs 19", ATTAINED, SIX)
LARGE_TARGET = Lab("H100 with a target", f"{H100} --ttft-target-secs 300", ATTAINED, THREE)
LATE_DOCUMENTS = Lab("late documents", f"{LONGER} --users 100 --turns 1 --pause-s 0 --ttft-target-secs 15",
                     ("attainment", "longest_wait_s"), THREE)
REPLAYED = Lab("replayed agents", "--trace agents --requests 3000 --rate 30 --engines 8 --cache-tokens 131072 "
               "--contenders prefix_cost@1", ("hit_rate",), TWO)

QUESTIONS = "--agents coding --shared-tokens 0 --first-tokens 100 --answer-tokens 2 --turns 1 --pause-s 0 --slots 4"
SLOTS = Lab("full slots", f"{QUESTIONS} --users 100 --tenants 1x1,3x1 --seconds 30 --warm-up-s 5 --routers 3 "
            "--contenders prefix_cost", TRADE, TWO)

SWAPPING = [
    change("swap/suspend", APPLICANT, "limit / sides;", "1e9 * limit / sides;", OVERLOAD,
           "a session that returns to a set above its limit is suspended"),
    constant("swap/filled", HEADERS + "admission/admission.h", "GV_FILLED_SHARE", "1.0", OVERLOAD,
             "new sessions leave room for growth"),
    change("swap/running", ADMISSION + "working_set.c", "(double)correction", "0.0 * (double)correction", OVERLOAD,
           "long requests count, and suspended sessions do not"),
    constant("swap/retention", SHARED, "GV_RETENTION_PAUSES", "1000.0", ENDING, "ended sessions soon free their room"),
    change("swap/tier", APPLICANT, "device > 0", "false", TIERED,
           "sessions that exceed a host tier wait in the node, and not in the engine"),
    change("swap/unsized", APPLICANT, "may_be_cached &&", "may_be_cached && distance <= set->limit &&", PAUSING_STORE,
           "any history may be cached until misses show a size"),
    constant("swap/copy", ADMIT, "MOVE_MEMORY_FACTOR", "99.0", GROUPED, "sessions stay with their system prompts"),
    change("swap/answer-end", ADMISSION + "swap_accounting.c", "plan->leg_count == 1", "false", OVERLOAD,
           "a pause counts from the end of the answer"),
    constant("swap/horizon", ADMISSION + "working_set.c", "HORIZON_SHARE", "2.0", PAUSING,
             "a session that pauses for long is not kept"),
    constant("swap/slack", ADMISSION + "working_set.c", "SLACK_SHARE", "100.0", QUICK_FILL,
             "pauses are measured finely in a short horizon"),
    change("swap/discount", APPLICANT, "&& !history->is_counted", "&& false", ADAPTERS,
           "a suspended history beyond the limit counts as prefill"),
    change("swap/back", APPLICANT, "|| is_back", "|| (is_back && false)", REPLAYED,
           "one request of a session brings back its others"),
    constant("swap/short", BUDGETS, "SHORT_MS", "0.0", WITH_CHATS, "short requests do not wait"),
    change("swap/short-share", BUDGETS, "share * (1", "1e9 * share * (1", SHORT_CHATS, "but only within their share"),
    constant("swap/short-size", BUDGETS, "SHORT_SHARE", "1.0", QUICK_FILL, "no large part of a small cache is short"),
    change("swap/pace", BUDGETS, "is_one_at_a_time ?", "false ?", URGENT,
           "an engine gets one long prompt at a time"),
    constant("swap/backlog", ADMISSION + "applicant.h", "GV_ENGINE_QUEUE_MS", "1e9", URGENT,
             "long prompts queue where they can be overtaken"),
    constant("swap/overlap", HEADERS + "admission/admission.h", "GV_OVERLAP_TURNS", "1.0", OVERLAPPING,
             "clients that do not await responses do not wait for prefill"),
    change("contention/evidence", ADMIT, "gv_contention_of, 1)", "gv_contention_of, -1)", DOCUMENTS,
           "nothing waits for memory where sessions do not thrash"),
    constant("contention/tolerated", SHARED, "GV_TOLERATED_SHARE", "0.001", UNEVEN_PAUSES,
             "a few misses are cheaper than swapping"),
    constant("contention/turn", ADMISSION + "contention.c", "QUICK_TURN_SHARE", "100.0", LONG_RESPONSES,
             "slow turns need the memory more than paused sessions do"),
    change("contention/foreseen", ADMISSION + "swap_accounting.c", "report.waiting > 0", "false", SUDDEN,
           "an engine that queues for memory will miss"),
    constant("contention/window", ADMISSION + "contention.c", "WINDOW_FILLS", "0.2", UNEVEN_PAUSES,
             "a burst of misses starts no queue"),
    change("contention/running", ADMISSION + "contention.c", "level, rank_running_share(",
           "level, 0 * rank_running_share(", RANKS,
           "requests that fill a rank show contention before any turn returns"),
    change("contention/excess", ADMISSION + "swap_accounting.c", "stands_for_excess ?", "false ?", UNSTREAMED_BURST,
           "a quick return stands for all that exceeds the limit"),
    change("contention/flood", APPLICANT, "has_long_backlog(applicant)", "false", COLD_BURST,
           "sessions wait out a burst of prefills in the node"),
    constant("backoff/failed", ADMISSION + "contention.c", "FAILED_MISS_RATIO", "100.0", HOPELESS,
             "a limit that prevents no misses is taken back"),
    constant("backoff/trial", ADMISSION + "contention.c", "TRIAL_LIMITS", "0.5", MISSING_OVERLOAD,
             "a few misses do not end the queue"),
    constant("backoff/length", ADMISSION + "contention.c", "BACKOFF_FACTOR", "0.1", HOPELESS,
             "failed trials are rare"),
    change("ranks/trial", ADMISSION + "contention.c", "fmax(ranks, 1)", "fmin(fmax(ranks, 1), 1)", BY_ENGINE,
           "a trial expects hits only of turns that reach their rank"),
    change("ranks/miss", ESTIMATION + "learning.c", "rank_count <= 1", "rank_count <= 1000", BY_ENGINE,
           "a miss within the estimated size does not lower it"),
    change("ranks/speed", ESTIMATION + "load.c", "ranks > 1 ?", "ranks > 1000 ?", BY_ENGINE,
           "all ranks prefill at once"),
    change("ranks/queue", ESTIMATION + "load_sums.c", "rank_count <= 1", "rank_count <= 1000", COLD_RANKS,
           "the prompts ahead do not count for the speed of one rank"),
    change("partition/half", ADMISSION + "partition.c", "turns_alternate ?", "true ?", STICKY_SPLIT,
           "a side that sees only its own sessions has half of the limit"),
    change("partition/missed", ADMISSION + "partition.c", "!request->dry &&", "false &&", CALM_SPLIT,
           "the sides of a partition agree on a worker before it thrashes"),
    constant("partition/foreign", HEADERS + "estimation/load.h", "GV_LOAD_FOREIGN_SHARE", "2.0", STICKY_SPLIT,
             "the sides of a partition share the engines"),
    change("rotation/share", ADMIT, "queue.credit_ms >= hold->cost_ms", "false", OVERLOAD,
           "the first request goes without room on its credit"),
    constant("rotation/ramp", ADMIT, "SWAP_RAMP_MS", "1.0", NEARLY_FITTING, "less share while waits are short"),
    constant("rotation/first", ADMIT, "SWAP_RAMP_START", "0.3", ENDLESS, "but more than half of it"),
    constant("rotation/idle", BUDGETS, "IDLE_FILLED_SHARE", "0.9", TWICE, "an idle engine takes a session sooner"),
    change("rotation/worker", ADMIT, "must_move = true;", "", BARELY_MET,
           "with a target, a swap goes to the least crowded engine"),
    constant("rotation/debt", QUEUES + "fair_queue.c", "DEBT_SHARE", "0.0", CROWD,
             "a burst of room delays the next swap"),
    change("rotation/adapters", ADMIT, "queues != NULL", "false", ADAPTERS,
           "adapters divide the share of their engine"),
    change("rotation/ranks", ADMIT, "worker).engine_ranks, 1)", "worker).engine_ranks * 0, 1)", RANKS,
           "ranks divide the automatic share of their engine"),
    constant("target/most", ADMIT, "TARGET_SHARE_MAX", "1.0", TOO_TIGHT, "no target makes the engines thrash"),
    constant("target/margin", QUEUES + "pacing.c", "PLANNED_SHARE", "1.0", LARGE_TARGET, "the pace has a margin"),
    constant("target/lead", QUEUES + "pacing.c", "LEAD_PREFILLS", "0.0", TIGHT, "it allows for the time in the engine"),
    constant("target/backlog", QUEUES + "pacing.c", "LEAD_TAIL_FACTOR", "1.0", TOO_TIGHT,
             "a backlog in the engines ends an attempt"),
    constant("target/resume", QUEUES + "pacing.c", "RESUME_FACTOR", "1.0", TOO_TIGHT, "futile attempts are rare"),
    constant("target/average", QUEUES + "pacing.c", "AVERAGING_SHARE", "0.0", PEAKS, "a short peak ends no attempt"),
    change("target/borrow", QUEUES + "fair_queue.c", "gv_pacing_is_due(queue, wall_ms)", "false", LARGE_TARGET,
           "a request near its deadline borrows credit"),
    constant("target/late", QUEUES + "deadlines.c", "STARVED_WAITS", "0.5", LATE_DOCUMENTS,
             "late requests let others pass"),
    constant("limit/usable", CACHE, "USABLE_SHARE", "0.8", NEARLY_FITTING, "sessions fill nearly all of the cache"),
    constant("limit/probe", CACHE, "PROBE_FACTOR", "1.0", TOO_SMALL, "they probe a size that is unconfirmed"),
    constant("limit/earned", CACHE, "PROBE_HITS", "1.0", LONG_BOASTING, "in small steps after misses"),
    change("limit/prior-hits", CACHE, "hits + GV_ENOUGH_ANSWERS;", "hits;", SLOW_BOASTING,
           "the first misses are no stray ones"),
    constant("limit/shrunk", CACHE, "SHRUNK_SURPRISES", "100000u", SHRINKING, "old hits do not outvote new misses"),
    change("outcome/early", ESTIMATION + "learning.c", "return is_early ?", "return is_early && false ?", COUNTERS,
           "an early first token is a hit"),
    change("outcome/surplus", OUTCOMES, "!at->is_predicted ||", "true ||", STORE,
           "a burst of new prompts is no eviction"),
    change("outcome/thrashing", OUTCOMES, "= lost_share > NEARLY_ALL", "= lost_share > 0", MISSING_OVERLOAD,
             "a small loss says nothing about the size"),
    change("outcome/calm", OUTCOMES, "outcome->first_at > cell->outcomes.no_loss_at", "true", ONSET,
           "a loss says nothing about a prompt that was looked up before it"),
    constant("outcome/doubtful", OUTCOMES, "HIT_MARGIN_OUTCOMES", "1000u", UNSTREAMED, "counters show hits too"),
]

PEERS = ("--agents coding --contenders prefix_cost --routers 2 --look-ms 100 --host-tokens 1000000 --engines 8 "
         "--users 64 --warm-up-s 200 --seconds 440 --roll-s 30 --drain-s 30 --pulls")
PULLS = [
    constant("pull/introduce", HEADERS + "placement/pulls.h", "GV_PULLS_INTRODUCED_MAX", "1u",
             Lab("rolling peers", PEERS, ("recomputed_tokens",), THREE), "engines connect before their first pull"),
    constant("pull/trial", HEADERS + "placement/pulls.h", "GV_PULLS_TRIAL_MS", "0u",
             Lab("slow pulls", f"{PEERS} --store-cost 5", ("turns_per_minute",), THREE), "slow pulls become rare"),
]

QUEUE = [
    constant("queue/again", QUEUES + "queues.c", "AGAIN_MS", "50u", SLOTS, "the first request looks again so soon"),
    constant("queue/grain", QUEUES + "queue_internal.h", "GRAIN_MS", "0u", SLOTS,
             "the order between nodes is exact only up to this time"),
    constant("queue/spare", BUDGETS, "SPARE_SLOTS", "0u", SLOTS, "an engine never lacks work"),
]
# fmt: on

RULES = [*SWAPPING, *QUEUE, *SPEED, *SAMPLING, *SIZE, *FLUSHES, *PLACEMENT, *PULLS]
