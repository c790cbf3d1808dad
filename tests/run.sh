#!/usr/bin/env bash
# Builds and runs tests for the Makefile:
#
#   CRATE=NAME FILTER=TEXT tests/run.sh build|short|long [NEXTEST_ARGUMENT...]
#
# CRATE is a directory in crates/ or a test binary in tests/, and FILTER is a part of a test's name.
# Both are optional. .config/nextest.toml lists the long tests.
set -euo pipefail
cd "$(dirname "$0")/.."

crate=${CRATE:-}
crate=${crate#parallax-}
# `workspace-features` makes one package use the compiled dependencies of the whole workspace.
case $crate in
  "") selection=(--workspace --tests) ;;
  repo | probe-suite | mesh | process | simulation) selection=(--workspace --test "${crate%-suite}") ;;
  benches | scale-bench | paging-simulation) selection=(-p "$crate" -p workspace-features --tests) ;;
  *)
    if [ ! -e "crates/$crate/Cargo.toml" ]; then
      echo "CRATE: \"$crate\" was not found; use a directory in crates/, or one of repo, probe-suite, mesh," \
        "process, simulation, paging-simulation, benches and scale-bench" >&2
      exit 2
    fi
    selection=(-p "parallax-$crate" -p workspace-features --tests)
    ;;
esac

# The tests in tests/ run the four programs.
[ "${selection[0]}" != --workspace ] || "${MAKE:-make}" --no-print-directory build

# Most short tests wait for timers, so more of them can run at once.
case $1 in
  build) selection+=(--no-run) ;;
  short) selection+=(--test-threads "${NEXTEST_TEST_THREADS:-16}") ;;
  long) selection+=(--ignore-default-filter -E 'not default()') ;;
esac

# The same commit must give the same result. `make test-seeds` tries other cases.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export PARALLAX_INITDB_CACHE=$work
# Without optimisation, parsing all of the system's CAs would take a sixth of the tests' CPU time. The
# short tests call no public host, so one CA is enough. The long tests read them all.
roots=/etc/ssl/certs/ca-certificates.crt
if [ "$1" = short ] && [ -s "$roots" ]; then
  sed '/END CERTIFICATE/q' "$roots" > "$work/root.pem"
  export SSL_CERT_FILE=$work/root.pem
  unset SSL_CERT_DIR
elif [ "$1" = long ] && [ -s "$roots" ]; then
  export SSL_CERT_FILE=${SSL_CERT_FILE:-$roots}
  unset SSL_CERT_DIR
fi

status=0
"${CARGO:-cargo}" nextest run --locked --profile ci "${selection[@]}" "${@:2}" -- ${FILTER:+"$FILTER"} || status=$?
[ "$status" != 4 ] || echo "no $1 test matches; each test belongs to either \`make test\` or \`make test-long\`" >&2
exit "$status"
