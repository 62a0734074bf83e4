"""`tools/bench public`: public workloads, sent and measured by the tools that define them. See public.md."""
