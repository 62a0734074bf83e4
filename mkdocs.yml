# The manual as a site. Build or serve it with tools/site.
site_name: Grapevine
site_dir: build/site
use_directory_urls: false # so that any static server can host it, under any path

watch: [README.md, ARCHITECTURE.md, CONTRIBUTING.md, CHANGELOG.md]
extra_css: [site.css]

theme:
  name: material
  font: false # the theme would load its fonts from another host
  features: [navigation.tabs, navigation.footer, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: deep purple
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: deep purple

hooks:
  - tools/mkdocs/repository.py
  - tools/mkdocs/like_github.py
  - tools/mkdocs/search.py

plugins:
  - search

markdown_extensions:
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # as on GitHub

# A strict build fails on each of these.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# Every page is listed here and in docs/README.md. Paths that begin with ../ are outside docs/.
nav:
  - Home: README.md
  - Get started:
      - Overview: ../README.md
      - Quickstart: start/quickstart.md
      - Run real engines on a CPU: start/real-engines.md
      - Evaluate it on your GPUs: start/evaluate.md
      - Install: start/install.md
      - Concepts: start/concepts.md
      - Comparison: start/alternatives.md
      - Migrate from SMG: start/migrate-from-smg.md
      - Migrate from llm-d: start/migrate-from-llm-d.md
  - Deploy:
      - Run a cluster: deploy/cluster.md
      - Kubernetes: deploy/kubernetes.md
      - Gateways: deploy/gateways.md
      - Workers and service discovery: deploy/workers.md
      - A node on every engine host: deploy/engine-hosts.md
      - Supported engines: deploy/engines.md
      - PD disaggregation: deploy/pd-disaggregation.md
      - Security: deploy/security.md
      - Sizing: deploy/sizing.md
      - Autoscaling: deploy/autoscaling.md
      - Rolling upgrades: deploy/upgrades.md
      - Restarts and failures: deploy/restarts.md
      - Reinforcement learning: deploy/rl.md
  - Serve:
      - Client API: serve/requests.md
      - Coding agents: serve/coding-agents.md
      - Multi-tenancy: serve/tenants.md
      - Rate limits: serve/rate-limits.md
      - Model aliases and canaries: serve/model-aliases.md
      - External providers: serve/providers.md
  - Monitor:
      - Metrics, logs and alerts: monitor/monitoring.md
      - Troubleshooting: monitor/troubleshooting.md
      - Health summary and doctor: monitor/health-summary.md
      - Cache misses: monitor/cache-misses.md
  - Features:
      - Routing and load balancing: features/routing.md
      - LoRA adapter and model affinity: features/adapters.md
      - Sessions: features/sessions.md
      - KV cache tracking: features/kv-cache.md
      - Data-parallel ranks: features/ranks.md
      - Sharing KV caches: features/kv-sharing.md
      - Admission control: features/admission-control.md
      - TTFT targets: features/ttft-targets.md
      - Retries and failover: features/failover.md
      - Outlier detection: features/outlier-detection.md
  - Performance:
      - Public workloads: performance/public-workloads.md
      - Throughput against TTFT: performance/throughput-and-ttft.md
      - Benchmarks: performance/benchmarks.md
      - Simulations: performance/simulations.md
  - Reference:
      - Options: reference/options.md
      - vinectl: reference/vinectl.md
      - Engine paths: reference/paths.md
      - Admin API: reference/admin-api.md
      - HTTP headers: reference/headers.md
      - Errors: reference/errors.md
      - Metrics: reference/metrics.md
      - Log events: reference/log-events.md
      - Limits: reference/limits.md
      - Exact behavior: reference/behavior/
      - Changelog: ../CHANGELOG.md
  - Internals:
      - Architecture: ../ARCHITECTURE.md
      - Contributing: ../CONTRIBUTING.md
      - The scheduler: internals/scheduler.md
      - Admission in detail: internals/admission.md
      - Changing the scheduler: internals/scheduler-changes.md
      - Layers, locks and glossary: internals/design.md
      - Mesh protocol: internals/protocol.md
      - Mesh membership: internals/membership.md
      - x86-64 and arm64: internals/processors.md
      - How builds work: internals/builds.md
      - Design decisions: internals/decisions/
      - Report a vulnerability: ../SECURITY.md
