# saguin: everything a clone needs, from Node, npm and make alone.
#
#   make run      start the broker with fixtures/quickstart.yaml on port 1883, its page on 9883
#   make test     the logic of every folder; make test-long  kills, fuzzing, load and the executable
#   make build    executables in dist/; make deb, make npm  packages
#   make ci       what .ci/run calls: the STAGES below, each with its time
#   make test-release   what CI leaves to a release: packages, benches, tests/release_tests.txt, power
#                       cuts, and the tests against the stand-in for a compiled file
#
# The first target that needs them fetches the pinned Deno and the locked dependencies; afterwards
# nothing here goes to the network, except `interop` and `bench` for clients, `build` for the runtimes and
# their C library, and `build`, `deb` and `test-built` for tools (packaging/tools.sh).

DENO_VERSION := 2.9.6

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
OWN_TESTS := $(filter-out $(INTEROP_TESTS) $(BUILT_TESTS),$(ALL_TESTS))
LONG_TESTS := $(filter $(shell grep '^[%t]' tests/long_tests.txt),$(OWN_TESTS))
# The tests of storage and of the protocols wait longest, so they come first.
QUICK_TESTS := $(filter-out $(LONG_TESTS),$(filter tests/amqp/% tests/storage/% tests/wire/%,$(OWN_TESTS)))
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

.PHONY: page reference run test test-long coverage check peers release-peers interop compat transcripts bench bench-smoke campaign sweep build deb npm test-executable \
	compat-executable first-hour test-built small-debian test-packages test-alone test-arm64 test-portable smoke release-check release \
	ci check-and-build test-release release-files built-and-benches stand-in test-kinds test-stand-in \
	power-cuts compat-distinct test-unreleased tagged-release clean dependencies

run: bin/saguin run/saguin.yaml
	@sed -n '/^  operations:/,/address:/s|.*address: \(.*\)|The page is at http://\1/|p' run/saguin.yaml
	@echo 'To see messages there, open the link with the token that the broker prints next.'
	exec bin/saguin --config run/saguin.yaml

# Some files alone: make test TESTS='tests/topics/tree_test.ts'
test: bin/saguin
	@$(SIDE_BY_SIDE) $(TESTS)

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

# The last release's own tests and examples against today's broker. Those of every release:
# make compat ARGS=tests/; some files alone: make compat ARGS='9b16071/tests/cli bridge/'
compat: bin/saguin peers
	@$(DENO) run --allow-all --cached-only tests/compat/main.ts $(ARGS)

# Whether clients, stored rows and counters see today's broker as they saw the commit BASELINE.
BASELINE := HEAD
transcripts:
	SAGUIN_BASELINE=$(BASELINE) $(MAKE) --no-print-directory test TESTS=tests/interop/transcript/transcript_test.ts

# The tables of bench/RESULTS.md. One of them, narrowed: make bench BENCHES=bench/tables.ts ARGS='--only plots'
bench: bin/saguin peers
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

deb: TARGETS := $(LINUX)
deb: build
	packaging/tools.sh deb
	$(DENO) run --allow-all --cached-only packaging/deb.ts --targets '$(TARGETS)'

npm: dependencies
	$(DENO) run --allow-all --cached-only packaging/npm.ts

# The executables of `deb`, where people bring them: installed as a package, alone in a small Debian, on
# arm64 under an emulator. Takes root, for users and mounts of their own. The three parts have their own
# ports, so that they can run side by side. With DOWNLOADS empty they test the files that dist/ has.
DOWNLOADS := deb npm
SMOKE = $(DENO) $(TEST) tests/packaging/built/smoke_test.ts
test-built: test-arm64 test-packages test-alone

small-debian: peers $(DOWNLOADS) .packaging/debian.tar
	packaging/tools.sh test

.packaging/debian.tar:
	packaging/tools.sh test
	packaging/debian/root.sh $@

test-packages: small-debian
	SAGUIN_PORTS=20000-21000 SAGUIN_BIN="$(TESTED)" $(DENO) $(TEST) $(filter-out %/smoke_test.ts,$(BUILT_TESTS))

test-alone: small-debian
	rm -rf run/debian && mkdir -p run/debian run/tests
	tar -xf .packaging/debian.tar -C run/debian
	install -D -m 0755 "$(BUILT)-$(HOST)/saguin" run/debian/srv/alone/saguin
	SAGUIN_PORTS=21000-22000 SAGUIN_ROOT="$(CURDIR)/run/debian" \
	  SAGUIN_BIN="$(CURDIR)/tests/packaging/built/support/in_debian.sh" $(SMOKE)
	rm -rf run/debian

