# All commands use a virtual environment in .venv, which they create with Python 3.14 or 3.15 from the path, or with
# PYTHON=program. This file must work with GNU Make 3.81 and BSD's tools, which macOS has.
VENV := .venv
BIN := $(VENV)/bin

# Container images often set this, and each tool would then parse all its sources at every start.
unexport PYTHONDONTWRITEBYTECODE

COMPILE_BEHIND = $(BIN)/python -m tools.compiled background

PYTEST = $(BIN)/pytest $(PYTEST_OPTIONS) $(if $(ONLY),-k '$(ONLY)')
CHECKS = MAKE='$(MAKE)' $(BIN)/python -m tools.checks
PARALLEL := --dist worksteal -n
INSTALL := $(BIN)/uv pip install --quiet --python $(BIN)/python

# A target with a description after "##" is a command: it is phony, and "make help" lists it.
.PHONY: $(shell awk -F: '/^[a-z0-9-]+:.* \043\043 / { print $$1 }' Makefile)

## Running

help: ## this list; comments in the Makefile explain the variables of each target
	@echo For every contributor
	@for name in run check test test-all docs bench; do \
		awk -F ':.* ## ' -v name=$$name '$$1 == name { printf "  %-20s%s\n", $$1, $$2 }' Makefile; done
	@awk -F ':.* ## ' '/^## / { print "\n" substr($$0, 4) } /^[a-z0-9-]+:.* ## / { printf "  %-20s%s\n", $$1, $$2 }' Makefile

CONFIG := actcd/config/single-node.yaml
run: $(VENV)/run.stamp ## one member on 127.0.0.1:2379; CONFIG=path takes another configuration file
	@$(COMPILE_BEHIND)
	@$(BIN)/python -m tools.single '$(CONFIG)'

# Ctrl-C stops them. The process ids are printed, so that you can kill one and watch the others, for example at
# http://127.0.0.1:22379/console.
cluster: $(VENV)/run.stamp ## three members on 127.0.0.1:2379, :22379 and :32379
	@$(COMPILE_BEHIND)
	@$(BIN)/python -m tools.cluster actcd/config/cluster.yaml

## Checking a change or a release

check: $(VENV)/dev.stamp ## lint, types, compilable and fast, in parallel
	@$(CHECKS) fast -- lint types compilable

# Hypothesis' plugin would search all sources for constants, although no property test runs.
test: $(VENV)/dev.stamp ## lint, types, fast without its long tests, and test-smoke; compiles nothing
	@FAST_OPTIONS='-m "not long" -p no:hypothesispytest' $(CHECKS) fast test-smoke -- lint types

test-all: test-e2e compilable ## the rest of what CI tests: test-e2e, compiled, and the long tests of fast
	$(PYTEST) $(PARALLEL) 2 --suite=fast -m long

lint: $(VENV)/dev.stamp ## formatting, lint rules and generated files
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/python -m tools.genproto --check
	$(BIN)/python -m tools.genclient --check

compilable: $(VENV)/dev.stamp ## whether mypyc supports the hot path; takes no time if it is compiled
	$(BIN)/python -m tools.compiled check

types: $(VENV)/dev.stamp ## mypy, for Linux and macOS
	$(BIN)/mypy
	$(BIN)/mypy --platform darwin --no-warn-unreachable --follow-imports skip --cache-dir .mypy_cache/darwin \
		actcd/files/errors.py actcd/files/status.py actcd/wal/errors.py $$(grep -Rl 'if .*sys\.platform' actcd --include='*.py')

# Twice the workers reveal races, and timeouts that are too short: make test-busy RUNS=10 ONLY=archive.
RUNS ?= 3
test-busy: compiled ## the tests with processes, RUNS times, on overloaded processors
	for run in $$(seq $(RUNS)); do $(PYTEST) $(PARALLEL) 10 --suite=e2e --suite=extended tests/e2e || exit; done

# CONTRIBUTING.md explains both: make release-check PARTS='e2e sim' SCALE=0.5.
SCALE ?= 1
release-check: $(VENV)/dev.stamp ## every suite, simulation and fuzzer that has not passed on this source yet
	@$(BIN)/python -m tools.release_check --scale $(SCALE) $(if $(PROCESSORS),--processors $(PROCESSORS)) $(PARTS)

release-table: $(VENV)/dev.stamp ## the results of release-check so far
	@$(BIN)/python -m tools.release_check --scale $(SCALE) --table $(PARTS)

## Suites (ONLY=name selects tests)

fast: $(VENV)/dev.stamp ## the tests that start no server
	$(PYTEST) $(PARALLEL) 2 --suite=fast $(FAST_OPTIONS)

# More workers than processors, because tests with processes often wait.
test-smoke: $(VENV)/dev.stamp ## one test with processes for each feature (tests/smoke.txt), as plain Python
	ACTCD_PURE=1 $(PYTEST) $(PARALLEL) 4 @tests/smoke.txt

test-e2e: compiled ## the tests with processes: one of each kind
	$(PYTEST) $(PARALLEL) 5 --suite=e2e

test-extended: compiled ## slow tests, and the other variants of those of test-e2e
	$(PYTEST) $(PARALLEL) 4 --suite=extended

# ACTCD_TEST_DISPATCHER=threads does the same for any other target.
test-threads: compiled ## test-e2e with a thread for each actor (dispatcher: threads)
	ACTCD_TEST_DISPATCHER=threads $(PYTEST) $(PARALLEL) 4 --suite=e2e

# ACTCD_TEST_ENGINE=grpcio selects that engine for any other target.
test-grpcio: compiled ## test-e2e with the settings of config/threads-grpcio.yaml
	ACTCD_TEST_DISPATCHER=threads ACTCD_TEST_ENGINE=grpcio $(PYTEST) $(PARALLEL) 4 --suite=e2e

test-reference: compiled reference build/h2spec/h2spec ## comparisons and mixed clusters with etcd 3.4 to 3.7, and h2spec
	$(PYTEST) $(PARALLEL) 4 --suite=reference

test-upgrade: compiled ## data, archives and programs of the previous release; rolling upgrades and rollbacks
	$(PYTEST) $(PARALLEL) 2 -o faulthandler_timeout=0 --suite=upgrade

test-client: compiled reference ## the Python client with etcd, behind nginx and HAProxy, under gevent and uWSGI, and as a package
	$(INSTALL) --target build/green eventlet gevent gunicorn nest-asyncio2 truststore uwsgi
	$(INSTALL) --target build/pyuwsgi pyuwsgi
	$(PYTEST) $(PARALLEL) 3 --suite=client

# SCREENSHOTS=docs also renews the pictures in the documents.
test-console: compiled ## the console in an installed Chromium or Chrome
	$(INSTALL) --constraint constraints.txt --group console
	SCREENSHOTS=$(SCREENSHOTS) $(PYTEST) --suite=console

test-archive: compiled reference build/seaweedfs/bin/weed build/rclone/bin/rclone build/azurite/node_modules/.bin/azurite-blob ## archives in S3 and Azure servers, large archives, and planted faults
	$(PYTEST) $(PARALLEL) 2 --suite=archive

# Kubernetes' API server is that of conda-forge, or the newest after "make reference/kubernetes/kube-apiserver".
test-programs: compiled reference build/deploy/bin/helm build/programs/bin/patroni build/torch/bin/torchrun ## Kubernetes, Patroni, CoreDNS, Traefik, Vault and torchrun on actcd
	build/torch/bin/python -m pip install --quiet ./packaging/client
	$(PYTEST) $(PARALLEL) 2 --suite=programs

test-torchrun: ## only torchrun
	$(MAKE) --no-print-directory test-programs ONLY=torchrun

# Prints the outcomes with actcd and etcd; ONLY=actcd leaves out etcd.
test-neighbours: compiled reference ## light clients beside a heavy one that crosses each limit
	$(PYTEST) -q -s -p no:randomly -o faulthandler_timeout=0 --suite=neighbours

# No container engine is used. The tests have a network and processes of their own, so they need user namespaces.
# NO_IMAGE=1 leaves out test-image.
test-deploy: compiled build/deploy/bin/helm build/seaweedfs/bin/weed ## the Helm chart, the Compose file, the systemd unit, the dashboard and the alerts
	PATH="$(abspath build/deploy/bin):$$PATH:/usr/sbin" unshare --map-root-user --net --pid --fork --kill-child --mount-proc \
		$(PYTEST) -p no:randomly -o faulthandler_timeout=0 --suite=deploy
	$(if $(ONLY)$(NO_IMAGE),,$(MAKE) --no-print-directory test-image)

