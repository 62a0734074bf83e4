"""The portable build: programs with every library but glibc linked in. programs.py is where it starts."""
