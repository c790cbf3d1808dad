#!/usr/bin/env bash
# Publishes a release to a registry and a file server on loopback with the scripts of the release
# workflow, and then uses only the published files:
#
#   tests/packages/publishing.sh BINARY-DIRECTORY
#
# Run as root. Needs dockerd, docker-registry, buildah, busybox-static, debhelper, jq and micromamba.
# If PUBLISHING_DIST is set, the packed release is stored there, and a second run reuses it.
set -euo pipefail
binaries=$(realpath "${1:?usage: $0 BINARY-DIRECTORY}")
cd "$(dirname "$0")/../.."

step() { printf ' · %4d s  %s\n' "$SECONDS" "$*"; }
fail() {
  tail -n 150 "$work/log" >&2
  echo "publishing: $*" >&2
  exit 1
}
succeeds() { "$@" &> "$work/log" < /dev/null || fail "failed: $*"; }
fails() { ! "$@" &> "$work/log" < /dev/null || fail "should have failed: $*"; }
logged() { grep --quiet --fixed-strings -- "$1" "$work/log" || fail "the output lacks: $1"; }
equal() { [ "$1" = "$2" ] || fail "found \"$1\", expected \"$2\""; }
get() { curl --fail --silent --show-error "$@"; }

wait_until() {
  local deadline=$((SECONDS + 120))
  until "$@" &> "$work/log" < /dev/null; do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for: $*"
    sleep 0.5
  done
}

locate() {
  step "a tag must match the version, and determines the locations"
  export GITHUB_SERVER_URL=http://127.0.0.1:8080 GITHUB_REPOSITORY=Example/parallax
  GITHUB_REF=refs/tags/v0.0.0 fails scripts/locations.sh
  logged "does not match the version"

  GITHUB_REF=refs/heads/main succeeds scripts/locations.sh
  local locations
  mapfile -t locations < "$work/log"
  export "${locations[@]}"
  GITHUB_REF=refs/tags/v$VERSION succeeds scripts/locations.sh
  equal "$IMAGES" ghcr.io/example/
  IMAGES=127.0.0.1:5000/example/
}

pack() {
  step "pack the release"
  local compiled program
  compiled=$work/compiled/$(uname -m)
  mkdir -p "$compiled"
  for program in parallax parallax-agent parallax-coordinator; do
    strip -o "$compiled/$program" "$binaries/$program"
  done

  # A test build can link the prebuilt RocksDB, which no Debian package provides. Real releases must not.
  mkdir "$work/tools"
  printf '#!/bin/sh\nexec /usr/bin/dpkg-shlibdeps --ignore-missing-info "$@"\n' > "$work/tools/dpkg-shlibdeps"
  chmod +x "$work/tools/dpkg-shlibdeps"
  PATH=$work/tools:$PATH BINARIES=$work/compiled DIST=$dist PROFILE=ci succeeds scripts/release.sh
  rm -r "$work/compiled"
}

start_servers() {
  ip link set lo up
  # The engine must not find the sockets of the host's own containerd.
  mount -t tmpfs tmpfs /run
  export DOCKER_HOST=unix://$work/socket DOCKER_BUILDKIT=0
  # The user's logins and proxy settings must not affect the test.
  export DOCKER_CONFIG=$work
  echo '{}' > "$DOCKER_CONFIG/config.json"
  dockerd --host "$DOCKER_HOST" --data-root "$work/engine" --bip 172.17.0.1/16 \
    --cgroup-parent parallax-publishing &> "$work/engine.log" &
  wait_until docker info

  export CONTAINERS_STORAGE_CONF=$work/storage.conf BUILDAH_ISOLATION=chroot
  printf '[storage]\ndriver = "vfs"\nrunroot = "/run/buildah"\ngraphroot = "%s"\n' "$work/buildah" > "$CONTAINERS_STORAGE_CONF"
  echo "{version: 0.1, http: {addr: '127.0.0.1:5000'}, storage: {filesystem: {rootdirectory: $work/registry}}}" > "$work/registry.yaml"
  docker-registry serve "$work/registry.yaml" &> "$work/registry.log" &
  wait_until get http://127.0.0.1:5000/v2/

  local releases=$work/files/$GITHUB_REPOSITORY/releases/download
  mkdir -p "$releases"
  ln -s "$dist" "$releases/v$VERSION"
  python3 -m http.server --bind 127.0.0.1 --directory "$work/files" 8080 &> "$work/files.log" &
  wait_until get "$RELEASE_URL/SHA256SUMS"

  "$binaries/parallax-testbed" serve dual --listen 0.0.0.0:8000 &> "$work/server.log" &
  server=http://127.0.0.1:8000/mcp
  wait_until curl --silent "$server"
}

