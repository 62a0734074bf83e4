"""The engines behind the routers. fleet.py says what each kind provides."""
