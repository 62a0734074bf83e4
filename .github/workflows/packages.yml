# Builds every package of a release, and keeps them as artifacts of the run. It publishes nothing.
name: packages

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: debian:12 # the portable build asks apt for Debian's mirror and security archive
    steps:
      - name: Install what the portable build needs of its host
        run: >
          apt-get update && apt-get install -y --no-install-recommends
          git ca-certificates python3 python3-venv bzip2 xz-utils qemu-user-static
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Build all formats for both architectures
        env:
          GV_MAINTAINER: ${{ vars.GV_MAINTAINER }}
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          tools/package all --arch all
      - name: Install the wheel and run it
        run: |
          python3 -m venv build/venv
          build/venv/bin/pip install --no-index build/dist/*_x86_64.whl
          build/venv/bin/grapevine --version
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: build/dist/
          if-no-files-found: error
          compression-level: 0 # they are compressed already
