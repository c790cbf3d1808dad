#!/usr/bin/env bash
# Installs the named Cargo subcommands unless they are already available:
#
#   scripts/cargo-tools.sh PREFIX fmt|clippy|deny|nextest...
#
# fmt and clippy are rustup components. The others go into PREFIX/bin: conda-forge's build if
# micromamba can install it, and otherwise one that is compiled here.
set -euo pipefail
prefix=$1
shift
PATH=$prefix/bin:$PATH

# rustup's minimal profile, which container images use, has neither component.
install_component() {
  cargo "$1" --version > /dev/null 2>&1 || rustup component add "$2" || {
    echo "cargo $1 is missing; install the Rust component $2, then try again" >&2
    exit 1
  }
}

install_tool() {
  local name=$1 version=$2
  local environment=$prefix/$name-$version
  ! command -v "$name" > /dev/null || return 0
  if command -v micromamba > /dev/null &&
    micromamba create --quiet --yes --prefix "$environment" --override-channels -c conda-forge "$name=$version"; then
    mkdir -p "$prefix/bin"
    ln -sf "$environment/bin/$name" "$prefix/bin/"
  else
    compile "$name" "$version"
  fi
}

compile() {
  echo "compiling $1 $2, which takes several minutes" >&2
  # Optimising these tools would take longer than they run.
  CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --locked --debug --force --root "$prefix" "$1@$2"
}

for tool; do
  case $tool in
    fmt) install_component fmt rustfmt ;;
    clippy) install_component clippy clippy ;;
    deny) install_tool cargo-deny 0.19.0 ;;
    nextest) install_tool cargo-nextest 0.9.143 ;;
    *) echo "cargo-tools.sh: unknown tool $tool" >&2 && exit 2 ;;
  esac
done
