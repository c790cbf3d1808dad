#!/usr/bin/env bash
# Joins conda-forge's optimised RocksDB and the libraries that it needs into one static library:
#
#   scripts/static-rocksdb.sh VERSION PREFIX
#
# Writes PREFIX/lib/librocksdb.a, PREFIX/components.json for the bill of materials, and then
# PREFIX/complete. Fails without micromamba, dpkg or an x86_64 host. LZ4 and Zstandard come from crates.
set -euo pipefail
version=$1
prefix=$2
[ ! -e "$prefix/complete" ] || exit 0

rocksdb_build=h5280e37_1_default
rocksdb_sha256=8fede0587dfe3c34d9de2c511440970501919d27f2f97b1f19a3e169078fa39b
# Debian 12's libstdc++ lacks symbols that this RocksDB uses.
gcc=14.4.0
gcc_build=ha5b54cb_107
libstdcxx_sha256=dbbbf9936b4630a2f88c6bf3d30bd5a3aa3ef04cfce4b3b6c6adb4d2d8a1ce49

if [ "$(uname -m)" != x86_64 ] || ! hash micromamba dpkg-query 2> /dev/null; then
  echo "the prebuilt RocksDB needs micromamba on an x86_64 host with Debian's packages;" \
    "to use it, press Ctrl-C, install micromamba (https://mamba.readthedocs.io) and try again" >&2
  exit 1
fi
# static-glibc.sh depends on this.
if dpkg --compare-versions "$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)" lt 2.34; then
  echo "the build with the prebuilt RocksDB needs glibc 2.34 or newer" >&2
  exit 1
fi
libraries=/usr/lib/x86_64-linux-gnu
"$(dirname "$0")/prepare.sh" jq:jq "$libraries/libsnappy.a:libsnappy-dev" "$libraries/libz.a:zlib1g-dev"

mkdir -p "$prefix/lib"
prefix=$(realpath "$prefix")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

micromamba create --quiet --yes --no-deps --prefix "$work/conda" --override-channels -c conda-forge \
  "rocksdb=$version=$rocksdb_build" "libstdcxx-devel_linux-64=$gcc=$gcc_build" >&2
# An ar script cannot name a file with a plus sign.
cp "conda/lib/gcc/x86_64-conda-linux-gnu/$gcc/libstdc++.a" libstdcxx.a
sha256sum --check --quiet << END
$rocksdb_sha256  conda/lib/librocksdb.a
$libstdcxx_sha256  libstdcxx.a
END

ar -M << END
create librocksdb.a
addlib conda/lib/librocksdb.a
addlib libstdcxx.a
addlib $libraries/libsnappy.a
addlib $libraries/libz.a
save
end
END
mv librocksdb.a "$prefix/lib/"

installed_version() { dpkg-query --show "$1:amd64" | cut -f 2; }
jq --raw-input 'split("|") as [$source, $name, $version, $licence]
  | {type: "library", $name, $version, purl: "pkg:\($source)/\($name)@\($version | @uri)", licenses: [{expression: $licence}]}' \
  > "$prefix/components.json" << END
conda|rocksdb|$version|Apache-2.0 OR GPL-2.0-only
conda|libstdcxx-devel_linux-64|$gcc|GPL-3.0-only WITH GCC-exception-3.1
deb/debian|libsnappy-dev|$(installed_version libsnappy-dev)|BSD-3-Clause
deb/debian|zlib1g-dev|$(installed_version zlib1g-dev)|Zlib
END
touch "$prefix/complete"
