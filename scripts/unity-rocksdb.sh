#!/usr/bin/env bash
# Compiles the RocksDB in the librocksdb-sys crate for development, without optimisation:
#
#   scripts/unity-rocksdb.sh PREFIX
#
# Writes PREFIX/lib/librocksdb.a, and then PREFIX/complete. The crate's own build parses the same
# headers for each of about 350 files. This unity build joins them into four.
set -euo pipefail
mkdir -p "${1:?usage: scripts/unity-rocksdb.sh PREFIX}/lib"
prefix=$(realpath "$1")
cd "$(dirname "$0")/.."

# Wait for another run that is still compiling.
exec 8> "$prefix/lock"
flock 8
[ ! -e "$prefix/complete" ] || exit 0

work=$(mktemp -d "$prefix/build.XXXXXX")
trap 'rm -rf "$work"' EXIT
"${CARGO:-cargo}" metadata --locked --format-version 1 --filter-platform host-tuple > "$work/metadata"
source_of() {
  grep -oP "\"manifest_path\":\"\K[^\"]*/$1(-[0-9][^/\"]*)?(?=/Cargo.toml)" "$work/metadata" ||
    { echo "unity-rocksdb: Cargo has no source for the crate $1; build with ROCKSDB=bundled" >&2 && return 1; }
}
crate=$(source_of librocksdb-sys)
lz4=$(source_of lz4-sys)
zstd=$(source_of zstd-sys)

# The definitions are those of the crate's build.rs on 64-bit Linux, with the features lz4 and zstd.
flags=(-std=c++20 -O0 -w -fPIC -ffunction-sections -fdata-sections -include cstdint
  -I"$crate/rocksdb" -I"$crate/rocksdb/include" -I"$crate/rocksdb/third-party/gtest-1.8.1/fused-src"
  -I"$lz4/liblz4/lib" -I"$zstd/zstd/lib"
  -D{NDEBUG,LZ4,ZSTD,OS_LINUX,HAVE_ALIGNED_NEW,HAVE_UINT128_EXTENSION}
  -DROCKSDB_{PLATFORM_POSIX,LIB_IO_POSIX,{SCHED_GETCPU,AUXV_GETAUXVAL,FALLOCATE,RANGESYNC}_PRESENT})

cd "$work"
awk 'NF && $1 != "util/build_version.cc" { print "#include \"" $1 "\"" }' "$crate/rocksdb_lib_sources.txt" > includes
split --lines $((($(wc -l < includes) + 3) / 4)) --additional-suffix .cc includes unity-
cp "$crate/build_version.cc" .

# Each compiler needs about 2 GB. A container's limit does not show in /proc/meminfo.
memory=$(($(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo) * 1024))
for file in /sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes}; do
  limit=$(cat "$file" 2> /dev/null || true)
  if [[ $limit =~ ^[0-9]+$ ]] && ((limit < memory)); then memory=$limit; fi
done
jobs=$((memory / 2500000000))
((jobs <= $(nproc))) || jobs=$(nproc)
((jobs > 0)) || jobs=1

echo "compiling RocksDB once, which takes a few minutes" >&2
read -ra compiler <<< "${CXX:-c++}"
if ! printf '%s\n' ./*.cc | xargs --max-args 1 --max-procs "$jobs" "${compiler[@]}" "${flags[@]}" -c; then
  echo "unity-rocksdb: the compiler failed. It needs 2 GB of free memory; ROCKSDB=bundled needs less, but takes longer." >&2
  exit 1
fi
ar crs librocksdb.a ./*.o
mv librocksdb.a "$prefix/lib/"
touch "$prefix/complete"
