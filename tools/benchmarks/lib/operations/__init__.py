"""The parts of `tools/bench operations`."""
