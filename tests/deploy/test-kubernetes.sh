#!/usr/bin/env bash
# Installs the charts, kustomizations and GitOps Jobs on a disposable cluster, with images of the
# binaries in BIN_DIR:
#
#   test-kubernetes.sh BIN_DIR [STEP...]
#
# Each STEP names a function of kubernetes/scenario.sh. By default, all steps run.
#
# PARALLAX_CRD_DIR is an optional directory of third-party CustomResourceDefinitions.
# Manifests whose definitions are not there are reported as skipped.
set -euo pipefail
bin=$(realpath "${1:?usage: test-kubernetes.sh BIN_DIR [STEP...]}")
cd "$(dirname "$0")/../.."

if [ "$(id -u)" != 0 ] || [ ! -d /sys/fs/cgroup/memory ]; then
  echo "skipped: the Kubernetes cluster needs root and cgroup v1"
  exit
fi
if ! command -v micromamba >/dev/null; then
  echo "skipped: the Kubernetes cluster needs micromamba (https://mamba.readthedocs.io)"
  exit
fi
scripts/prepare.sh containerd:containerd runc:runc nft:nftables iptables:iptables busybox:busybox-static ip:iproute2 \
  jq:jq curl:curl openssl:openssl strip:binutils initdb:postgresql
exec tests/deploy/kubernetes/cluster.sh tests/deploy/kubernetes/scenario.sh "$bin" \
  "${PARALLAX_CRD_DIR:+$(realpath -m "$PARALLAX_CRD_DIR")}" "${@:2}"
