"""The parts of `tools/bench overload`. The tests with real engines use its clients, too."""
