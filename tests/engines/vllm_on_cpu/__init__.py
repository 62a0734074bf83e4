"""A package only so that mypy tells its sitecustomize from that of SGLang."""
