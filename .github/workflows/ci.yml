# SPDX-License-Identifier: Apache-2.0
# Prepares a Debian 12 system and calls .ci/run, which decides what is tested.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # Tests make their own namespaces and mounts. --init collects the servers that they kill.
      options: --privileged --init --shm-size 1g
    steps:
      # Without git, the checkout has no repository, and the checks list their files with git.
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # For the compiler and the other tools that Debian has too old, and for conda-forge's servers.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      # Both caches are keyed by content, so an old one is never wrong.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/drover/tidy
          key: compiled-${{ github.sha }}
          restore-keys: compiled-
      - run: .ci/run
