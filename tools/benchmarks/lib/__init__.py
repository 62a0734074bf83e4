"""The library of the benchmark drivers."""
