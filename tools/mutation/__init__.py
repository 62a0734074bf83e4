"""Mutation testing: the code of tools/mutate."""
