"""The bundle that takes a benchmark to a machine with a GPU. tools/benchmarks/gpu.md has the method."""
