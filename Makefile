# The commands people type; the work is in meson and in the scripts named here.
BUILD ?= build
BUILD_ASAN ?= build-asan
TRAINED ?= build-trained
# Others give these names other meanings (npm sets NODE to node.js): from the environment only our own programs are taken.
ours = $(if $(filter environment,$(origin $(1))),$(findstring $(2),$(notdir $($(1)))),yes)
ifeq ($(call ours,NODE,maroon),)
  override NODE := $(BUILD)/maroon-node
endif
ifeq ($(call ours,GATEWAY,maroon),)
  override GATEWAY := $(BUILD)/maroon-gateway
endif
ifeq ($(call ours,CTL,maroonctl),)
  override CTL := $(BUILD)/maroonctl
endif
NODE ?= $(BUILD)/maroon-node
GATEWAY ?= $(BUILD)/maroon-gateway
CTL ?= $(BUILD)/maroonctl
SIM ?= $(BUILD)/tests/sim/sim
SEEDS ?= 10000
CHANNEL_SEEDS ?= 3000
SEED_BASE ?= 1
ROUNDS ?= 50
PACKAGE_DIR ?= build-package
MODEL ?= all
comma := ,

# Given on the command line (make run-local PORT=3001) these reach the programs through the environment.
export BUILD BUILD_ASAN NODE GATEWAY CTL
export PATH := $(shell sh deploy/toolchain.sh --bin):$(PATH)

.PHONY: help help-all deps deps-demo deps-test deps-long deps-compose build build-test build-mn demo run-local run-gateway cluster stop-cluster \
  run-compose stop-compose compose-logs test-compose image test-kubernetes package test-package test check test-long test-fresh test-pci sim sim-mutants model soak trained bench bench-peers bench-page bench-check \
  docs format tidy clean

describe = awk -F ':.*\#\# ' '/^$(1):.*\#\# / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

help: ## lists the common commands
	@$(foreach name,demo tools build test check run-local run-gateway run-compose bench help-all,$(call describe,$(name));)

help-all: ## lists all commands
	@$(call describe,[a-z0-9-]+)
	@echo
	@echo "  make run-local PORT=3000 CONSENSUS_NODES=1"
	@echo "  make run-gateway KEY_RANGE=1 NODE_URLS=/ip4/127.0.0.1/udp/3000 GATEWAY_PORT=5000"
	@echo "  ARGS='--key value' is passed to the program; ARGS=--help lists every key"

deps: ## installs missing packages (asks sudo only if some are missing)
	@sh deploy/install-deps.sh develop

deps-demo:
	@sh deploy/install-deps.sh demo

deps-test:
	@sh deploy/install-deps.sh test

.PHONY: rust
rust: ## installs the toolchain for applications in Rust, unless there is one
	@sh deploy/rust.sh

$(BUILD)/build.ninja:
	@meson setup $(BUILD) $(if $(filter true,$(WERROR)),-Dwerror=true)

build: deps $(BUILD)/build.ninja ## builds all programs
	@ninja -C $(BUILD) --quiet

# What was configured before the test library was there has no tests yet.
build-test: deps-test $(BUILD)/build.ninja
	@[ -d $(BUILD)/tests ] || meson setup --reconfigure $(BUILD)
	@ninja -C $(BUILD) --quiet

.PHONY: typescript
typescript: deps $(BUILD)/build.ninja ## installs Node.js, and builds the TypeScript engine and its machine code
	@sh deploy/install-deps.sh typescript
	@ninja -C $(BUILD) --quiet wasm-precompile
	@sh sdk/typescript/build.sh $(BUILD)/typescript $(BUILD)/wasm-precompile

.PHONY: tools
tools: ## builds all that you need to write an application in TypeScript, with the output in a log
	@rm -f $(BUILD)/tools.log
	@sh deploy/quietly.sh $(BUILD)/tools.log "[1/3] Installing missing packages; the output goes to $(BUILD)/tools.log" $(MAKE) deps
	@sh deploy/quietly.sh $(BUILD)/tools.log "[2/3] Building maroon, which takes a few minutes the first time" $(MAKE) build
	@sh deploy/quietly.sh $(BUILD)/tools.log "[3/3] Building the TypeScript engine, which takes a few minutes too" $(MAKE) typescript

demo: ## three nodes, and a checkout that survives kill -9 of their leader, on this machine; Ctrl-C stops it
	@rm -f $(BUILD)/demo.log
	@sh deploy/quietly.sh $(BUILD)/demo.log "[1/3] Installing missing packages; the output goes to $(BUILD)/demo.log" $(MAKE) deps-demo
	@sh deploy/quietly.sh $(BUILD)/demo.log "[2/3] Building maroon, which takes a few minutes the first time" $(MAKE) build
	@echo "[3/3] Starting the demo"
	@exec bash deploy/demo.sh

