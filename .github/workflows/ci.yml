# Runs `make lint test advisories` for every change, and `make test-long` every night.
# All logic is in .ci/run and the Makefile, so that it also runs outside GitHub.
name: ci

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # A new advisory can appear without any change, so it must not block the tests.
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.100.1-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: make advisories

  test:
    runs-on: ubuntu-24.04
    container:
      # The Debian release that the packages target.
      image: rust:1.100.1-bookworm
      # Tests create network namespaces and boot systemd.
      options: --privileged
    timeout-minutes: 300
    env:
      # Incremental state would not fit into GitHub's cache.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # The source copy is cached with the target directory because Cargo compares their timestamps.
      - uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            /github/home/.cache/parallax
            /usr/local/cargo/registry
          key: ci-${{ hashFiles('Cargo.lock') }}-${{ github.run_id }}
          restore-keys: |
            ci-${{ hashFiles('Cargo.lock') }}-
            ci-
      - run: git config --global --add safe.directory "$PWD"
      # micromamba provides the prebuilt RocksDB, cargo-deny and SeaweedFS. The build works without it.
      - name: Install micromamba
        continue-on-error: true
        run: |
          curl -fsSL https://github.com/mamba-org/micromamba-releases/releases/download/2.9.0-0/micromamba-linux-64 \
            -o /usr/local/bin/micromamba
          chmod +x /usr/local/bin/micromamba
      - run: .ci/run
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: .ci/run test-long
