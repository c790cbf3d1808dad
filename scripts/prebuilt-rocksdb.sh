#!/usr/bin/env bash
# Installs conda-forge's build of RocksDB for development and CI:
#
#   scripts/prebuilt-rocksdb.sh VERSION PREFIX
#
# Creates PREFIX/complete on success. Failure is not an error: `make` then compiles RocksDB.
set -euo pipefail
version=$1
prefix=$2

[ ! -e "$prefix/complete" ] || exit 0
command -v micromamba > /dev/null || exit 0
if micromamba create --quiet --yes --prefix "$prefix" --override-channels -c conda-forge "rocksdb=$version" >&2; then
  touch "$prefix/complete"
else
  echo "micromamba could not install RocksDB $version, so it is compiled instead." >&2
fi
