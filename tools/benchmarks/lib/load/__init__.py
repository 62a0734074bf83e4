"""Benchmarks routers under load. tools/benchmarks/load.md says where to add a workload, a fleet or a rival."""
