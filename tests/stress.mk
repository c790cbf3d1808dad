# The stress tests. The Makefile includes this file, and `make help` describes each target.

.PHONY: live fuzz simulate simulate-paging soak-verdict alert-latency kill-cycles mixed cluster-faults flood page-load away push-away

live simulate alert-latency kill-cycles mixed cluster-faults flood page-load away push-away: PROFILE = stress

LIVE_RUNS ?= 10
LIVE_FAULTS ?=
LIVE_DIR ?= $(CACHE)/live
# Half of the agents run a second build that differs only in the revision that it reports.
live: rocksdb
	@scripts/prepare.sh ip:iproute2 nft:nftables iptables:iptables
	@PARALLAX_REVISION=next $(cargo) build --locked --workspace --profile $(PROFILE) --bin parallax-agent
	@cp $(BIN)/parallax-agent $(BIN)/parallax-agent-next
	@$(MAKE) --no-print-directory build PROFILE=$(PROFILE)
	@$(BIN)/parallax-testbed live --folder $(LIVE_DIR) --bin $(BIN) --runs $(LIVE_RUNS) \
	  $(foreach fault,$(LIVE_FAULTS),--fault $(fault))

# The corpus is stored in FUZZ_DIR.
fuzz:
	@fuzz/run.sh

# The seeds that have run are recorded in SIMULATE_DIR.
simulate:
	@PROFILE=$(PROFILE) tests/simulation/simulate.sh

# Runs on one thread, and stores nothing. One history also prints its trace if it fails.
PAGING_HISTORIES ?= 5000
PAGING_FIRST_SEED ?= 0
simulate-paging:
	$(CARGO) run --locked --release -p paging-simulation -- $(PAGING_HISTORIES) $(PAGING_FIRST_SEED)

# Runs on one thread. The totals are stored in SOAK_DIR.
SOAK_DIR ?= $(CACHE)/soak-verdict
SOAK_SECONDS ?= 600
soak-verdict:
	$(CARGO) build --locked --release -p benches --bin verdict_quality
	@date -u +%F
	@$(TARGET_DIR)/release/verdict_quality --soak $(SOAK_DIR) --seconds $(SOAK_SECONDS)

# Each round of 20 kills adds a line to KILL_DIR/ledger.jsonl.
KILL_DIR ?= $(CACHE)/kill-cycles
KILL_CYCLES ?= 40
# Monitors for each of three agents, probed every 10 s.
KILL_MONITORS ?= 800
kill-cycles: build
	$(BUILD_SCENARIO) kill-cycles
	@$(BIN)/kill-cycles $(KILL_DIR) $(KILL_CYCLES) $(KILL_MONITORS)

# The build of REVISION is cached, and shared with `make compare`.
REVISION ?= HEAD~1
MIXED_KILLS ?= 20
mixed: build
	$(BUILD_SCENARIO) kill-cycles
	@RELEASES_DIR=$(CACHE)/releases BIN=$(BIN) tests/mixed.sh $(REVISION) $(MIXED_KILLS) $(KILL_MONITORS)

# Continues until CLUSTER_DIR/ledger.jsonl has CLUSTER_RUNS passed runs of each fault.
CLUSTER_DIR ?= $(CACHE)/cluster-faults
CLUSTER_RUNS ?= 5
# Further options, such as `--faults kill,freeze` or `--agent-bin DIRECTORY`.
CLUSTER_ARGS ?=
cluster-faults: build
	@scripts/prepare.sh pg_ctlcluster:postgresql
	$(BUILD_SCENARIO) cluster-faults
	@$(BIN)/cluster-faults $(CLUSTER_DIR) --runs $(CLUSTER_RUNS) $(CLUSTER_ARGS)

# Each run adds a line to FLOOD_DIR/ledger.jsonl. It measures FLOOD_SECONDS without the flood first.
FLOOD_DIR ?= $(CACHE)/flood
FLOOD_SECONDS ?= 60
# Monitors for each of three agents, probed every 10 s. A fourth agent uploads 50 times as much.
FLOOD_MONITORS ?= 300
flood: build
	$(BUILD_SCENARIO) full-flood
	@$(BIN)/full-flood $(FLOOD_DIR) $(FLOOD_SECONDS) $(FLOOD_MONITORS)

# Measures PAGE_SECONDS without load, and then the same time with load.
PAGE_SECONDS ?= 20
PAGE_MONITORS ?= 10000
page-load: build
	$(BUILD_SCENARIO) page-load
	@$(BIN)/page-load $(PAGE_SECONDS) $(PAGE_MONITORS)

ALERT_INCIDENTS ?= 300
alert-latency: build
	$(BUILD_SCENARIO) alert-latency
	@$(BIN)/alert-latency $(ALERT_INCIDENTS)

# Each run adds a line to AWAY_DIR/ledger.jsonl.
AWAY_DIR ?= $(CACHE)/away
AWAY_SECONDS ?= 600
# Monitors for each of four agents, probed every 10 s: 300 results a second in total.
AWAY_MONITORS ?= 750
away: build
	$(BUILD_SCENARIO) away
	@$(BIN)/away $(AWAY_DIR) $(AWAY_SECONDS) $(AWAY_MONITORS)

# Each run adds a line to PUSH_AWAY_DIR/ledger.jsonl.
PUSH_AWAY_DIR ?= $(CACHE)/push-away
PUSH_AWAY_MINUTES ?= 10
PUSH_AWAY_MONITORS ?= 100
push-away: build
	$(BUILD_SCENARIO) push-away
	@$(BIN)/push-away $(PUSH_AWAY_DIR) $(PUSH_AWAY_MINUTES) $(PUSH_AWAY_MONITORS)
