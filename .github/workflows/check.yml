# Runs the steps of `tools/check --all` in parallel jobs.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        steps: [core demo, lint site, dev, e2e agents, asan soak, tsan]
    env:
      XDG_CACHE_HOME: /var/cache/check
      CCACHE_MAXSIZE: 500M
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
          fetch-depth: 0 # the tests of upgrades build earlier releases from the history
          persist-credentials: false
      - name: Keep objects, verdicts of clang-tidy, earlier releases and SDKs between runs
        uses: actions/cache@v4
        with:
          path: /var/cache/check
          key: check-${{ matrix.steps }}-${{ github.sha }}
          restore-keys: check-${{ matrix.steps }}-
      - name: Run tools/check
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          tools/check ${{ matrix.steps }}
      - name: Keep the logs of a failed run
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs of ${{ matrix.steps }}
          path: build/check/*.log