test-arm64: small-debian
	rm -rf .packaging/cache-arm64
	SAGUIN_PORTS=22000-23000 SAGUIN_PATIENCE=10 SAGUIN_MACHINE=aarch64 \
	  SAGUIN_CACHE="$(CURDIR)/.packaging/cache-arm64" SAGUIN_FILE="$(BUILT)-linux-arm64/saguin" \
	  SAGUIN_BIN="$(CURDIR)/tests/packaging/built/support/on_arm64.sh" $(SMOKE)
	SAGUIN_PORTS=22000-23000 SAGUIN_PATIENCE=10 SAGUIN_MACHINE=aarch64 SAGUIN_FILE="$(BUILT)-linux-arm64/saguin" \
	  SAGUIN_BIN="$(TESTED)" $(DENO) $(TEST) tests/packaging/built/anywhere_test.ts

# The part of `test-built` that CI runs: the launcher, its cache, and a root that has only BusyBox.
test-portable: dependencies peers
	@SAGUIN_ROOTS=BusyBox $(EXECUTABLE) $(SIDE_BY_SIDE) \
	  $(patsubst %,tests/packaging/built/%_test.ts,anywhere launcher runtime_cache)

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

release-files: bin/saguin release-peers
	@$(IF_BUILT) $(SIDE_BY_SIDE) $(RELEASE_TESTS)

# `compat` with that executable, without the tests that today's files still contain.
compat-executable:
	@$(MAKE) --no-print-directory compat ARGS=--changed $(IF_BUILT)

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

# The tests of `release` that start the executable, against the stand-in. Of the earlier releases' tests
# it runs the files that differ by kind. All of them: make test-stand-in RELEASED=tests/
RELEASED = $(KIND_TESTS)
test-stand-in: TESTED := $(STAND_IN)/saguin
test-stand-in:
	@$(MAKE) --no-print-directory ci STAGES='test-kinds test-executable release-files compat' \
	  TESTED="$(TESTED)" ARGS='$(RELEASED)' $(EXECUTABLE)

# Whether the version TAG names is one to release; what the changelog says of it, for the release's page.
release-check: dependencies
	@mkdir -p .packaging
	$(DENO) run --allow-read --allow-write=.packaging --cached-only packaging/release_check.ts \
	  "$(TAG)" .packaging/notes.md

# Builds every download once and tests these very files. The sums show that no test changed one.
# The last release's tests run whole, so neither today's nor older ones repeat them.
release: BUILD_FLAGS := --release
release: bin/saguin release-peers deb npm
	@$(MAKE) --no-print-directory ci STAGES='built-and-benches power-cuts test-unreleased compat-distinct'
	cd dist && sha256sum --check checksums.txt

compat-distinct:
	@$(MAKE) --no-print-directory compat ARGS='--distinct tests/' $(EXECUTABLE)

test-unreleased: bin/saguin release-peers
	@$(EXECUTABLE) $(SIDE_BY_SIDE) --unreleased $(WITH_EXECUTABLE)

# What the workflow of a tag runs for each kind: make tagged-release TAG=v1.2.3 KIND=compiled
tagged-release: release-check
	$(MAKE) release TARGETS='$(TARGETS)'
	cp .packaging/notes.md dist/

# A stage that fails does not stop the next ones.
STAGES := check-and-build test-executable compat-executable smoke test-portable test-kinds
ci:
	@times=; failed=; for stage in $(STAGES); do \
	  from=$$(date +%s); \
	  $(MAKE) --no-print-directory --keep-going $$stage || failed="$$failed $$stage"; \
	  times="$${times}stage $$stage took $$(($$(date +%s) - from)) s\n"; \
	done; printf "$$times"; [ -z "$$failed" ] || { echo "FAILED:$$failed" >&2; exit 1; }

# What CI leaves out, except for most of the older releases' tests. `test-stand-in` has `release-files`.
test-release:
	@$(MAKE) --no-print-directory ci \
	  STAGES='small-debian power-cuts built-and-benches test-stand-in'

# In these two stages each part mostly uses one core, so the parts run side by side. The tools
# are installed first, because apt takes one caller at a time.
check-and-build: bin/saguin
	packaging/tools.sh $(HOST) test
	$(MAKE) --jobs=3 --output-sync=recurse check peers build TARGETS=$(HOST)

built-and-benches:
	SAGUIN_PORTS=23000-32000 $(MAKE) --jobs=3 --output-sync=recurse bench-smoke test-built DOWNLOADS=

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
# absolute, so they follow a clone that was moved; whatever else was changed in the file stays.
RUN_FOR_SED := $(subst &,\&,$(CURDIR))/run
run/saguin.yaml: fixtures/quickstart.yaml FORCE
	@mkdir -p run
	@if [ ! -e $@ ] || [ $< -nt $@ ]; then sed "s#/var/lib/saguin#$(RUN_FOR_SED)#g" $< > $@; fi
	@was=$$(sed -n 's#.*file_path: \(/.*/run\)/quickstart.db.*#\1#p' $@); \
	if [ -n "$$was" ] && [ "$$was" != "$(CURDIR)/run" ]; then \
	  sed "s#$$was/#$(RUN_FOR_SED)/#g" $@ > $@.new && mv $@.new $@; \
	fi
FORCE:
