# saguin: everything a clone needs, from Node, npm and make alone.
# `make help` lists the everyday targets. Those for packages and releases are in packaging/release.mk.
#
# The first target that needs them fetches the pinned Deno and the locked dependencies; afterwards
# nothing here goes to the network, except `interop` and `bench` for clients, `build` for the runtimes and
# their C library, `build`, `deb` and `test-built` for tools (packaging/tools.sh), and `test-built` and
# `test-deb` for a small Debian.

DENO_VERSION := 2.9.11

ASK := if (Deno.version.deno === "$(DENO_VERSION)") console.log(Deno.execPath())
PINNED := .deno/deno-$(DENO_VERSION)
DENO := $(PINNED)

export NO_COLOR := 1
export DENO_NO_UPDATE_CHECK := 1

# Every *_test.ts is run by one of `test`, `test-long`, `interop` and `test-built`; `check` sees to that.
ALL_TESTS := $(sort $(shell find tests -name '*_test.ts'))
FIRST_HOUR := tests/interop/first_hour_test.ts
# These start many brokers, and the ledger takes longest, so they come first.
DATABASE_TESTS := $(filter tests/interop/ledger/% tests/interop/postgresql/%,$(ALL_TESTS))
INTEROP_TESTS := $(DATABASE_TESTS)
INTEROP_TESTS += $(filter-out $(INTEROP_TESTS),$(filter tests/interop/%,$(ALL_TESTS)))
BUILT_TESTS := $(filter tests/packaging/built/%,$(ALL_TESTS))
SYSTEMD_TESTS := $(filter tests/packaging/machine/%,$(ALL_TESTS))
OWN_TESTS := $(filter-out $(INTEROP_TESTS) $(BUILT_TESTS) $(SYSTEMD_TESTS),$(ALL_TESTS))
LONG_TESTS := $(filter $(shell grep '^[%t]' tests/long_tests.txt),$(OWN_TESTS))
# The folders that take longest come first, so that none of them runs alone at the end.
SLOWEST := storage server alerts operations wire bridge ingest amqp import cli config broker
QUICK_TESTS := $(filter-out $(LONG_TESTS),$(foreach name,$(SLOWEST),$(filter tests/$(name)/%,$(OWN_TESTS))))
QUICK_TESTS += $(filter-out $(LONG_TESTS) $(QUICK_TESTS),$(OWN_TESTS))
TESTS := $(QUICK_TESTS)
# CI and `test-release` divide these files between them.
WITH_EXECUTABLE := $(INTEROP_TESTS) $(LONG_TESTS) $(QUICK_TESTS)
RELEASE_TESTS := $(filter $(shell grep '^t' tests/release_tests.txt),$(WITH_EXECUTABLE))
CAMPAIGNS = $(shell grep -lE 'support/campaign\.ts|\bseeded."' $(OWN_TESTS) $(INTEROP_TESTS)) \
	$(filter %/indexes_test.ts tests/interop/applications/%,$(LONG_TESTS) $(INTEROP_TESTS))
# The files that ask for the kind of executable, and those about other work of a launcher.
KIND_TESTS = $(shell grep -l 'support/build_kind\.ts' $(ALL_TESTS)) \
	tests/packaging/built/cleaned_cache_test.ts tests/packaging/turns_test.ts