# stub_archive DIRECTORY NAME BINARY: creates an archive whose program always fails.
stub_archive() {
  install -D /bin/false "$1/$2/$3"
  tar --create --gzip --remove-files --file "$1/$2.tar.gz" --directory "$1" "$2"
}

# platforms REPOSITORY: prints the architectures of an image in the registry.
platforms() {
  get --header 'Accept: application/vnd.docker.distribution.manifest.list.v2+json' \
    "http://127.0.0.1:5000/v2/$1/manifests/$VERSION" | jq --raw-output '[.manifests[].platform.architecture] | join(" ")'
}

check_stub_release() {
  step "a broken program fails the smoke test, and no image is saved"
  local stubs=$work/stubs architecture
  for architecture in x86_64 aarch64; do
    stub_archive "$stubs" "parallax-cli-$architecture" parallax
    stub_archive "$stubs" "parallax-agent-$architecture" parallax-agent
    stub_archive "$stubs" "parallax-coordinator-$architecture" parallax-coordinator
    echo "must not be unpacked" > "$stubs/parallax-cli-macos-$architecture.tar.gz"
  done
  fails scripts/smoke.sh archives "$stubs"
  logged "parallax-cli could not probe"
  fails deploy/images/save.sh "$stubs" "$VERSION" "$work/saved"
  logged "parallax-cli could not probe"
  fails test -e "$work/saved"

  step "push.sh also builds from archives, but no coordinator for another architecture"
  IMAGES=127.0.0.1:5000/stubs/ succeeds deploy/images/push.sh "$stubs" "$VERSION"
  equal "$(platforms stubs/parallax-agent)" "amd64 arm64"
  equal "$(platforms stubs/parallax-ci)" "$(dpkg --print-architecture)"
  equal "$(platforms stubs/parallax-coordinator)" "$(dpkg --print-architecture)"
}

publish() {
  step "each binary and each image probes a server"
  succeeds scripts/smoke.sh archives "$dist"
  succeeds deploy/images/save.sh "$dist" "$VERSION" "$work/saved"

  # A stub stands in for the image that the other architecture's job saves.
  local other=aarch64:arm64
  [ "$(uname -m)" = x86_64 ] || other=x86_64:amd64
  succeeds buildah push "localhost/${other#*:}/parallax-agent:$VERSION" \
    "docker-archive:$work/saved/parallax-coordinator-${other%:*}.tar:parallax-coordinator:$VERSION"

  step "publish"
  succeeds scripts/recipes.sh "$dist" "$VERSION"
  succeeds scripts/checksums.sh "$dist"
  succeeds deploy/images/push.sh "$work/saved" "$VERSION"
  logged coordinator=sha256:
  succeeds deploy/helm/push.sh "$dist" "$VERSION"
}

check_images() {
  step "the registry has the tested images, with their licences"
  equal "$(platforms example/parallax-coordinator)" "amd64 arm64"
  local name tested container
  for name in agent cli ci coordinator; do
    tested=$(docker image inspect --format '{{.Id}}' "parallax-$name:$VERSION")
    succeeds docker rmi "$tested"
    succeeds docker pull "${IMAGES}parallax-$name:$VERSION"
    equal "$(docker image inspect --format '{{.Id}}' "${IMAGES}parallax-$name:$VERSION")" "$tested"

    container=$(docker create "$tested")
    succeeds docker cp "$container:/usr/share" "$work/$name"
    succeeds grep tokio "$work/$name/doc/parallax/THIRD-PARTY-NOTICES"
  done
  succeeds ls "$work"/coordinator/doc/libc6/copyright "$work"/ci/{doc/busybox-static/copyright,common-licenses/GPL-2}
}

check_installer() {
  step "the installer installs a CLI that works"
  PARALLAX_INSTALL_DIR=$work/bin succeeds sh -c "curl -fsSL $RELEASE_URL/install-cli.sh | sh"
  succeeds "$work/bin/parallax" probe "$server"
}