# Executes the Containerfile in a Debian root, which stays in build/image. That needs debootstrap, and root for the
# owners of files. DOCKER_IMAGE=NAME runs an existing image with Docker instead.
AS_ROOT = $(if $(filter 0,$(shell id -u)),,sudo) env PYTHONDONTWRITEBYTECODE=1 ACTCD_REFERENCE="$(ACTCD_REFERENCE)" \
	PATH="$(abspath build/deploy/bin):$$PATH:/usr/sbin"
test-image: $(VENV)/dev.stamp $(if $(DOCKER_IMAGE),,build/deploy/bin/helm) $(if $(ACTCD_REFERENCE),,reference/3.5/etcd) ## other projects' Compose files with the image; part of test-deploy
	$(if $(DOCKER_IMAGE),,$(AS_ROOT) unshare --mount $(BIN)/python -m tests.image.build)
	$(AS_ROOT) $(if $(DOCKER_IMAGE),ACTCD_TEST_IMAGE=$(DOCKER_IMAGE),unshare --net --pid --fork --kill-child --mount-proc) \
		$(PYTEST) -p no:randomly -o cache_dir=build/image/pytest -o faulthandler_timeout=0 --suite=image

# PYTHONS lists versions or interpreters. Python 3.14 gets the oldest dependencies, and 3.15 the newest.
test-pythons: $(VENV)/dev.stamp ## fast and test-e2e with each installed Python
	$(BIN)/python -m tools.pythons $(PYTHONS) -- $(PYTEST_OPTIONS) $(if $(ONLY),-k '$(ONLY)')

# These tests of other projects run unchanged. INTEROP_SERVER sets another server to test, such as an etcd. Failed tests
# are repeated, because many have time limits of 100 ms.
INTEROP_SERVER ?= $(abspath $(BIN)/actcd)
STORAGE := k8s.io/apiserver/pkg/storage
interop: compiled ## Kubernetes' tests of its storage and API server, and the recipes of etcd's client
	@mkdir -p build
	INTEROP_SERVER=$(INTEROP_SERVER) go -C tests/interop tool gotestsum --format pkgname --hide-summary skipped --rerun-fails \
		--jsonfile $(abspath build/interop.json) \
		--packages './... $(STORAGE)/etcd3 $(STORAGE)/cacher $(STORAGE)/storagebackend/factory' -- -count=1 -vet=off
	$(BIN)/python -m tests.support.go_skips build/interop.json

examples: $(VENV)/dev.stamp ## the example suites in Go and JavaScript
	cd examples/go && $(abspath $(BIN))/actcd dev -- go test -count=1 -v ./...
	cd examples/node && npm install --no-package-lock --no-audit --no-fund && PATH="$(abspath $(BIN)):$$PATH" npm test

## Simulations and faults (fresh seeds, or those from FROM on; SEED=7 repeats one)

ifndef FROM
FROM := $(shell date +%s)
endif
# For tests that pytest runs once for each seed. The argument is the default number of seeds.
seeded = ACTCD_SEEDS=$(SEED) ACTCD_FUZZ_BASE=$(FROM) ACTCD_FUZZ_ROUNDS=$(or $(SEEDS),$(1))
# The simulations end after SEEDS seeds or MINUTES minutes, and use JOBS processes.
simulate = $(BIN)/python -m tests.sim.seeds $(1) $(if $(SEED),--seed $(SEED),--from $(FROM)) \
	$(if $(SEEDS),--seeds $(SEEDS)) $(if $(MINUTES),--minutes $(MINUTES)) $(if $(JOBS),--jobs $(JOBS))

sim: $(VENV)/dev.stamp ## clusters of real actors under faults, in virtual time
	$(call simulate,cluster)

sim-service: $(VENV)/dev.stamp ## what clients see while a minority is unhealthy
	$(call simulate,service)

sim-overload: $(VENV)/dev.stamp ## mixes of writing clients, with and without the protection against overload
	$(call simulate,overload)

sim-catch-up: $(VENV)/dev.stamp ## members that join or return while a client writes
	$(call simulate,catch-up)

