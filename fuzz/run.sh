#!/usr/bin/env bash
# Builds the fuzz targets with the stable compiler and runs each one for a fixed time. Each run
# continues from the previous one: the working corpus is stored outside the repository, and is
# initialized from fuzz/corpus.
#
#   FUZZ_SECONDS   seconds per target [default: 60]
#   FUZZ_TARGETS   space-separated targets to run [default: all]
#   FUZZ_KEEP      if set, save the minimized corpus to fuzz/corpus for committing [default: unset]
#   FUZZ_DIR       directory for the corpus, findings and build [default: ~/.cache/parallax/fuzz]
#
# Prints each target's total CPU time over all runs, which is less than wall-clock time on a busy
# machine. The total is saved with the corpus, so it carries over to other machines.
set -eu
cd "$(dirname "$0")"

kept=${FUZZ_DIR:-$HOME/.cache/parallax/fuzz}
targets=${FUZZ_TARGETS:-events json reply challenge discovery sequence monitors addresses settings spool schedule frame body quota assertions}
export CARGO_TARGET_DIR="$kept/target"
triple=$(rustc --print host-tuple)
# Disable backtraces for errors, and put temporary files in memory. This made one target eight
# times faster. Panics are not affected.
export RUST_LIB_BACKTRACE=0
if [ -w /dev/shm ]; then export TMPDIR=/dev/shm; fi

bins=(--no-default-features)
for target in $targets; do
  bins+=(--bin "$target")
  if grep -A2 "^name = \"$target\"" Cargo.toml | grep -q programs; then bins+=(--features programs); fi
done
"${CARGO:-cargo}" build --locked --release "${bins[@]}"

failed=
# User plus system CPU time, formatted as a sum for the shell to evaluate.
TIMEFORMAT='%0U + %0S'
for target in $targets; do
  corpus=$kept/corpus/$target
  findings=$kept/findings/$target
  log=$kept/$target.log
  spent=$kept/seconds/$target
  mkdir -p "$corpus" "$findings" "$kept/seconds"
  packed=$PWD/corpus/$target.tar.xz
  packed_seconds=$PWD/corpus/$target.seconds
  if [ -f "$packed" ] && [ -z "$(ls -A "$corpus")" ]; then
    tar -C "$corpus" -xJf "$packed"
  fi
  # Long inputs and a short time limit for each reveal work that grows faster than the input.
  case $target in
    quota) limits=(-max_len=65536 -len_control=0 -timeout=1) ;;
    assertions) limits=(-max_len=65536 -len_control=0 -timeout=5) ;;
    *) limits=(-max_len=4096 -timeout=10) ;;
  esac
  words=
  if [ -f "dictionaries/$target" ]; then words=-dict=dictionaries/$target; fi
  said=
  { time "$CARGO_TARGET_DIR/$triple/release/$target" \
    -max_total_time="${FUZZ_SECONDS:-60}" "${limits[@]}" -rss_limit_mb=1024 \
    -print_final_stats=1 -artifact_prefix="$findings/" ${words:+"$words"} "$corpus" "seeds/$target" >"$log" 2>&1; } 2>"$spent.now" || {
    said=", FAILED: see $log"
    failed="$failed $target"
  }
  seconds=$(($(cat "$spent" 2>/dev/null || cat "$packed_seconds" 2>/dev/null || echo 0) + $(tail -1 "$spent.now")))
  echo "$seconds" >"$spent"
  if [ -n "${FUZZ_KEEP:-}" ]; then
    least=$(mktemp -d)
    "$CARGO_TARGET_DIR/$triple/release/$target" -merge=1 "${limits[@]}" "$least" "$corpus" >/dev/null 2>&1
    tar --sort=name --owner=0 --group=0 --mtime=@0 -C "$least" -cJf "$packed" .
    rm -r "$least"
    echo "$seconds" >"$packed_seconds"
  fi
  runs=$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")
  known=$(sed -n 's/.*INITED cov: \([0-9]*\) .*/\1/p' "$log")
  reached=$(sed -n 's/.* cov: \([0-9]*\) .*/\1/p' "$log" | tail -1)
  inputs=$(find "$corpus" -type f | wc -l)
  echo "$target: ${runs:-0} runs, ${reached:-0} edges (${known:-0} at the start), $inputs inputs in the corpus, $((seconds / 60)) min of total CPU time$said"
done

if [ -n "$failed" ]; then
  echo "the failing inputs are in $kept/findings; add a regression test for each one" >&2
  exit 1
fi
