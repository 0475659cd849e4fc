# SPDX-License-Identifier: Apache-2.0
# Builds, tests and publishes the release of a tag. The tag must be "v" and the version in src/base/version.h.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The build makes its own namespaces and mounts.
      options: --privileged --init
    steps:
      - name: Install git and make
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git make
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Refuse a tag that differs from the version
        run: packaging/version.sh "$GITHUB_REF_NAME"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - name: Build
        run: |
          tools/toolchain.sh python
          make release
      - name: Test what was built
        run: |
          apt-get install -y --no-install-recommends binutils jq sqlite3
          tests/support/conda.sh install kubernetes
          packaging/emulate.py tests/e2e/install/release_cases.sh build/release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/release
          if-no-files-found: error

  # Only this job may write, and it runs none of the project's code.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check --strict SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "drover ${GITHUB_REF_NAME#v}" --generate-notes ./*