sim-seats: $(VENV)/dev.stamp ## clusters that follow the list "members", with lost, damaged and old disks
	$(call simulate,seats)

sim-archive: $(VENV)/dev.stamp ## archives of wiped, restored and copied stores, in a faulty bucket
	$(call simulate,archive)

sim-proxy: $(VENV)/dev.stamp ## the gRPC proxy's watches, with slow clients, failing members and expiring tokens
	$(call simulate,proxy)

# Takes up to 90 minutes. SCENARIOS='restart cert' selects some; python -m tests.disks --help lists them.
test-disks: compiled ## file system calls fail or kill their process, and files are damaged, one at a time
	$(BIN)/python -m tests.disks $(SCENARIOS) $(if $(ONLY),--only '$(ONLY)')

# Disks fill up only if it may mount a tmpfs. PROGRAMS=actcd,actcd,etcd-3.7 mixes the cluster, after "make reference".
# THROUGH=grpc-proxy or THROUGH=gateway puts a proxy before it.
nemesis: compiled ## clusters of processes under kills, pauses, partitions and full disks, for MINUTES
	$(BIN)/python -m tests.nemesis --minutes $(or $(MINUTES),10) $(if $(SEED),--seed $(SEED),--from $(FROM)) $(if $(PROGRAMS),--programs $(PROGRAMS)) \
		$(if $(THROUGH),--through $(THROUGH))

# NAMES=1 gives them one name for all members, whose name server is silent at times. That needs Linux.
nemesis-locks: compiled ## three `actcd lock` commands compete under the same faults, for MINUTES
	$(BIN)/python -m tests.nemesis.locks --minutes $(or $(MINUTES),5) --seed $(or $(SEED),$(FROM)) $(if $(NAMES),--names)

nemesis-queues: compiled ## consumers of queues fail, and are killed, paused and replaced, under the same faults, for MINUTES
	$(BIN)/python -m tests.nemesis.queues --minutes $(or $(MINUTES),5) --seed $(or $(SEED),$(FROM))

# MEMBERS_PYTHON is the interpreter of another installation of actcd, which then runs the members.
age: compiled ## three members under the highest churn, for MINUTES: nothing may go on growing
	$(BIN)/python -m tests.age --minutes $(or $(MINUTES),10) --seed $(or $(SEED),$(FROM)) $(if $(MEMBERS_PYTHON),--python $(MEMBERS_PYTHON))

nemesis-extensions: compiled ## a schema, a webhook and a mirror under those faults, for MINUTES
	ACTCD_NEMESIS_MINUTES=$(or $(MINUTES),10) ACTCD_NEMESIS_SEED=$(or $(SEED),$(FROM)) \
		$(PYTEST) -q -s -o faulthandler_timeout=0 tests/e2e/extensions/test_under_faults.py -k no_change_is_missed

agreement: compiled reference ## one cluster of actcd and etcd under random requests: all must hold the same data
	$(BIN)/python -m tests.nemesis.agreement --seed $(or $(SEED),$(FROM)) --rounds $(or $(ROUNDS),30)

test-lives: compiled ## SEEDS clusters with every feature on, each through five disasters, restores or resizings
	$(call seeded,20) $(PYTEST) $(PARALLEL) 3 -o faulthandler_timeout=0 --suite=lives

## Fuzzers

fuzz: fuzz-chains fuzz-decoders fuzz-odd fuzz-requests fuzz-wire ## all five

fuzz-chains: $(VENV)/dev.stamp ## SEEDS certificate chains: actcd's verdict against Go's, in handshakes
	go build -o build/chains/peer tests/fuzz/chains/peer.go
	$(BIN)/python -m tests.fuzz.chains build/chains/peer $(if $(SEED),$(SEED) 1,$(FROM) $(or $(SEEDS),3000))

fuzz-decoders: $(VENV)/dev.stamp ## the handwritten decoders against protobuf's, with atheris, for FUZZ_S seconds
	$(INSTALL) --group fuzz
	ACTCD_PURE=1 $(BIN)/python -m tests.fuzz -max_total_time=$(or $(FUZZ_S),60) -seed=$(or $(SEED),$(FROM))

