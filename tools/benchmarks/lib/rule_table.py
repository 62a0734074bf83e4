"""The rules that `tools/bench rules` switches off. `tools/lint/run rules` checks that each is still in its file."""

from lib.rule import Lab, Rule

PREFIX_COST = "src/routing/policy/prefix_cost.c"

TURNS = ("turns_per_minute", "longest_wait_s")
DRAWN = Lab("drawn", "--agents drawn --contenders prefix_cost", ("turn_s_mean",), range(5001, 5009))

PLACEMENT = [
    Rule(
        "placement/recompute",
        PREFIX_COST,
        "a history stays at its worker",
        DRAWN,
        constant="RECOMPUTE_WEIGHT",
        off="0",
    ),
]

RULES = [*PLACEMENT]
