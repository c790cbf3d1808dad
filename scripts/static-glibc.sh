#!/usr/bin/env bash
# A RUSTC_WRAPPER that links the agent and the CLI with the host's static glibc, so that they run on any
# Linux. Cargo could do that only by compiling their dependencies separately from the coordinator's.
set -euo pipefail

case ${CARGO_BIN_NAME:-} in
  parallax | parallax-agent) ;;
  *) exec "$@" ;;
esac

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# nsswitch.conf can name plugins of another glibc, which would crash a static program. Use only the
# sources that are built in since glibc 2.34. musl uses the same ones.
cc -x c -c -fPIC -o "$work/nss.o" - << 'END'
#include <nss.h>
__attribute__((constructor)) static void use_built_in_sources(void) {
  __nss_configure_lookup("hosts", "files dns");
  __nss_configure_lookup("passwd", "files");
  __nss_configure_lookup("services", "files");
}
END

"$@" -C target-feature=+crt-static -C linker=cc -C "link-arg=$work/nss.o"
