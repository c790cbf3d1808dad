#!/usr/bin/env bash
# Prints the version of a release on GitHub and the locations of its files, as NAME=VALUE lines.
# It reads the variables of a workflow run, and fails if the run's tag is not the workspace's version.
set -euo pipefail
cd "$(dirname "$0")/.."

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
if [[ $GITHUB_REF = refs/tags/* && $GITHUB_REF != "refs/tags/v$version" ]]; then
  echo "the tag ${GITHUB_REF#refs/tags/} does not match the version in Cargo.toml; use v$version" >&2
  exit 1
fi

# Image names must be in lower case.
repository=${GITHUB_REPOSITORY,,}
echo "VERSION=$version"
echo "IMAGES=ghcr.io/${repository%/*}/"
echo "SOURCE_URL=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
echo "RELEASE_URL=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/v$version"