# Uses both engines, both dispatchers and the proxy. Any stack trace fails it.
fuzz-odd: compiled ## odd values for every method and page, for MINUTES
	$(BIN)/python -m tests.fuzz.odd $(or $(MINUTES),30) $(or $(SEED),$(FROM))

fuzz-requests: compiled ## the same random requests and watches to actcd and etcd, for SEEDS seeds
	$(call seeded,50) $(PYTEST) -x -q $(PARALLEL) 2 -m seeded tests/e2e

fuzz-wire: $(VENV)/dev.stamp ## EXAMPLES random inputs for HTTP/2, HTTP/1.1 and the protocol between members
	ACTCD_EXAMPLES=$(or $(EXAMPLES),20000) $(PYTEST) -x -q $(PARALLEL) 2 --timeout 0 -o faulthandler_timeout=0 \
		--hypothesis-seed $(or $(SEED),$(FROM)) tests/properties/test_net_wire.py tests/properties/test_rafthttp_frames.py

## Measuring

# Runs add up until the source changes: make coverage TARGETS=test-disks SCENARIOS=cert.
TARGETS ?= fast test-e2e
coverage: $(VENV)/dev.stamp ## the handlers, functions and statements that no test, server or command of CI executes
	MAKE='$(MAKE)' $(BIN)/python -m tools.coverage $(TARGETS)

# make mutants FILES='wal/holes.py wal/replay.py' TESTS=tests/unit/wal. FUNCTIONS='was_synced read' selects some.
# Long tests run only if TESTS has no folder. Survivors do not fail it, because some are harmless.
# Functions with @contextmanager get no mutants.
relative = $(patsubst $(CURDIR)/%,%,$(abspath $(1)))
mutants: $(VENV)/dev.stamp $(TESTS) ## put small mistakes into FILES, one at a time, and print those that TESTS miss
	$(INSTALL) --constraint constraints.txt --group mutants
	rm -rf build/mutants && mkdir -p build/mutants && cp -RL actcd tests tools pyproject.toml build/mutants
	cd build/mutants && FILES='$(call relative,$(FILES))' TESTS='$(call relative,$(TESTS))' FUNCTIONS='$(FUNCTIONS)' \
		$(abspath $(BIN))/python -m tools.mutants

# make bench ROWS='put|txn' measures some rows, ROWS=. all rows (an hour). PROGRAMS=actcd,threads,etcd adds a column
# for `dispatcher: threads`.
ROWS ?=
bench: compiled ## the speed beside etcd, in about two minutes
	$(BIN)/python -m tools.bench --rows '$(ROWS)' $(if $(PROGRAMS),--programs $(PROGRAMS))

# make bench-breadth ROWS='queues|client' SIZES='20000 200000'; see python -m tools.bench.breadth --help.
bench-breadth: compiled $(if $(ACTCD_REFERENCE),,reference/3.7/etcd) ## the processor time of every feature at two sizes, beside etcd
	$(BIN)/python -m tools.bench.breadth --rows '$(ROWS)' $(if $(SIZES),--sizes $(SIZES)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(KEYS),--keys $(KEYS)) $(if $(VALUE_BYTES),--value-bytes $(VALUE_BYTES))

# Takes half an hour. Needs a quiet machine, root, h2load and Go.
bench-page: $(VENV)/dev.stamp ## measure and rewrite the benchmark's pages, its chart and README's figures
	$(BIN)/python -m tools.compiled build
	$(BIN)/python -m tools.bench.page_run --rows '$(ROWS)'

# Takes half an hour, and needs root (python -m tests.measured_faults lists what else, and all scenarios). RUNS=1 is faster.
bench-faults: compiled $(if $(ACTCD_REFERENCE),,reference/3.7/etcd) ## measure and rewrite that page's table of faults
	$(BIN)/python -m tests.measured_faults.table $(RUNS) --rows '$(ROWS)'

# make profile LOAD=txn, make profile COUNTS=1; see python -m tools.bench.profile --help.
LOAD ?= put
profile: $(VENV)/dev.stamp ## a flame graph of the server under load; COUNTS=1: the instructions, wake-ups, system calls and messages of a lone request
	$(BIN)/python -m tools.bench.profile $(LOAD) $(if $(COUNTS),--counts)

## Building

compiled: $(VENV)/dev.stamp ## compile the hot path; a failure is ignored unless MUST_COMPILE=1
	$(if $(MUST_COMPILE),,-)$(BIN)/python -m tools.compiled build

