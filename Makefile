# SPDX-License-Identifier: MIT
# A thin front of Meson and Ninja. `make help` lists the targets.

BUILD  ?= build
# What `make install` installs and `make bench` measures: optimised across files, without the tests.
RELEASE = build-release
EXTENSION = sdk/python/_native.abi3.so
prefix ?= /usr/local
SEEDS  ?= 1000
SEED   ?= 1
TIMES  ?= 1
T      ?= 60
JOBS   := $(shell nproc)
MESON   = meson
NINJA   = ninja

# Shows ninja's progress; silent if there is nothing to build.
build_in = $(NINJA) -C $(1) -n $(2) | grep -q 'no work to do' || $(NINJA) -C $(1) $(NINJAFLAGS) $(2)

# As abspath, for a path that may have spaces.
absolute = $(if $(filter-out /%,$(firstword $(1))),$(CURDIR)/)$(1)

# With this link, PYTHONPATH=sdk/python is enough to import the package for Python.
link_extension = ln -sf "$(call absolute,$(BUILD))/$(EXTENSION)" sdk/python/zmqnet/

.PHONY: all built with-tests release demo demo-kv demo-shards test check bench sim soak sim-cores sim-mutants faults fuzz model analyse cov \
        platforms tidy lint format docs wheel npm dist deb image record record-release install clean help bootstrap

all: with-tests  ## build the command (build/zmqnet), the library and the tests
	@$(NINJA) -C $(BUILD) $(NINJAFLAGS)

built: with-tests
	@$(call build_in,$(BUILD))

release: $(RELEASE)/build.ninja
	@$(call build_in,$(RELEASE))

demo:  ## start three replicas, send, kill one, send again, show the receipts
	@scripts/bootstrap build
	@$(MAKE) --no-print-directory SETUP=-Dtests=false $(BUILD)/build.ninja
	@$(call build_in,$(BUILD),zmqnet)
	@scripts/demo/mesh $(BUILD)

demo-kv: bootstrap  ## kill the leader of a replicated key-value store while clients write: nothing is lost
	@$(MAKE) --no-print-directory built
	@scripts/demo/kv --build $(BUILD)

demo-shards: bootstrap  ## the same store with 64 shards: it grows from three machines to six, and loses one
	@$(MAKE) --no-print-directory built
	@scripts/demo/kv --build $(BUILD) --shards 64

test: bootstrap  ## the quick tests; ONLY=unit selects a step, ONLY=backup a subject: tests/README.md
	@$(MAKE) --no-print-directory with-tests
	@scripts/check/test --build $(BUILD) $(ONLY)

check: bootstrap  ## all tests with -Werror, tidy, lint, model, mutants and sanitizers, as CI runs them; ONLY=asan selects
	@scripts/bootstrap tidy lint deploy
	@$(MAKE) --no-print-directory with-tests
	@$(MESON) configure $(BUILD) -Dwerror=true
	@scripts/check/test --build $(BUILD) --check $(ONLY)

platforms:  ## other compilers, musl, Arm and Debian 13; ONLY="musl armhf" chooses: docs/reference/platforms.md
	@scripts/check/platforms $(ONLY)

bench:  ## zmqnet beside plain libzmq, and its log beside dragonboat, etcd and others: docs/benchmarks.md; ONLY=log chooses, QUICK=1 shortens
	@scripts/bootstrap test bench
	@test ! -d $(BUILD) -o -x $(BUILD)/bench/log_raft || $(MESON) setup --reconfigure $(BUILD) > /dev/null  # finds libraft
	@$(MAKE) --no-print-directory built release
	@$(call build_in,$(RELEASE),$(EXTENSION))
	@bench/run --build $(BUILD) --command $(RELEASE)/zmqnet $(if $(QUICK),--quick) $(ONLY)
	@scripts/generate/readme-figures

sim: with-tests  ## SEEDS=n runs of the whole system under faults, from SEED=n on: docs/internals/simulator.md
	@$(call build_in,$(BUILD),tests/zmqnet-system-sim)
	@$(BUILD)/tests/zmqnet-system-sim random --seed $(SEED) --seeds $(SEEDS) --jobs $(JOBS) --out $(BUILD)

soak: with-tests  ## half an hour of new seeds of the whole system, which must reach the recorded rare states
	@$(call build_in,$(BUILD),tests/zmqnet-system-sim)
	@scripts/check/soak --build $(BUILD)

sim-cores: all  ## SEEDS=n schedules through the simulators of the mesh and of Raft alone, or HOURS=n of virtual time
	@$(BUILD)/tests/zmqnet-sim random $(if $(HOURS),--hour --seeds $(HOURS),--seeds $(SEEDS)) \
		--jobs $(JOBS) --out $(BUILD)
	@$(BUILD)/tests/zmqnet-raft-sim random --seeds $(SEEDS)0 --jobs $(JOBS) --out $(BUILD)

sim-mutants: all  ## mutants of the mesh, Raft, its driver and storage: a simulator has to catch each
	@scripts/check/sim-mutants --build $(BUILD)

faults: bootstrap all  ## TIMES=n times the faults of real processes and links, in their long form
	@scripts/check/faults --build $(BUILD) --times $(TIMES)

fuzz:  ## T=n seconds of libFuzzer for each target of tests/fuzz/; finds are kept and fail
	@scripts/bootstrap test fuzz
	@scripts/check/fuzz --time $(T)

