"""Starts processes, mock engines, nodes and clusters for tests and benchmarks. launcher.sh does the same for shell."""
