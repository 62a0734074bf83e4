"""What the gate needs to know about a change."""