model:  ## every state of the protocol (retry, dedup, incarnation, low watermark, quorum); wrong variants fail
	@scripts/bootstrap
	@spec/run

analyse: all  ## gcc -fanalyzer, clang-tidy, cppcheck; no byte on the wire that nobody wrote (valgrind)
	@scripts/bootstrap test analyse
	@scripts/check/analyse --build $(BUILD)

cov:  ## lines that the simulator alone runs (ONLY=sim: no more), then all tests; src/mesh/core needs 95 %
	@scripts/bootstrap test tidy cov
	@scripts/check/cov $(ONLY)

tidy: $(BUILD)/build.ninja  ## layers, circles, banned calls, plain code, formatting; lists size outliers
	@scripts/bootstrap tidy
	@scripts/check/tidy --build $(BUILD)

lint: bootstrap  ## clang-tidy, ruff, ESLint, mypy and tsc on the files that 0.5.0 lacks; ONLY=PATH selects
	@scripts/bootstrap tidy lint
	@$(MAKE) --no-print-directory with-tests
	@scripts/check/lint --build $(BUILD) $(ONLY)

format:  ## format all C, Python and JavaScript, and the web pages
	@scripts/bootstrap tidy
	@scripts/check/tidy --format

wheel: bootstrap  ## the package for Python on this machine, in build/; a portable one: make platforms ONLY=python
	@.venv/bin/python -m pip wheel --disable-pip-version-check --no-deps --wheel-dir $(BUILD) .

npm: $(RELEASE)/build.ninja  ## the package for Node.js on this machine, in build/; a portable one: make platforms ONLY=npm
	@$(MESON) configure $(RELEASE) -Dnode=true
	@$(call build_in,$(RELEASE),zmqnet sdk/node/zmqnet.node)
	@mkdir -p $(BUILD)
	@scripts/package/npm-package $(RELEASE) $(BUILD)

docs:  ## the documentation and the API references as a searchable site, in build/site; fails on a broken link
	@scripts/bootstrap docs
	@$(MAKE) --no-print-directory SETUP=-Dtests=false $(BUILD)/build.ninja
	@$(call build_in,$(BUILD),all $(EXTENSION))
	@$(link_extension)
	@scripts/generate/docs $(BUILD)

dist:  ## a tarball in build/, which passes `make test` without git and, once bootstrapped, without a network
	@scripts/bootstrap
	@mkdir -p $(BUILD)
	@scripts/package/dist --test $(BUILD)

deb:  ## Debian packages in build/deb, tried in a fresh Debian
	@scripts/bootstrap deb
	@mkdir -p $(BUILD)
	@scripts/package/deb $(BUILD)

image: deb  ## a container image of the Debian package, in build/
	@scripts/package/image $(BUILD)

record: bootstrap built  ## wire, files and API as they are now become what a release promises: CONTRIBUTING.md
	@scripts/generate/status-fields
	@ZN_RECORD=1 $(BUILD)/tests/test_storage 'bytes_are*' > /dev/null
	@ZN_RECORD=1 $(BUILD)/tests/test_protocol_bytes > /dev/null
	@ZN_RECORD=1 .venv/bin/python -m pytest -q tests/install/test_install.py -k declarations

record-release: bootstrap built  ## data directories and backups of this release, which all later releases must open
	@.venv/bin/python -B scripts/generate/release-data

install: $(RELEASE)/build.ninja  ## prefix (default /usr/local) and DESTDIR are honoured
	@echo "$(call absolute,$(prefix))" | cmp -s - $(RELEASE)/prefix || { \
		$(MESON) configure $(RELEASE) -Dprefix="$(call absolute,$(prefix))" && \
		$(NINJA) -C $(RELEASE) build.ninja > /dev/null && echo "$(call absolute,$(prefix))" > $(RELEASE)/prefix; }
	@$(call build_in,$(RELEASE))
	@DESTDIR="$(call absolute,$(DESTDIR))" $(MESON) install -C $(RELEASE) --no-rebuild --quiet
	@[ -n "$(DESTDIR)" ] || ldconfig 2> /dev/null || true  # only root can, and only for usual prefixes
	@[ -n "$(DESTDIR)" ] || scripts/package/install-hint "$(call absolute,$(prefix))"

clean:  ## remove everything that was built
	@rm -rf $(BUILD) $(RELEASE) build-asan build-tsan build-cov build-cov-sim build-fuzz build-platforms

help:  ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-14s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

bootstrap:
	@scripts/bootstrap

# `make demo` may have been first, which needs nothing of the tests.
with-tests: $(BUILD)/build.ninja
	@test -d $(BUILD)/bench || $(MESON) configure $(BUILD) -Dtests=true
	@$(link_extension)

# -g1 keeps the functions and lines that a backtrace needs, and compiles much faster than -g. It goes into CFLAGS,
# because Meson ignores the user's CFLAGS if -Dc_args is given.
$(RELEASE)/build.ninja: SETUP = -Doptimization=3 -Db_lto=true -Dtests=false -Ddebug=false
$(RELEASE)/build.ninja: export CFLAGS := -g1 $(CFLAGS)

$(BUILD)/build.ninja $(RELEASE)/build.ninja:
	@command -v $(MESON) > /dev/null || { echo "no meson: run scripts/bootstrap first" >&2; exit 1; }
	@$(MESON) setup $(@D) $(SETUP) > /dev/null || { cat $(@D)/meson-logs/meson-log.txt; exit 1; }
