# Runs the gate for each change, and `tools/check --all` every night and on request.
name: check

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: check-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      TIER: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '--gate' }}
      XDG_CACHE_HOME: /var/cache/check
      CCACHE_MAXSIZE: 1500M
    container:
      image: debian:12
      # Tests make network namespaces, and ThreadSanitizer needs to turn off address randomization.
      # An init process reaps the programs that tests kill.
      options: --privileged --init
    steps:
      - name: Install ccache, and git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates ccache zstd
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the gate looks at what has changed, and builds earlier releases
          persist-credentials: false
      - name: Keep objects, verdicts of clang-tidy, earlier releases and SDKs between runs
        uses: actions/cache@v4
        with:
          path: /var/cache/check
          key: check-${{ github.sha }}
          restore-keys: check-
      - name: Run tools/check
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          tools/check "$TIER"
      - name: Keep the logs of a failed run
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: build/check/*.log
