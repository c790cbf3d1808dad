#!/usr/bin/env bash
# Loads an image that contains only one binary and its libraries into the cluster of cluster.sh:
#
#   image.sh NAME BINARY [ARGUMENT...]
#
# The binary and the arguments become the entry point. Like the released images, the image has no
# shell and runs as user 65532.
set -euo pipefail

name=$1
binary=$2
shift 2
work=$(mktemp -d "$CLUSTER/image-XXXXXX")
trap 'rm -rf "$work"' EXIT

install -D "$binary" "$work/rootfs/usr/bin/${binary##*/}"
strip "$work/rootfs/usr/bin/${binary##*/}"
install -D -m 644 {,"$work/rootfs"}/etc/ssl/certs/ca-certificates.crt
# ldd fails for a static binary.
{ ldd "$binary" 2>/dev/null || true; } | { grep -o '/[^ ]*' || true; } | xargs -r -I{} install -D {} "$work/rootfs{}"

cd "$work"
tar -cf layer.tar -C rootfs .
jq -n --arg layer "sha256:$(sha256sum layer.tar | head -c 64)" --arg cpu "$(dpkg --print-architecture)" '{
  os: "linux", architecture: $cpu, rootfs: {type: "layers", diff_ids: [$layer]},
  config: {Entrypoint: $ARGS.positional, User: "65532:65532"}}' --args -- "/usr/bin/${binary##*/}" "$@" >image.json
jq -n --arg name "$name" '[{RepoTags: [$name], Config: "image.json", Layers: ["layer.tar"]}]' >manifest.json
tar -c manifest.json image.json layer.tar | ctr --namespace k8s.io images import - >/dev/null
