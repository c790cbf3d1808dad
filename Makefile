# Run `make help` for the list of commands.

CARGO ?= cargo
# The programs, the tests and Clippy share one profile and one set of features, so dependencies are compiled once.
PROFILE ?= ci
CACHE ?= $(HOME)/.cache/parallax
TOOLS ?= $(CACHE)/tools
# The last three are not on the PATH of an ordinary user, or of the shell that installed Rust.
export PATH := $(TOOLS)/bin:$(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin:/usr/sbin:/sbin

# ccache keeps the C and C++ objects of aws-lc and the bundled RocksDB when Cargo rebuilds them.
CCACHE_DIR ?= $(CACHE)/ccache
CCACHE_MAXSIZE ?= 2G
ifneq ($(shell command -v ccache),)
export CC := ccache cc
export CXX := ccache c++
export CCACHE_DIR CCACHE_MAXSIZE
endif
# Expanded when a recipe runs, after `prepare-build` may have installed ccache. Cargo compiles the C
# code again if CC changes, so the first build must have the same value as the next.
CCACHE_ENV = $(if $(shell command -v ccache),$(if $(filter command,$(origin CC)),,CC='ccache cc') \
  $(if $(filter command,$(origin CXX)),,CXX='ccache c++') CCACHE_DIR='$(CCACHE_DIR)' CCACHE_MAXSIZE=$(CCACHE_MAXSIZE))

# `auto` links conda-forge's prebuilt RocksDB if micromamba can install it, and is otherwise `unity`.
# `unity` compiles the copy in the librocksdb-sys crate quickly and without optimisation. `bundled`
# uses that crate's own build, as releases and `cargo install` do. Keep the version equal to that
# copy's; a test compares them.
ROCKSDB ?= auto
ROCKSDB_VERSION := 11.8.1
PREBUILT := $(TOOLS)/rocksdb-$(ROCKSDB_VERSION)
UNITY := $(TOOLS)/rocksdb-unity-$(ROCKSDB_VERSION)
# Optimised profiles must not link the unoptimised library, whose script supports only 64-bit Linux.
UNITY_FITS = $(and $(filter ci,$(PROFILE)),$(filter Linux-64,$(shell uname -s)-$(shell getconf LONG_BIT)))
# Expanded when a recipe runs, after the `rocksdb` target has installed the library.
ROCKSDB_ENV = $(ROCKSDB_ENV_$(ROCKSDB))
ROCKSDB_ENV_unity = ROCKSDB_LIB_DIR=$(UNITY)/lib ROCKSDB_STATIC=1
ROCKSDB_ENV_auto = $(or $(shell [ ! -e $(PREBUILT)/complete ] || echo ROCKSDB_LIB_DIR=$(PREBUILT)/lib),$(if $(UNITY_FITS),$(ROCKSDB_ENV_unity)))
# aws-lc spends about 80 ms in each process on a seed from CPU jitter, and the tests start thousands of
# processes. Development builds take the seed from the kernel instead.
BUILD_ENV = $(CCACHE_ENV) $(ROCKSDB_ENV) $(if $(filter ci,$(PROFILE)),AWS_LC_SYS_NO_JITTER_ENTROPY=1)
cargo = $(BUILD_ENV) $(CARGO)
# `make env` may have exported these in the calling shell.
unexport ROCKSDB_LIB_DIR ROCKSDB_STATIC AWS_LC_SYS_NO_JITTER_ENTROPY

# The whole workspace, including the tests that need the embedded store.
ALL := --workspace --features tests/rocksdb
# Adds the programs of the stress tests, which no other test runs.
SCENARIOS := --features tests/scenarios
BUILD_SCENARIO = $(cargo) build --locked $(ALL) $(SCENARIOS) --profile $(PROFILE) --bin
# The crates that can be built without HTTP/3.
LEAN := -p parallax-dial -p parallax-probe -p parallax-cli -p parallax-agent --no-default-features

# The revision that `--version` and `/health` report. CI builds in a copy without .git and sets it.
export PARALLAX_REVISION := $(or $(shell [ ! -e .git ] || git rev-parse --short=12 HEAD 2>/dev/null),$(PARALLAX_REVISION))

TARGET_DIR = $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
BIN = $(TARGET_DIR)/$(PROFILE)

.PHONY: help probe run up demo down build where env prepare prepare-build prepare-test prepare-lint rocksdb tools real real-long postfix \
  check lint nextest-quick test test-long fmt shellcheck lint-fixtures lint-deploy test-deploy clippy clippy-lean doc doctest compare deny advisories check-macos build-tests nextest nextest-long test-releases test-seeds test-unity \
  generate captures screenshots debs release packages installs containers test-compose test-release-files test-publishing bench

define HELP
Run Parallax on this machine
  make probe         Build only the CLI, and probe TARGET=https://... once.
  make run           Build and run a coordinator with a local agent, and keep its data.
                     TARGET=https://... adds a monitor. ALLOW=10.1.0.0/16 allows a private network.
  make up            Build and start a demonstration mesh. TARGET=https://... also monitors your server.
                     CLUSTER=3 runs three coordinators on a private PostgreSQL server.
  make demo          Inject seven faults and check each verdict, notification and gate.
  make down          Stop the demonstration mesh.

Build and test
  make build         Build the four binaries, or those in PROGRAMS. ROCKSDB=auto, unity or bundled
  make where         Print the directory that holds the binaries.
  make env           Print the variables that let plain `cargo` share this build: eval "$$(make env)"
  make test          Build and run the tests. CRATE=coordinator FILTER=history:: selects some of them.
  make lint          Run the formatter's check and all linters.
  make check         Run the formatter's check, Clippy and the fastest tests.
  make test-long     Run the slow tests and checks, and those that need root. Accepts CRATE and FILTER.
  make compare       Play everyday stories with this build and the last release (root). FILTER=quotas
  make check-macos   Type-check the three programs for macOS.
  make advisories    Look up security advisories for the dependencies.
  make test-deploy   Run the integrations in deploy/ with the real tools (root).
  make generate      Regenerate the reference pages, the OpenAPI document and the dashboards.
  make captures      Regenerate the probe screenshots in docs/captures.
  make screenshots   Capture and audit every web page and dashboard, and regenerate docs/images.
  make real          Install the real MCP servers and clients that the tests use.

Package
  make debs          Build optimised packages for this host's architecture into dist/.
  make release       Build the release files into dist/.
  make packages      Install, upgrade and remove the packages in a disposable Debian system (root).
  make containers    Build the images and test deploy/compose.yaml with four agents (root).
  make test-compose  Compile the Dockerfile and test compose.yaml (root).
  make test-publishing  Publish a release on loopback, and install it from there (root).

Benchmark
  make bench         Measure up to 100,000 monitors, and the agent beside its peers. BENCH_ARGS=--help

Stress tests (each run adds to the results of earlier runs)
  make live          Inject eleven faults into twelve agents in network namespaces. LIVE_RUNS=10
  make fuzz          Run each fuzz target. FUZZ_SECONDS=60
  make simulate      Simulate crashes, partitions and full disks with new seeds. SIMULATE_SECONDS=600
  make simulate-paging  Check the promises about alerts. PAGING_HISTORIES=5000 PAGING_FIRST_SEED=0
  make soak-verdict  Replay simulated years of monitoring through the verdict engine. SOAK_SECONDS=600
  make kill-cycles   Kill agents and the coordinator under load, and count the results. KILL_CYCLES=40
  make mixed         Run kill cycles with binaries of another revision. REVISION=HEAD~1
  make cluster-faults  Inject seven faults into three replicas on PostgreSQL. CLUSTER_RUNS=5
  make flood         Flood every listener of a coordinator at once. FLOOD_SECONDS=60
  make page-load     Measure the web pages with many monitors. PAGE_SECONDS=20 PAGE_MONITORS=10000
  make alert-latency Measure the time from a paging transition to its notification. ALERT_INCIDENTS=300
  make away          Stop the coordinator while agents are under load. AWAY_SECONDS=600
  make push-away     Stop the receivers to which a coordinator pushes metrics. PUSH_AWAY_MINUTES=10
endef

help:
	$(info $(HELP))
	@:

# --- One probe, or a coordinator with a local agent

# The environment carries the values, so that neither make nor a shell interprets a URL's characters.
unexport TARGET ALLOW
probe run: export RUN_TARGETS := $(value TARGET)
run: export RUN_ALLOW := $(value ALLOW)

probe:
	@case "$$RUN_TARGETS" in [hH][tT][tT][pP]*://?*) ;; *) \
	  echo "make probe: TARGET: not a valid URL; use a form such as TARGET=https://mcp.example.com/mcp" >&2; exit 2 ;; esac
	@scripts/prepare.sh --cli
	@$(MAKE) --no-print-directory build PROGRAMS=parallax
	@echo "For more options, run $(BIN)/parallax probe --help" >&2
	@"$(BIN)/parallax" probe "$$RUN_TARGETS"

run:
	@scripts/run.sh --check
	@$(MAKE) --no-print-directory build PROGRAMS="parallax parallax-coordinator"
	@exec scripts/run.sh "$(BIN)"

# --- The demonstration mesh

# The directory for the mesh's state and logs.
FOLDER ?= .parallax
# Prometheus and Alertmanager run beside the mesh if they are installed. OBSERVE=never disables them.
OBSERVE ?= auto
# The number of replicas on PostgreSQL. Without it, one coordinator uses the embedded store.
CLUSTER ?=
CLUSTER_ERROR = $(if $(filter-out 1 2 3 4 5 6 7 8 9,$(CLUSTER))$(word 2,$(CLUSTER)),$(error CLUSTER: "$(CLUSTER)" is not \
  valid; use a number of replicas from 1 to 9, or omit it for one coordinator without PostgreSQL))

up:
	@$(CLUSTER_ERROR)scripts/prepare.sh $(if $(CLUSTER),initdb:postgresql)
	@$(MAKE) --no-print-directory build
	@$(BIN)/parallax-testbed up --folder $(FOLDER) --bin $(BIN) --observe $(OBSERVE) $(if $(CLUSTER),--cluster $(CLUSTER)) \
	  $(foreach url,$(TARGET),--target $(url))

demo:
	@$(BIN)/parallax-testbed demo --folder $(FOLDER) --link-silence

down:
	@$(BIN)/parallax-testbed down --folder $(FOLDER)

# --- Building

# The output of `make env` must consist only of its variables.
prepare-build:
	@scripts/prepare.sh >&2

prepare: prepare-build
	@scripts/cargo-tools.sh $(TOOLS) fmt clippy

# PARALLAX_CHROMIUM is the path of another browser, such as Chrome.
BROWSER_PACKAGE := $(if $(PARALLAX_CHROMIUM),,chromium:chromium)
# COMMAND:PACKAGE for each Debian package that the tests run.
TEST_PACKAGES := npm:npm python3:python3 faketime:faketime ps:procps ip:iproute2 systemd-analyze:systemd curl:curl \
  jq:jq openssl:openssl $(BROWSER_PACKAGE) prometheus:prometheus \
  prometheus-alertmanager:prometheus-alertmanager victoria-metrics:victoria-metrics /usr/sbin/nginx:nginx-light initdb:postgresql \
  pgbouncer:pgbouncer tinyproxy:tinyproxy-bin /usr/sbin/squid:squid pebble:pebble
TEST_PACKAGES += /usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream

prepare-test:
	@scripts/prepare.sh $(TEST_PACKAGES)

prepare-lint: prepare
	@scripts/prepare.sh npm:npm python3:python3 shellcheck:shellcheck

# Every target that links RocksDB depends on this one. Even the prebuilt library needs libclang.
rocksdb: prepare-build
ifeq ($(ROCKSDB),auto)
	@$(if $(UNITY_FITS),[ -e $(UNITY)/complete ] ||) scripts/prebuilt-rocksdb.sh $(ROCKSDB_VERSION) $(PREBUILT)
	@$(if $(UNITY_FITS),[ -e $(PREBUILT)/complete ] || scripts/unity-rocksdb.sh $(UNITY))
else ifeq ($(ROCKSDB),unity)
	@scripts/unity-rocksdb.sh $(UNITY)
else ifneq ($(ROCKSDB),bundled)
	$(error ROCKSDB: "$(ROCKSDB)" is not valid; use auto, unity or bundled)
endif

PROGRAMS := parallax parallax-agent parallax-coordinator parallax-testbed
# `--workspace` resolves features as the tests do, so both use the same compiled dependencies.
build: $(if $(filter parallax-coordinator,$(PROGRAMS)),rocksdb)
	$(cargo) build --locked --workspace --profile $(PROFILE) $(addprefix --bin ,$(PROGRAMS))

where:
	@echo "$(BIN)"

env: rocksdb
	@echo "export PARALLAX_REVISION=$(PARALLAX_REVISION) $(BUILD_ENV)"

tools:
	@scripts/cargo-tools.sh $(TOOLS) nextest

real:
	tests/fixtures/install.sh
	tests/fixtures/postgresql.sh

real-long: real
	@scripts/prepare.sh /usr/sbin/haproxy:haproxy
	tests/fixtures/fragile/install.sh
	tests/fixtures/login/install.sh
	tests/fixtures/install.sh long

# Postfix runs only as root, so its tests are skipped for other users.
postfix:
	@$(if $(IS_ROOT),tests/fixtures/postfix/postfix.sh install,:)

# --- Testing

# Each stage runs in its own make, which finds what the stages before it have installed.
STAGES = MAKE="$(MAKE)" tests/stages.sh
# tests/run.sh reads these, which select some of the tests.
export CRATE FILTER
RUN_TESTS = $(BUILD_ENV) MAKE="$(MAKE)" CARGO="$(CARGO)" tests/run.sh

check:
	@$(STAGES) prepare fmt clippy nextest-quick

lint:
	@$(STAGES) prepare-lint fmt shellcheck lint-fixtures lint-deploy deny clippy

# Of the crates in crates/, only these have tests that run other programs.
NEEDS_SERVERS = $(if $(wildcard crates/$(CRATE)/Cargo.toml),$(filter cli store-postgres testbed,$(CRATE)),yes)
# These targets install the real servers, so a test that lacks one fails instead of being skipped.
test: export PARALLAX_REQUIRE_REAL ?= 1
test:
	@$(STAGES) $(if $(NEEDS_SERVERS),prepare-test real,prepare-build) build-tests nextest

# An ordinary user skips what needs root, unless PARALLAX_REQUIRE_REAL=1 is set.
IS_ROOT = $(filter 0,$(shell id -u))
ROOT_STAGES = $(if $(IS_ROOT)$(filter 1,$(PARALLAX_REQUIRE_REAL)),test-deploy test-publishing installs)
LONG_TESTS := prepare-test real-long postfix build-tests nextest-long
# `check-macos` is last because it needs a download from rustup, which a package mirror may lack.
test-long: export PARALLAX_REQUIRE_REAL ?= $(if $(IS_ROOT),1,0)
test-long:
ifeq ($(CRATE)$(FILTER),)
	@$(STAGES) prepare clippy-lean doc doctest $(LONG_TESTS) test-releases test-seeds test-unity \
	  test-release-files $(ROOT_STAGES) check-macos
	@$(if $(ROOT_STAGES),:,echo "skipped: test-deploy, test-publishing and installs need root")
else
	@$(STAGES) $(LONG_TESTS)
endif

fmt:
	$(CARGO) fmt --all --check

# `make packages` checks the scripts that are shipped.
shellcheck:
	shellcheck .ci/run scripts/*.sh deploy/compose/start.sh tests/packages/compose.sh tests/run.sh tests/stages.sh \
	  tests/compare/*.sh tests/compatibility/*.sh tests/fixtures/*/install.sh tests/fixtures/lint.sh tests/fixtures/postgresql.sh tests/fixtures/postfix/postfix.sh
	shellcheck deploy/debian/rotate-backups deploy/install-cli.sh tests/packages/install-cli.sh tests/packages/release-files.sh
	shellcheck --external-sources tests/deploy/*.sh

lint-fixtures:
	@tests/fixtures/lint.sh $(TOOLS)

lint-deploy:
	@for script in tests/deploy/lint-*.sh; do $$script || exit; done

test-deploy: build
	@scripts/prepare.sh python3:python3 curl:curl jq:jq ip:iproute2 ps:procps openssl:openssl mmdebstrap:mmdebstrap \
	  buildah:buildah busybox:busybox-static
	@for script in tests/deploy/test-*.sh; do echo "$$script"; $$script $(BIN) || exit; done

# The fuzz targets are a separate workspace. Only their lock file is checked here.
clippy: rocksdb
	@$(CARGO) metadata --locked --format-version 1 --manifest-path fuzz/Cargo.toml >/dev/null
	$(cargo) clippy --locked $(ALL) $(SCENARIOS) --all-targets --profile $(PROFILE) -- -D warnings

clippy-lean:
	$(cargo) clippy --locked $(LEAN) --profile $(PROFILE) -- -D warnings

check-macos:
	@scripts/prepare.sh python3:python3
	@TOOLS=$(TOOLS) scripts/check-macos.sh

doc: rocksdb
	RUSTDOCFLAGS="-D warnings" $(cargo) doc --locked $(ALL) $(SCENARIOS) --no-deps --document-private-items --profile $(PROFILE)

# Rustdoc analyses every crate even if it has no doctest, so look for one first.
doctest: rocksdb
	@if find crates -name '*.rs' -exec awk '/^ *\/\/[\/!] *```/ && (open = !open) && !/```text/ { print }' {} + | grep -q .; then \
	  $(cargo) test --locked $(ALL) --doc --profile $(PROFILE); \
	else echo "skipped: there are no doctests"; fi

# The commit of release 0.10.0.
RELEASE := b46a1191123f
RELEASE_BIN := $(CACHE)/releases/$(RELEASE)
# Further options, such as `--verbose` or `--logs DIRECTORY`.
COMPARE_ARGS ?=
# The release is built first, because its build takes the programs out of the target directory.
compare:
	@$(if $(IS_ROOT),:,echo "make compare: this needs root, because it creates network namespaces; run it with sudo" >&2; exit 2)
	@scripts/prepare.sh python3:python3 ip:iproute2 sysctl:procps openssl:openssl mount:mount unshare:util-linux faketime:faketime initdb:postgresql
	@tests/compare/build-release.sh $(RELEASE) $(RELEASE_BIN)
	@$(MAKE) --no-print-directory build PROFILE=ci PROGRAMS="parallax parallax-agent parallax-coordinator"
	@exec tests/compare/compare.py --filter "$$FILTER" $(COMPARE_ARGS) $(RELEASE_BIN) $(TARGET_DIR)/ci

deny:
	@scripts/cargo-tools.sh $(TOOLS) deny
	cargo-deny --locked check bans licenses sources

# A new advisory can appear at any time, so this is not a part of `lint`.
advisories:
	@scripts/cargo-tools.sh $(TOOLS) deny
	@if output=$$(cargo-deny --locked check advisories 2>&1); then \
	  echo "advisories: none"; \
	elif echo "$$output" | grep -q "failed to fetch advisory database"; then \
	  echo "skipped: advisories (the advisory database is unreachable)"; \
	else echo "$$output"; exit 1; fi

build-tests: rocksdb tools
	@$(RUN_TESTS) build --cargo-profile $(PROFILE)

nextest: rocksdb tools
	@$(RUN_TESTS) short --cargo-profile $(PROFILE)

nextest-quick: rocksdb tools
	@$(RUN_TESTS) short --cargo-profile $(PROFILE) -E 'not package(tests) or test(/^(tidy|layers|sequence|tls)::/)'

nextest-long: rocksdb tools
	@$(RUN_TESTS) long --cargo-profile $(PROFILE)

# The long tests open the data of the older releases. This adds the short ones.
test-releases: rocksdb tools
	@$(RUN_TESTS) short --cargo-profile $(PROFILE) -E 'test(/^compatibility::/)'

# Runs the crates' tests with new cases for their properties.
test-seeds: rocksdb tools
	@export PROPTEST_RNG_SEED=$$(date +%s); echo "PROPTEST_RNG_SEED=$$PROPTEST_RNG_SEED"; \
	  $(RUN_TESTS) short --cargo-profile $(PROFILE) -E 'not package(tests)'

MAKE_UNITY = CARGO_TARGET_DIR=$(TARGET_DIR)/unity $(MAKE) --no-print-directory ROCKSDB=unity

# A machine with micromamba would otherwise never test the unity build.
test-unity:
	@$(MAKE_UNITY) nextest CRATE=store-rocksdb

# --- Generated files

generate: build tools
	PARALLAX_ACCEPT_CONFIGURATION=1 PARALLAX_ACCEPT_OPENAPI=1 PARALLAX_ACCEPT_METRICS=1 PARALLAX_ACCEPT_MESSAGES=1 \
	  $(cargo) nextest run --locked $(ALL) --cargo-profile $(PROFILE) --test-threads 1 \
	  -E 'test(/^(reference|api::openapi|metrics::reference|tests::stories::catalogue)::/) or test(/^pairs::tests::the_manual_/)'
	$(cargo) run --locked --profile $(PROFILE) --package generate-dashboards

# Records the reports of real probes, then renders them.
captures: export PARALLAX_ACCEPT_CAPTURES := 1
captures: build
	$(cargo) test --locked $(ALL) --profile $(PROFILE) --test probe captures::
	$(cargo) test --locked $(ALL) --profile $(PROFILE) --bin parallax captures

# Every page at two widths and in both themes goes to SCREENSHOTS_DIR, and a few to docs/images.
# So do the Grafana dashboards.
SCREENSHOTS_DIR ?= $(CACHE)/screenshots
screenshots: build
	@scripts/prepare.sh npm:npm python3:python3 faketime:faketime prometheus:prometheus $(BROWSER_PACKAGE) \
	  /usr/share/fonts/opentype/inter/Inter-Regular.otf:fonts-inter
	@tests/fixtures/install.sh
	@tests/fixtures/install.sh long
	$(BUILD_SCENARIO) screenshots
	@$(BIN)/screenshots $(SCREENSHOTS_DIR) docs/images
	PARALLAX_REQUIRE_REAL=1 PARALLAX_SCREENSHOTS=$(abspath $(SCREENSHOTS_DIR)) \
	  $(cargo) test --locked $(ALL) --profile $(PROFILE) --test process observability::drawing::
	cp $(SCREENSHOTS_DIR)/dashboard-fleet.png docs/images

# --- Packaging

# Binaries that leave this machine cannot depend on the prebuilt library. They get their own directory,
# so that the next `make test` does not compile the coordinator again.
BUILD_BUNDLED = CARGO_TARGET_DIR=$(TARGET_DIR)/bundled $(MAKE) --no-print-directory build ROCKSDB=bundled
BUNDLED_BIN = $(TARGET_DIR)/bundled/$(PROFILE)

# Writes static binaries, packages and checksums to DIST (default: dist/).
release:
	@scripts/prepare.sh python3:python3 jq:jq dh:debhelper x86_64-linux-gnu-objdump:binutils-x86-64-linux-gnu \
	  aarch64-linux-gnu-objdump:binutils-aarch64-linux-gnu
	@scripts/release.sh

# Like `release`, but only for this host's architecture, and with a prebuilt RocksDB unless ROCKSDB=bundled.
STATIC_ROCKSDB_DIR := $(TOOLS)/rocksdb-static-$(ROCKSDB_VERSION)
debs:
	@scripts/prepare.sh python3:python3 jq:jq dh:debhelper
	@if [ $(ROCKSDB) != bundled ] && scripts/static-rocksdb.sh $(ROCKSDB_VERSION) $(STATIC_ROCKSDB_DIR); then \
	  export STATIC_ROCKSDB=$(STATIC_ROCKSDB_DIR); \
	else echo "building everything from source, which takes about two hours on two cores" >&2; fi; \
	ARCHITECTURES=$$(uname -m) scripts/release.sh

# Writes only the files for the coordinator's --release-dir: the agent, the CLI, install.sh and their checksums.
.PHONY: release-agent
release-agent:
	@scripts/prepare.sh python3:python3
	@scripts/release.sh agent

PACKAGE_TOOLS := python3:python3 curl:curl ip:iproute2 ps:procps dh:debhelper lintian:lintian \
  mmdebstrap:mmdebstrap openssl:openssl pebble:pebble shellcheck:shellcheck tinyproxy:tinyproxy-bin

packages:
	@scripts/prepare.sh $(PACKAGE_TOOLS)
	@$(BUILD_BUNDLED)
	@tests/packages/packages.sh $(BUNDLED_BIN)

# The first part of `packages`: installs them and enrols an agent, on Debian 12 and 13. The unity build
# is static too, and saves half an hour.
installs:
	@scripts/prepare.sh $(PACKAGE_TOOLS)
	@$(MAKE_UNITY) build
	@DEBIAN_SUITE=bookworm tests/packages/packages.sh $(TARGET_DIR)/unity/$(PROFILE) quick
	@DEBIAN_SUITE=trixie tests/packages/packages.sh $(TARGET_DIR)/unity/$(PROFILE) quick

# Starts a Docker engine if none is running.
containers:
	@scripts/prepare.sh dockerd:docker.io docker-compose:docker-compose jq:jq curl:curl
	@$(BUILD_BUNDLED)
	@tests/packages/containers.sh $(BUNDLED_BIN)

test-compose: prepare-test real
	@scripts/prepare.sh dockerd:docker.io docker-compose:docker-compose mmdebstrap:mmdebstrap
	@$(MAKE) --no-print-directory build PROGRAMS=parallax-testbed
	@tests/packages/compose.sh $(BIN)/parallax-testbed

test-release-files:
	@scripts/prepare.sh python3:python3 jq:jq dh:debhelper curl:curl shasum:perl
	@tests/packages/install-cli.sh
	@tests/packages/release-files.sh

test-publishing: build
	@scripts/prepare.sh python3:python3 curl:curl jq:jq ip:iproute2 dh:debhelper dockerd:docker.io \
	  docker-registry:docker-registry buildah:buildah busybox:busybox-static
	@tests/packages/publishing.sh $(BIN)

# --- Benchmark

# Selects one part, such as `coordinator --monitors 10000`. Without it, every part runs.
BENCH_ARGS ?=
bench: PROFILE = release
bench: rocksdb
	@scripts/prepare.sh nginx:nginx-light \
	  prometheus-blackbox-exporter:prometheus-blackbox-exporter \
	  $(if $(findstring --replicas,$(BENCH_ARGS)),pg_ctlcluster:postgresql)
	$(cargo) build --locked --profile $(PROFILE) -p parallax-coordinator -p parallax-agent -p scale-bench
	@$(BIN)/scale-bench --bin $(BIN) $(BENCH_ARGS)

include tests/stress.mk
