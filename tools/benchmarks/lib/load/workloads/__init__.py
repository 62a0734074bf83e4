"""What is sent: by our own clients, or by the load tools of others. workload.py says what each provides."""