BENCHES := $(wildcard bench/*.ts)
TYPED = main.ts worker.ts $(shell find src packaging -name '*.ts')

# Only the source has types, and `check` checks them.
TEST := test --allow-all --cached-only --no-check
SIDE_BY_SIDE = $(DENO) run --allow-all --cached-only tests/side_by_side.ts $(TEST)
# Syncs cost time, so a plain `make test` keeps most databases on a memory disk with 2 GB free.
# With TESTS, and in CI, the same tests run on a real disk.
MEMORY_DISK = $(shell test -w /dev/shm && df -Pk /dev/shm | awk '$$4 + 0 > 2000000 { print $$6 }')
IN_MEMORY = $(if $(filter /dev/shm,$(MEMORY_DISK)),\
	export SAGUIN_TEST_DIR=$$(mktemp -d /dev/shm/saguin-XXXXXX); trap 'rm -rf "$$SAGUIN_TEST_DIR"' EXIT;)
# The quick tests wait more than they compute, so six lanes would leave two cores partly idle.
IF_PLAIN = $(if $(filter file,$(origin TESTS)),$(IN_MEMORY) SAGUIN_LANES=$${SAGUIN_LANES:-9})
SMOKE = $(DENO) $(TEST) tests/packaging/built/smoke_test.ts
BENCH = $(DENO) run --allow-all --cached-only --v8-flags=--expose-gc

# What `build` and `deb` are of: names of packaging/targets.ts with commas. KIND is compiled or portable;
# empty is what the machine has the base for (packaging/build.ts).
LINUX := linux-x86_64,linux-arm64
TARGETS := $(LINUX),macos-x86_64,macos-arm64
KIND :=
comma := ,

VERSION := $(shell sed -n 's/^export const VERSION = "\(.*\)";/\1/p' src/version.ts)
HOST := $(shell uname -sm | sed "s/Linux /linux-/; s/Darwin /macos-/; s/aarch64/arm64/")
# The path of the clone may have spaces, so recipes quote these and no function of make gets them.
BUILT := $(CURDIR)/dist/saguin-$(VERSION)
# The executable that the tests of CI and of a release start.
TESTED := $(BUILT)-$(HOST)/saguin
STAND_IN := $(CURDIR)/.packaging/stand-in

.PHONY: help page reference run test test-long coverage check peers release-peers interop \
	transcripts bench bench-smoke campaign sweep build test-executable first-hour \
	test-portable smoke ci check-and-build stand-in test-kinds power-cuts clean dependencies

run: bin/saguin run/saguin.yaml
	@sed -n '/^  operations:/,/address:/s|.*address: \(.*\)|The page is at http://\1/|p' run/saguin.yaml
	@echo 'To see messages there, open the link with the token. The broker prints it on a terminal'
	@echo 'outside a container, or with SAGUIN_BROKER__START_LINK=true make run.'
	exec bin/saguin --config run/saguin.yaml

help:
	@printf 'make %-10s %s\n' \
	  run 'start a broker on port 1883, with its page on 9883' \
	  test 'test the logic of every folder; TESTS=tests/topics takes folders or files' \
	  check 'check types, lint, formatting, links and names' \
	  page 'bundle the web page after a change in page/' \
	  reference 'write the page of keys after a change in src/config/table/' \
	  test-long 'run the kill, fuzz and load tests, and those that start the executable' \
	  interop 'run unmodified clients and the examples of the manual' \
	  coverage 'list the lines of src/ that the tests never run' \
	  bench 'print the tables of bench/RESULTS.md' \
	  build 'build the executables in dist/' \
	  ci 'run the checks and tests of every push' \
	  clean 'delete what was built or fetched, and the data of make run'
	@printf '\n%s\n' 'tests/README.md has the other tests, and packaging/release.mk the packages and releases.'

test: bin/saguin
	@$(IF_PLAIN) $(SIDE_BY_SIDE) $(TESTS)

test-long: bin/saguin
	@$(SIDE_BY_SIDE) $(LONG_TESTS)

# The lines of src/ that the files of TESTS never run, in their own process or in a broker that they start.
coverage: bin/saguin
	@$(DENO) run --allow-all --cached-only tests/coverage.ts $(TESTS)

# Bundles page/ into src/operations/page/bundle.html, which is committed.
page: dependencies
	$(DENO) run --allow-all --cached-only packaging/page.ts

# Writes the keys of src/config/table/ into rfcs/manual/configuration.md.
reference: dependencies
	$(DENO) run --allow-write=rfcs --cached-only src/config/reference_main.ts

# The page is checked apart, so that the broker's code does not get the types of a browser.
check: dependencies
	@$(DENO) check --quiet --cached-only $(TYPED)
	$(DENO) check --quiet --cached-only page/app.ts
	$(DENO) run --allow-read --cached-only packaging/page.ts --check
	$(DENO) lint --quiet
	$(DENO) fmt --check --quiet
	tests/every_test_runs.sh
	$(DENO) run --allow-read --cached-only tests/checks/main.ts

# The clients and servers that `interop`, the benches and the campaigns drive; installs what is missing.
peers:
	set -e; for script in tests/interop/install/*.sh bench/support/*.sh; do $$script; done

# Those, and the clients that CI does not need.
release-peers: peers
	set -e; for script in tests/interop/install/release/*.sh; do $$script; done

# Unmodified clients against a running broker.
interop: bin/saguin release-peers
	@$(SIDE_BY_SIDE) $(filter-out $(FIRST_HOUR),$(INTEROP_TESTS))

# Whether clients, stored rows and counters see today's broker as they saw the commit BASELINE.
BASELINE := HEAD
transcripts:
	SAGUIN_BASELINE=$(BASELINE) $(MAKE) --no-print-directory test TESTS=tests/interop/transcript/transcript_test.ts

# The programs in bench/. One of them, narrowed: make bench BENCHES=bench/tables.ts ARGS='--only plots'
bench: bin/saguin peers
	bench/peers/nats.sh
	@failed=; for bench in $(BENCHES); do \
	  echo "$$bench $(ARGS)"; $(BENCH) $$bench $(ARGS) || failed="$$failed $$bench"; \
	done; [ -z "$$failed" ] || { echo "FAILED:$$failed" >&2; exit 1; }

# Seconds instead of minutes: shows that the benches still run, not how fast anything is.
bench-smoke:
	$(MAKE) --no-print-directory bench ARGS=--smoke

# The seeded campaigns (kills under load, malformed streams, fuzzing, random steps) at ten times their
# length in CI or more, and the whole sweep. Their seeds are printed; SAGUIN_SEED repeats one.
SWEEP := tests/crash/sweep/sweep_test.ts
campaign: bin/saguin release-peers
	export SAGUIN_CAMPAIGN=10; \
	$(SIDE_BY_SIDE) $(filter-out $(SWEEP),$(sort $(CAMPAIGNS) $(filter tests/crash/%,$(LONG_TESTS)))); \
	status=$$?; $(MAKE) --no-print-directory sweep && exit $$status

# Damages each page of a gateway's database in three ways, fails the reads of each block of it and its
# log in two, and counts the outcomes.
# Some pages alone: make sweep PAGES=57:flip,positions,wal1:lasting
PAGES := all
sweep: bin/saguin
	SAGUIN_PAGES='$(PAGES)' $(DENO) $(TEST) $(SWEEP)

# Targets that somebody names, and those of packages and releases, are never left out.
ifeq ($(filter-out clean check test,$(MAKECMDGOALS)) $(origin TARGETS),build file)
TARGETS := $(shell packaging/buildable.sh $(HOST) $(subst $(comma), ,$(TARGETS)))
endif
build: dependencies
	packaging/tools.sh $(subst $(comma), ,$(TARGETS))
	$(DENO) run --allow-all --cached-only packaging/build.ts --targets '$(TARGETS)' --kind '$(KIND)' $(BUILD_FLAGS)

# CI runs this part of `test-built`, and `test-deb`: the launcher, its cache, and a root that has only BusyBox.
test-portable: dependencies peers
	@SAGUIN_ROOTS=BusyBox $(EXECUTABLE) $(SIDE_BY_SIDE) \
	  $(patsubst %,tests/packaging/built/%_test.ts,anywhere eviction launcher runtime_cache)

# Starts the executable that `build` made for this machine, with no variable of the runtime set.
smoke: dependencies
	SAGUIN_BIN="$(TESTED)" $(SMOKE)

# The walk through the first hour in a browser, with the executable that `build` made.
first-hour: peers
	$(MAKE) test TESTS=$(FIRST_HOUR) $(EXECUTABLE)

# The tests of CI in one run, with the executable that `build` made, which starts in half the time.
# If there is none they run from source.
# The variable is the service's, for a compiled executable; a portable one drops it and sets its own.
EXECUTABLE = DENO_TOKIO_EVENT_INTERVAL=1 SAGUIN_BIN="$(TESTED)" SAGUIN_CACHE="$(CURDIR)/.packaging/cache"
IF_BUILT = $(if $(shell test -e "$(TESTED)" && echo yes),$(EXECUTABLE))
test-executable: bin/saguin peers
	@$(IF_BUILT) $(SIDE_BY_SIDE) $(filter-out $(RELEASE_TESTS),$(WITH_EXECUTABLE))

# Cuts the power under an ext4 image, which takes root and loop devices. These tests run only in a
# campaign, so this is the shortest one, with a fixed seed.
power-cuts: bin/saguin peers
	@SAGUIN_CAMPAIGN=2 SAGUIN_SEED=$${SAGUIN_SEED:-1} $(IF_BUILT) \
	  $(SIDE_BY_SIDE) tests/interop/sqlite/power_cut_test.ts

# What is tested in place of a compiled file where the base of `deno compile` cannot be had.
stand-in: dependencies
	rm -rf "$(STAND_IN)"
	$(DENO) run --allow-all --cached-only packaging/stand_in.ts "$(STAND_IN)"

# The smoke test and the tests that differ by kind, against the stand-in.
test-kinds: TESTED := $(STAND_IN)/saguin
test-kinds: bin/saguin stand-in
	@$(EXECUTABLE) $(SIDE_BY_SIDE) tests/packaging/built/smoke_test.ts $(KIND_TESTS)

# A stage that fails does not stop the next ones.
STAGES := check-and-build test-executable smoke test-portable test-deb test-kinds
ci:
	@times=; failed=; for stage in $(STAGES); do \
	  from=$$(date +%s); \
	  $(MAKE) --no-print-directory --keep-going $$stage || failed="$$failed $$stage"; \
	  times="$${times}stage $$stage took $$(($$(date +%s) - from)) s\n"; \
	done; printf "$$times"; [ -z "$$failed" ] || { echo "FAILED:$$failed" >&2; exit 1; }

# Each part mostly uses one core, so the parts run side by side. The tools
# are installed first, because apt takes one caller at a time.
check-and-build: bin/saguin
	packaging/tools.sh $(HOST) test
	$(MAKE) --jobs=3 --output-sync=recurse check peers build TARGETS=$(HOST)

include packaging/release.mk

clean:
	rm -rf bin run dist node_modules .deno/deno-* .interop .bench .packaging

# ------------------------------------------------------------------------------- what is made

# A copy of the Deno on PATH if it is this very version, since other accounts may not reach the original.
# Else the platform package's own executable: the `deno` of the npm package is a Node launcher, and its
# install script, which would replace the launcher, may not be allowed to run.
$(PINNED):
	mkdir -p .deno
	cp "$$(deno eval --no-config '$(ASK)' 2>/dev/null)" $@ 2>/dev/null || { \
	  npm install --prefix .deno --no-save --no-audit --no-fund --ignore-scripts deno@$(DENO_VERSION) && \
	  chmod +x .deno/node_modules/@deno/*/deno && \
	  ln -sfn "$$(cd .deno && ls node_modules/@deno/*/deno | head -n 1)" $@; }
	$@ eval '$(ASK)' | grep -q .