pure: ## remove the compiled modules; ACTCD_PURE=1 only ignores them
	rm -f actcd/daemon/hot_path-*.so

# make docs MKDOCS=serve shows it with its search.
MKDOCS ?= build
docs: $(VENV)/dev.stamp ## the manual in build/site; a broken link fails it
	$(INSTALL) --constraint constraints.txt --group docs
	PATH="$(abspath $(BIN)):$$PATH" NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs $(MKDOCS)

generate: $(VENV)/dev.stamp ## the blocking client, the sample file, and the generated parts of the manual
	$(BIN)/python -m tools.genclient
	$(BIN)/python -m tools.generate

proto: $(VENV)/dev.stamp ## the modules that are generated from .proto files
	$(BIN)/python -m tools.genproto

# UPGRADE=1 also updates all versions.
UPGRADE ?=
lock: $(VENV)/dev.stamp ## update constraints.txt for new dependencies
	$(BIN)/uv pip compile --quiet --universal --python-version 3.14 --extra dev --group console --group docs --group mutants --group wheels --no-annotate --no-header \
		$(if $(UPGRADE),--upgrade) --output-file constraints.txt pyproject.toml
	{ echo '# Generated from pyproject.toml by `make lock`; do not edit.'; cat constraints.txt; } > constraints.new
	mv constraints.new constraints.txt

# Takes two minutes for each release, once. Other checkouts can use the programs with ACTCD_REFERENCE=/path/to/reference.
ETCDS := $(if $(ACTCD_REFERENCE),,$(patsubst tools/%/go.mod,%/etcd,$(wildcard tools/reference/*/go.mod)))
reference: $(ETCDS) ## etcd, etcdctl and etcdutl 3.5 to 3.7, from their Go modules

clean: ## remove the virtual environment, and the data of "make run" and "make cluster"
	rm -rf $(VENV) default.etcd node1.etcd node2.etcd node3.etcd

# Files that the commands need.

# The environment is also installed again if its Python, or its link to the package, was removed.
$(VENV)/run.stamp: EXTRA := compile
$(VENV)/dev.stamp: EXTRA := dev
$(VENV)/run.stamp $(VENV)/dev.stamp: pyproject.toml constraints.txt $(if $(and $(realpath $(BIN)/python),$(realpath .editable/actcd)),,incomplete)
	@sh tools/environment.sh $(VENV) $(EXTRA) '$(PYTHON)'
	@touch $@

incomplete:

reference/%/etcd: tools/reference/%/go.mod tools/reference/%/go.sum
	@command -v go > /dev/null || { echo "make reference needs Go 1.27 or later"; exit 1; }
	go -C $(<D) build -ldflags='-s -w' -o $(abspath $(@D))/ tool
	mv $(@D)/server $@

# Takes ten minutes on two processors.
reference/kubernetes/kube-apiserver: tests/interop/kubernetes/go.mod
	go -C $(<D) build -ldflags='-s -w' -o $(abspath $(@D))/ tool

build/h2spec/h2spec: tools/h2spec/go.mod tools/h2spec/go.sum
	go -C $(<D) build -ldflags='-s -w' -o $(abspath $(@D))/ tool

build/programs/bin/patroni:
	micromamba create --yes --quiet --prefix build/programs --channel conda-forge coredns pip postgresql traefik vault
	build/programs/bin/python -m pip install --quiet 'patroni[etcd3]' 'psycopg[binary]'

build/torch/bin/torchrun:
	micromamba create --yes --quiet --prefix build/torch --channel conda-forge python=3.14 pip pytorch-cpu

build/azurite/node_modules/.bin/azurite-blob:
	npm install --prefix build/azurite --no-audit --no-fund azurite@3.38.0

build/seaweedfs/bin/weed:
	micromamba create --yes --quiet --prefix build/seaweedfs --channel conda-forge seaweedfs

build/rclone/bin/rclone:
	micromamba create --yes --quiet --prefix build/rclone --channel conda-forge rclone

build/deploy/bin/helm:
	micromamba create --yes --quiet --prefix build/deploy --channel conda-forge \
		bubblewrap docker-compose kubernetes-client kubernetes-helm kubernetes-server