run-local: build ## runs one node: PORT, CONSENSUS_NODES
	@exec $(NODE) $(ARGS)

run-gateway: build ## runs a gateway: KEY_RANGE, NODE_URLS, GATEWAY_PORT
	@exec $(GATEWAY) $(ARGS)

cluster: build-test ## starts three nodes, a gateway, a reader and etcd in network namespaces (root); SECURE=1: with identities
	@python3 tests/cluster/play.py start

stop-cluster: ## stops what `make cluster` started
	@python3 tests/cluster/play.py stop

deps-compose:
	@sh deploy/install-deps.sh compose

build-mn: deps-compose ## builds the images of docker-compose.yml (settings in .env)
	@DOCKER_HOST=$${DOCKER_HOST:-$$(sh deploy/docker/daemon.sh host)} sh deploy/docker/build.sh

run-compose: build-mn ## starts three nodes, etcd, two gateways, a reader, S3 and Prometheus in containers; FABRIC=vhost|memif, SECURE=1, WORKER=DIR
	@sh deploy/docker/compose.sh up

stop-compose: ## stops the containers and keeps their volumes (sh deploy/docker/compose.sh clean deletes them)
	@sh deploy/docker/compose.sh down

compose-logs: ## prints the containers' logs
	@sh deploy/docker/compose.sh logs

test-compose: deps-compose ## starts the Compose stack, runs fault drills and removes it (root); SECURE=1; takes minutes
	@bash deploy/docker/test.sh

image: ## builds the image for Kubernetes, named IMAGE; DOCKER=podman for another builder
	@sh deploy/docker/build.sh $(or $(IMAGE),$(error name the image, as in: make image IMAGE=registry.example.com/maroon:0.5.0))

test-kubernetes: build typescript ## tests the Helm chart with real pods, in namespaces of its own (root, network, micromamba); takes minutes
	@sh deploy/install-deps.sh kubernetes
	@exec bash tests/kubernetes/run.sh

test: ## unit tests, simulations, the tutorials and real clusters; SUITES=style,unit: only these suites or tests
	@rm -f $(BUILD)/test.log
	@sh deploy/quietly.sh $(BUILD)/test.log "[1/4] Installing missing packages; the output goes to $(BUILD)/test.log" \
	  sh -c 'sh deploy/install-deps.sh test && sh deploy/rust.sh'
	@sh deploy/quietly.sh $(BUILD)/test.log "[2/4] Building maroon and its tests, which takes several minutes the first time" \
	  sh tests/run.sh --build
	@sh deploy/quietly.sh $(BUILD)/test.log "[3/4] Building the TypeScript engine, which takes a few minutes the first time" \
	  sh sdk/typescript/build.sh $(BUILD)/typescript $(BUILD)/wasm-precompile
	@echo "[4/4] Running the tests, which takes about five minutes"
	@sh tests/run.sh $(subst $(comma), ,$(SUITES))

check: build-test typescript ## lints what changed, and runs the tests of its subjects; ONLY=sink: those of one subject
	@python3 -B tests/check.py $(BUILD) $(ONLY)

deps-long: deps-test
	-@$(MAKE) --no-print-directory -k rust typescript # after a failure, the other tests still run
	-@sh deploy/install-deps.sh browser
	-@sh deploy/install-deps.sh servers

test-long: deps-long ## all other tests: sanitizers, fuzzers, SDKs, upgrades and most scenarios; UNTIL=UNIX_SECONDS: a time limit
	@sh tests/run.sh --long $(if $(UNTIL),--until $(UNTIL)) $(subst $(comma), ,$(SUITES))

test-fresh: ## `make test` in a clean Debian root with git and make only (root, network); FRESH=--user: as a user with sudo; SUITE=trixie
	@bash tests/deploy/fresh_root.sh $(FRESH) test $(if $(SUITES),SUITES=$(SUITES))

package: ## builds Debian packages into PACKAGE_DIR; TYPESCRIPT=no: without the TypeScript engine
	@sh deploy/install-deps.sh package
	@bash deploy/package.sh build $(PACKAGE_DIR)

test-package: ## builds the packages, and installs and tests them in a clean root (root, network); PACKAGES=DIR: tests those
	@sh deploy/install-deps.sh package
	@sh deploy/install-deps.sh typescript
	@bash deploy/package.sh test $(PACKAGES)

.PHONY: test-production
test-production: build typescript ## follows the production guide with the packages, on hosts with systemd (root, network); PACKAGES=DIR
	@sh deploy/install-deps.sh package
	@bash deploy/package.sh production $(PACKAGES)