# Asks the cache first, so that a second run is offline and an emptied cache is filled again. The
# cache is one account's and serves tests and builds; node_modules is the clone's and serves bin/saguin.
dependencies: $(PINNED)
	@set -e; for into in none auto; do \
	  $(DENO) install --frozen --node-modules-dir=$$into --quiet --cached-only 2>/dev/null || \
	  $(DENO) install --frozen --node-modules-dir=$$into; \
	done

bin/saguin: Makefile packaging/run_flags | dependencies
	@mkdir -p bin
	@printf '%s\n' \
	'#!/bin/sh' \
	'# Made by `make bin/saguin`: the broker on the pinned Deno. exec keeps the process id, so signals' \
	'# and the exit status are the broker'"'"'s own. rfcs/0015 gives the reasons for the V8 flags.' \
	'here=$$(dirname -- "$$(readlink -f -- "$$0")")/..' \
	'export DENO_NO_UPDATE_CHECK=1 DENO_TOKIO_EVENT_INTERVAL=1' \
	'. "$$here/packaging/cgroup.sh"' \
	'exec "$$here/$(PINNED)" run --quiet --cached-only --no-lock --node-modules-dir=manual $(FLAGS) \' \
	'  --config "$$here/deno.json" "$$here/main.ts" "$$@"' \
	> $@.new
	@chmod +x $@.new && mv $@.new $@
