#!/usr/bin/env bash
# Installs cargo-zigbuild if necessary, and runs it. Zig cross-compiles the C code of crates such as aws-lc.
set -euo pipefail

zig=${TOOLS:-$HOME/.cache/parallax/tools}/zig-0.17.1
if [ ! -x "$zig/bin/cargo-zigbuild" ]; then
  python3 -m venv "$zig"
  "$zig/bin/pip" install --quiet --disable-pip-version-check cargo-zigbuild==0.24.1 ziglang==0.17.1
fi
PATH=$zig/bin:$PATH exec cargo-zigbuild "$@"
