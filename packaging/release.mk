# The targets for packages and releases. The Makefile includes this file, so run them from the root.
#
#   make deb, make npm   packages in dist/
#   make test-deb        packs and installs the executable that `make build` made, as CI does
#   make headline        measures the figures of the README
#   make test-release    the tests that CI leaves to a release
#   make release         builds every download, and tests those files

.PHONY: deb npm test-built small-debian test-packages test-alone test-arm64 release-check release \
	test-release release-files built-and-benches test-stand-in test-today \
	tagged-release headline test-systemd power-cuts-beside test-deb

PACK_DEB = $(DENO) run --allow-all --cached-only packaging/deb.ts --targets
deb: TARGETS := $(LINUX)
deb: build
	packaging/tools.sh deb
	$(PACK_DEB) '$(TARGETS)'

npm: dependencies
	$(DENO) run --allow-all --cached-only packaging/npm.ts

# The executables of `deb`, where people bring them: installed as a package, alone in a small Debian, and on
# arm64 under an emulator. Takes root, for users and mounts of their own. The parts have their
# own ports, so that they can run side by side. With DOWNLOADS empty they test the files that dist/ has.
DOWNLOADS := deb npm
test-built: test-arm64 test-packages test-alone

small-debian: peers $(DOWNLOADS) .packaging/debian.tar
	packaging/tools.sh test

.packaging/debian.tar:
	packaging/tools.sh test
	packaging/debian/root.sh $@

# The one story of the package that CI plays. It packs the executable that `build` made for this machine.
test-deb: dependencies .packaging/debian.tar
	packaging/tools.sh deb test
	$(PACK_DEB) $(HOST)
	$(DENO) $(TEST) tests/packaging/built/debian_test.ts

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

# saguin-setup from the archive and the package, in a machine under qemu. The emulator needs a core
# of its own, or the broker takes the slow disk for a hung one.
test-systemd: dependencies $(filter deb,$(DOWNLOADS))
	packaging/tools.sh test systemd
	$(DENO) $(TEST) $(SYSTEMD_TESTS)

release-files: bin/saguin release-peers
	@$(IF_BUILT) $(SIDE_BY_SIDE) $(RELEASE_TESTS)

# The tests of `release` that start the executable, against the stand-in.
test-stand-in: TESTED := $(STAND_IN)/saguin
test-stand-in:
	@$(MAKE) --no-print-directory ci STAGES='test-kinds test-executable release-files' \
	  TESTED="$(TESTED)" $(EXECUTABLE)

# Builds the executable and measures it beside its peers, on a quiet machine. It writes the figures
# into the README and bench/RESULTS.md.
headline: TARGETS := $(HOST)
headline: build
	bench/support/peers.sh
	bench/peers/nats.sh
	$(EXECUTABLE) $(BENCH) bench/peers.ts --write

# Whether the version TAG names is one to release; what the changelog says of it, for the release's page.
release-check: dependencies
	@mkdir -p .packaging
	$(DENO) run --allow-read --allow-write=.packaging --cached-only packaging/release_check.ts \
	  "$(TAG)" .packaging/notes.md

# Builds every download once and tests these very files. The sums show that no test changed one.
release: BUILD_FLAGS := --release
release: bin/saguin release-peers deb npm
	@$(MAKE) --no-print-directory ci STAGES='built-and-benches test-today'
	cd dist && sha256sum --check checksums.txt

# These also open the stored files of every release.
test-today: bin/saguin release-peers
	@$(EXECUTABLE) $(SIDE_BY_SIDE) $(WITH_EXECUTABLE)

# What the workflow of a tag runs for each kind: make tagged-release TAG=v1.2.3 KIND=compiled
tagged-release: release-check
	$(MAKE) release TARGETS='$(TARGETS)'
	cp .packaging/notes.md dist/

# What CI leaves out. `test-stand-in` has `release-files`.
test-release:
	@$(MAKE) --no-print-directory ci STAGES='small-debian built-and-benches test-stand-in'

# Each part mostly uses one core or waits, so the parts run side by side, each on its own ports.
built-and-benches:
	SAGUIN_PORTS=23000-29000 $(MAKE) --jobs=3 --output-sync=recurse \
	  bench-smoke test-built power-cuts-beside DOWNLOADS=

power-cuts-beside: small-debian
	SAGUIN_PORTS=29000-32000 SAGUIN_LANES=1 $(MAKE) --no-print-directory power-cuts