check_action() {
  step "the action downloads its own release, and a copy of it asks for release-url"
  local action=(env GITHUB_ACTIONS=true "GITHUB_ACTION_PATH=$PWD/deploy/github/verify" "GITHUB_OUTPUT=$work/outputs" "RUNNER_TEMP=$work"
    PATH=/usr/bin:/bin "PARALLAX_VERIFY_URL=$server" PARALLAX_VERIFY_CONSECUTIVE=1 bash deploy/github/verify/run.sh)
  ACTION_REPOSITORY=Example/parallax GITHUB_REPOSITORY=customer/server succeeds "${action[@]}"
  succeeds grep --line-regexp outcome=healthy "$work/outputs"
  fails "${action[@]}"
  logged "set release-url"
}

# Prints the images in the manifests that the last command rendered.
rendered_images() { sed -n 's/^[ -]*image: //p' "$work/log" | sort --unique | xargs; }

check_charts() {
  step "the charts in the registry name the published images"
  export HELM_CACHE_HOME=$work/helm HELM_CONFIG_HOME=$work/helm
  succeeds helm template mesh "oci://${IMAGES}charts/parallax" --version "$VERSION" --plain-http \
    --set agent.region=eu,agent.provider=hetzner
  equal "$(rendered_images)" "$(printf '%s\n' "$IMAGES"parallax-{agent,cli,coordinator}":$VERSION" | xargs)"

  mkdir -p "$work/chart/templates"
  echo '{{ include "parallax-hooks.test" . }}' > "$work/chart/templates/test.yaml"
  cat > "$work/chart/Chart.yaml" << END
apiVersion: v2
name: docs
version: 1.0.0
dependencies: [{name: parallax-hooks, version: $VERSION, repository: "oci://${IMAGES}charts"}]
END
  succeeds helm dependency update --plain-http "$work/chart"
  succeeds helm template docs "$work/chart" --set "parallax.url=$server"
  equal "$(rendered_images)" "${IMAGES}parallax-cli:$VERSION"
}

cli() { docker-compose run --rm cli "$@"; }
is_up() { [ "$(cli status docs --output json | jq --raw-output .verdict)" = up ]; }

check_compose() (
  step "compose.yaml serves the UI on loopback, and its login link works"
  mkdir "$work/newcomer"
  cd "$work/newcomer"
  get --remote-name-all "$RELEASE_URL"/{compose.yaml,SHA256SUMS}
  succeeds sha256sum --check --ignore-missing SHA256SUMS
  echo 'services: {parallax: {environment: {PARALLAX_CANARIES: ""}}}' > compose.override.yaml
  succeeds docker-compose up --detach
  equal "$(docker port "$(docker-compose ps --quiet)")" "7080/tcp -> 127.0.0.1:7080"
  succeeds cli ui
  local link origin=http://127.0.0.1:7080
  link=$(grep --only-matching "$origin/[^ ]*" "$work/log") || fail "the CLI printed no link"
  succeeds get --location --cookie-jar cookies --header "Origin: $origin" --data "${link#*\?}" "${link%\?*}"
  logged "Log out"

  step "its local agent monitors a server on the host, also after down and up"
  echo 'PARALLAX_ALLOW=172.17.0.1#8000' > .env
  succeeds docker-compose up --detach
  succeeds cli monitor add http://host.docker.internal:8000/mcp --name docs --interval 10s
  wait_until is_up
  succeeds docker-compose stop
  succeeds docker-compose cp parallax:/var/lib/parallax copy
  succeeds test -s copy/secrets.key
  succeeds docker-compose down
  succeeds docker-compose up --detach
  wait_until is_up
  succeeds docker-compose down --volumes
)

# The namespaces have no route out, and all servers end with them.
if [ "${2:-}" = isolated ]; then
  start_servers
  check_stub_release
  publish
  check_images
  check_installer
  check_action
  check_charts
  check_compose
  step passed
  exit
fi

if ! command -v micromamba > /dev/null; then
  echo "skipped: publishing (Helm and Compose need micromamba)"
  exit
fi
helm=$(tests/deploy/kubernetes/tools.sh helm)
compose=$(tests/deploy/kubernetes/tools.sh compose)
work=$(mktemp -d)
dist=$(realpath --canonicalize-missing "${PUBLISHING_DIST:-$work/dist}")
export work dist PATH=$helm/bin:$compose/bin:$PATH:/usr/sbin
# The copy in which CI runs has no Git history.
export PARALLAX_REVISION=test SOURCE_DATE_EPOCH=$EPOCHSECONDS
clean() {
  rm -rf "$work"
  find /sys/fs/cgroup -depth -path '*/parallax-publishing*' -type d -delete
}
trap clean EXIT

locate
[ -e "$dist/SHA256SUMS" ] || pack
unshare --net --pid --fork --kill-child --mount-proc tests/packages/publishing.sh "$binaries" isolated