FLAGS = $(shell tr '\n' ' ' <packaging/run_flags)

# The quickstart keeps its files below run/ instead of where an installed broker would. Paths are
# absolute, so they follow a clone that was moved; whatever else was changed in the file stays,
# also when the fixture is newer. Only the address that `make run` once wrote follows the fixture,
# if the file does not say who may log in there, since it would admit nobody.
RUN_FOR_SED := $(subst &,\&,$(CURDIR))/run
run/saguin.yaml: fixtures/quickstart.yaml FORCE
	@mkdir -p run
	@if [ ! -e $@ ]; then sed "s#/var/lib/saguin#$(RUN_FOR_SED)#g" $< > $@.new && mv $@.new $@; fi
	@if grep -q '":1883" # all interfaces;' $@ && \
	  ! grep -Eq '^[^#]*(allow_anonymous|password_file|client_ca_file|auth):' $@; then \
	  cp -p $@ $@.new && \
	  sed "s|\":1883\" # all interfaces;.*|$$(grep -o '127.0.0.1:1883 .*' $<)|" $@ > $@.new && mv $@.new $@; \
	fi
	@was=$$(sed -n 's#.*file_path: \(/.*/run\)/quickstart.db.*#\1#p' $@); \
	if [ -n "$$was" ] && [ "$$was" != "$(CURDIR)/run" ]; then \
	  cp -p $@ $@.new && sed "s#$$was/#$(RUN_FOR_SED)/#g" $@ > $@.new && mv $@.new $@; \
	fi
FORCE:
