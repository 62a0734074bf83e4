"""Real vLLM and SGLang on simulated GPUs; see README.md."""
