"""Black-box checks of what an engine does, for real engines and for mockworker. Standard library only."""
