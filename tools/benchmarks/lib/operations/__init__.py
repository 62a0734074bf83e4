"""The fleet, the events and the clients of `tools/bench operations disruptions`."""
