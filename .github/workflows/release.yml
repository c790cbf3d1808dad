# Builds, tests and publishes a tag such as v1.2.3. A manual run rehearses this, and publishes nothing.
# `make test-publishing` tests the scripts. The time limits allow for runners with two cores.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

env:
  # Incremental state would fill a runner's disk.
  CARGO_INCREMENTAL: "0"

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: scripts/locations.sh

  test:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        target: [lint, advisories, test, test-long]
    runs-on: ubuntu-24.04
    container:
      # The Debian release that the packages target.
      image: rust:1.100.1-bookworm
      # Tests create network namespaces and boot systemd.
      options: --privileged
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run ${{ matrix.target }}

  # No cache is used, so that a release is built from the source alone.
  compile-linux:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # This image's glibc is the oldest one that the coordinator supports.
    container: rust:1.100.1-bookworm
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: scripts/prepare.sh python3:python3
      - run: scripts/release-compile.sh binaries
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with: {name: "binaries-${{ matrix.runner }}", path: binaries, if-no-files-found: error, overwrite: true, retention-days: 1}

  compile-macos:
    needs: version
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100.1
      - run: scripts/release-compile.sh binaries
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with: {name: binaries-macos, path: binaries, if-no-files-found: error, overwrite: true, retention-days: 1}

  # Each coordinator package includes the agents of both architectures.
  pack:
    needs: [compile-linux, compile-macos]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: rust:1.100.1-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {pattern: "binaries-*", merge-multiple: true, path: binaries}
      - run: git config --global --add safe.directory "$PWD"
      - run: scripts/locations.sh >> "$GITHUB_ENV"
      - run: scripts/prepare.sh python3:python3 jq:jq dh:debhelper
      - run: BINARIES=binaries scripts/release.sh
      - run: scripts/smoke.sh archives dist
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with: {name: "dist-${{ matrix.runner }}", path: dist, if-no-files-found: error, overwrite: true, retention-days: 1}

  images:
    needs: pack
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {name: "dist-${{ matrix.runner }}", path: dist}
      - run: scripts/locations.sh >> "$GITHUB_ENV"
      - run: sudo apt-get update && sudo apt-get install --yes busybox-static # the shell of parallax-ci
      - run: deploy/images/save.sh dist "$VERSION" images
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with: {name: "images-${{ matrix.runner }}", path: images, if-no-files-found: error, overwrite: true, retention-days: 1}

  assemble:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    services:
      registry:
        image: registry:2.8.3
        ports: ["127.0.0.1:5000:5000"]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {pattern: "dist-*", merge-multiple: true, path: dist}
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {pattern: "images-*", merge-multiple: true, path: images}
      - run: scripts/locations.sh >> "$GITHUB_ENV"
      - run: scripts/recipes.sh dist "$VERSION"
      - run: scripts/checksums.sh dist
      - run: helm template mesh "dist/parallax-$VERSION.tgz" --set agent.region=eu,agent.provider=example > /dev/null
      - run: docker compose --file dist/compose.yaml config --quiet
      - name: Rehearse the pushes with a registry on the runner
        run: |
          export IMAGES=127.0.0.1:5000/
          deploy/images/push.sh images "$VERSION"
          deploy/helm/push.sh dist "$VERSION"
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with: {name: release, path: dist, if-no-files-found: error, overwrite: true, retention-days: 7}

  smoke-macos:
    needs: assemble
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {name: release, path: dist}
      - run: scripts/smoke.sh archives dist

  # Only this job has permission to write.
  publish:
    if: github.event_name == 'push'
    needs: [test, assemble, smoke-macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # to create the release
      packages: write # to push the images and the charts
      id-token: write # to sign the attestations
      attestations: write # to store the attestations
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {name: release, path: dist}
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with: {pattern: "images-*", merge-multiple: true, path: images}
      - run: scripts/locations.sh >> "$GITHUB_ENV"
      - run: cd dist && sha256sum --check SHA256SUMS
      - name: Log in to the registry
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - id: push
        run: deploy/images/push.sh images "$VERSION" >> "$GITHUB_OUTPUT"
      - run: deploy/helm/push.sh dist "$VERSION"
      # In a private repository, attestations need GitHub Enterprise Cloud.
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ env.IMAGES }}parallax-agent
          subject-digest: ${{ steps.push.outputs.agent }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ env.IMAGES }}parallax-cli
          subject-digest: ${{ steps.push.outputs.cli }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ env.IMAGES }}parallax-ci
          subject-digest: ${{ steps.push.outputs.ci }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ env.IMAGES }}parallax-coordinator
          subject-digest: ${{ steps.push.outputs.coordinator }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        if: ${{ !github.event.repository.private }}
        with:
          subject-checksums: dist/SHA256SUMS
      # The release comes last, so that it is complete when it appears.
      - run: >-
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes
          ${{ contains(github.ref_name, '-') && '--prerelease' || '' }} dist/*
        env:
          GH_TOKEN: ${{ github.token }}