test-pci: build-test ## tests three nodes and the systemd units on emulated PCI cards (no root, no KVM); takes minutes
	@sh tests/pci/all.sh

.PHONY: test-arm64
test-arm64: build-test typescript ## cross-compiles for arm64, and runs the unit tests and a mixed cluster in emulation (root, network)
	@sh deploy/install-deps.sh arm64
	@sh tests/arm64/run.sh $(subst $(comma), ,$(SUITES))

sim: build-test ## longer simulation: SEEDS, CHANNEL_SEEDS, SEED_BASE; SEED=n or CHANNEL_SEED=n replays one with a trace
	@if [ -n "$(SEED)" ]; then exec $(SIM) --seed $(SEED) --trace; \
	 elif [ -n "$(CHANNEL_SEED)" ]; then exec $(BUILD)/tests/sim/sim-channels --seed $(CHANNEL_SEED) --trace; \
	 else nice $(SIM) --seeds $(SEEDS) --seed-base $(SEED_BASE) --mixed && \
	   exec nice $(BUILD)/tests/sim/sim-channels --seeds $(CHANNEL_SEEDS) --seed-base $(SEED_BASE); fi

sim-mutants: build-test ## checks that the simulator catches every planted bug
	@ninja -C $(BUILD) --quiet tests/sim/sim-mutant tests/sim/sim-channels-mutant tests/sim/watches/sim-watches-mutant \
	  tests/sim/reads/sim-reads-mutant tests/sim/keys/sim-keys-mutant tests/cluster/cluster-node-mutant tests/cluster/cluster-ctl-mutant tests/durable/driver-mutant \
	  tests/durable/rules/model-mutant
	@BUILD=$(BUILD) sh tests/sim/mutants.sh

model: ## model-checks the protocol's core; takes up to 30 minutes and 6 GB
	@sh tests/model/run.sh $(MODEL) $(abspath $(BUILD))/model

soak: build-test deps-long ## runs all long tests, and then the scenarios at full size: ROUNDS (root); takes hours
	@sh tests/soak.sh $(ROUNDS)

trained: deps-test ## builds with profile-guided optimization, as for the packages, into build-trained
	@while echo "building $(TRAINED) with profile-guided optimization, which takes several minutes"; do sleep 20 >/dev/null 2>&1; done & \
	  trap "kill $$! 2>/dev/null" EXIT INT TERM; python3 perf/train.py $(TRAINED)
	@ln -sfn $(abspath $(BUILD))/typescript $(TRAINED)/typescript

bench: trained ## benchmarks an optimized build, starting with the user path; PROFILES=user for only that; writes perf/out/
	@env -u NODE -u GATEWAY -u CTL BUILD=$(TRAINED) sh perf/run.sh

# A quick run does not wait for profile-guided optimization.
quick = $(filter --quick,$(ARGS))
bench-peers: typescript $(if $(quick),deps-test $(BUILD)/build.ninja,trained) ## compares with TigerBeetle if given, and with Redis, PostgreSQL, Restate and DBOS, which it installs (root); ARGS=--quick
	@sh deploy/install-deps.sh peers
	@$(if $(quick),ninja -C $(BUILD) bench-programs)
	@env -u NODE -u GATEWAY -u CTL $(if $(quick),$(BUILD),$(TRAINED))/maroon-perf peers $(ARGS)

bench-page: trained typescript ## measures and rewrites the figures of the performance page and the README (root)
	@sh deploy/install-deps.sh peers
	@env -u NODE -u GATEWAY -u CTL $(TRAINED)/maroon-perf page $(ARGS)

bench-check: build-test typescript ## checks the instruction budget
	@sh perf/check.sh

docs: build-test ## regenerates the configuration, metrics, alarms and maroonctl pages in docs/reference, and the alert rules
	@python3 deploy/monitoring/alarms.py
	@$(BUILD)/lib/config/config-docs > docs/reference/configuration.md
	@$(BUILD)/lib/config/config-docs metrics > docs/reference/metrics.md
	@$(BUILD)/maroonctl help --markdown > docs/reference/maroonctl.md

format: ## runs clang-format on the C files that tests/style/exempt.txt does not list
	@git ls-files '*.c' '*.h' ':!tests/released' | grep -vxFf tests/style/exempt.txt | xargs clang-format-22 -i

tidy: deps-test typescript $(BUILD)/build.ninja ## lints C, Python and shell; ARGS=--analyze-all runs the path analyzer on every file
	@python3 -B tests/style/lint.py . $(BUILD) $(ARGS)

clean: ## removes the build directories
	@rm -rf $(BUILD) $(BUILD_ASAN)
