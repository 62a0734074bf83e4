"""Tables, charts and verdicts from records. Nothing here measures."""
