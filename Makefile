# All commands use a virtual environment in .venv, which they create. "make run" and "make test" need only Python 3.11
# or later.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin

# Container images often set this, and each tool would then parse all its sources at every start.
unexport PYTHONDONTWRITEBYTECODE

COMPILE_BEHIND = $(BIN)/python -m tools.compiled background

# Earlier versions put compiled modules next to their sources, where Python prefers them even if they are outdated.
REMOVE_OLD = find $(addprefix actcd/,actors/ core/ net/ services/ storage/ wal/) -name '*.so' -delete

.PHONY: run cluster pure compiled test test-busy test-archive test-client test-console test-deploy test-extended test-lives test-neighbours test-programs test-pythons test-threads test-torchrun check docs lint types fast proto lock reference interop examples bench bench-faults bench-page profile fuzz fuzz-decoders fuzz-odd fuzz-wire sim sim-seats sim-service nemesis nemesis-extensions clean

# ACTCD_PURE skips compiling during the installation; "make run" and "make test" compile later (tools/compiled.py).
$(VENV)/run.stamp: pyproject.toml constraints.txt
	@echo "installing actcd into $(VENV), once"
	@$(PYTHON) -m venv $(VENV)
	@ACTCD_PURE=1 $(BIN)/python tools/install.py --editable '.[compile]'
	@$(REMOVE_OLD)
	@touch $@

$(VENV)/dev.stamp: pyproject.toml constraints.txt
	@echo "installing actcd into $(VENV), once"
	@$(PYTHON) -m venv $(VENV)
	@ACTCD_PURE=1 $(BIN)/python tools/install.py --editable '.[dev]'
	@$(REMOVE_OLD)
	@touch $@

run: $(VENV)/run.stamp
	@$(COMPILE_BEHIND)
	@$(BIN)/python -m tools.single actcd/config/single-node.yaml

# Three members on 127.0.0.1:2379, :22379 and :32379; Ctrl-C stops them. The process ids are printed, so that you can kill
# one and watch the others, for example at http://127.0.0.1:22379/console.
cluster: $(VENV)/run.stamp
	@$(COMPILE_BEHIND)
	@$(BIN)/python -m tools.cluster actcd/config/cluster.yaml

# Removes the compiled modules, so that the next start runs the sources. ACTCD_PURE=1 ignores compiled modules.
pure:
	rm -f actcd/daemon/hot_path-*.so

# Tests without processes run the sources, while the hot path is compiled for the tests with processes. Those have five
# workers, because they mostly wait.
test: $(VENV)/dev.stamp
	$(MAKE) --no-print-directory --jobs 3 --output-sync lint types compiled fast
	$(BIN)/pytest -n 5 --dist worksteal -m 'e2e and not extended'

# Runs the slow tests that "make test" leaves out, which has a sample of each kind.
test-extended: compiled
	$(BIN)/pytest -n 4 --dist worksteal -m extended -k '$(ONLY)'

# Runs the tests with processes, the simulation and the nemesis with a thread for each actor (dispatcher: threads).
# ACTCD_TEST_DISPATCHER=threads does the same for any other target.
test-threads: export ACTCD_TEST_DISPATCHER = threads
test-threads: compiled
	$(BIN)/pytest -n 4 --dist worksteal -m e2e -k '$(ONLY)'
	$(BIN)/python -m tests.sim --seeds 20
	$(BIN)/python -m tests.nemesis --minutes 2

compiled: $(VENV)/dev.stamp
	-$(BIN)/python -m tools.compiled build

# Runs the checks in parallel, and prints the output of each when it ends.
check: $(VENV)/dev.stamp
	$(MAKE) --no-print-directory --jobs 2 --output-sync lint types fast

fast: $(VENV)/dev.stamp
	$(BIN)/pytest -n 2 --dist worksteal -m 'not e2e and not extended'

# Repeats the tests with processes with twice the workers, which reveals races and timeouts that are too short:
# make test-busy RUNS=10, make test-busy ONLY=archive.
RUNS ?= 3
test-busy: compiled
	for run in $$(seq $(RUNS)); do $(BIN)/pytest -n 10 --dist worksteal -m e2e -k '$(ONLY)' || exit; done

# Tests the console in an installed Chromium or Chrome. SCREENSHOTS=docs also renews the pictures in the documents.
test-console: $(VENV)/dev.stamp
	$(BIN)/uv pip install --quiet --python $(BIN)/python --constraint constraints.txt --group console
	SCREENSHOTS=$(SCREENSHOTS) $(BIN)/pytest -m console tests/console

# Runs the tests with each installed Python from 3.11 to 3.14, with the oldest and the newest dependencies. Takes minutes
# for each.
test-pythons: $(VENV)/dev.stamp
	$(BIN)/python -m tools.pythons $(PYTHONS)

lint: $(VENV)/dev.stamp
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/python tools/genproto.py --check
	$(BIN)/python tools/genclient.py --check
	$(BIN)/python -m tools.compiled check

types: $(VENV)/dev.stamp
	$(BIN)/mypy
	$(BIN)/mypy --platform darwin --no-warn-unreachable --follow-imports skip --cache-dir .mypy_cache/darwin \
		actcd/override.py actcd/files/errors.py actcd/wal/errors.py $$(grep -Rl 'if .*sys\.platform' actcd --include='*.py')

# Builds the manual in build/site, and fails on a broken link. make docs MKDOCS=serve shows it with its search.
MKDOCS ?= build
docs: $(VENV)/dev.stamp
	$(BIN)/uv pip install --quiet --python $(BIN)/python --constraint constraints.txt --group docs
	PATH="$(abspath $(BIN)):$$PATH" NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs $(MKDOCS)

proto: $(VENV)/dev.stamp
	$(BIN)/python tools/genproto.py

# Updates constraints.txt for new dependencies in pyproject.toml. UPGRADE=1 also updates all versions.
UPGRADE ?=
lock: $(VENV)/dev.stamp
	$(BIN)/uv pip compile --quiet --universal --python-version 3.11 --extra dev --group console --group docs --no-annotate --no-header \
		$(if $(UPGRADE),--upgrade) --output-file constraints.txt pyproject.toml

# Builds the last etcd, etcdctl and etcdutl of each release from their Go modules, for comparisons. Takes two minutes for
# each, once. Other checkouts can use them with ACTCD_REFERENCE=/path/to/reference.
reference: $(patsubst tools/%/go.mod,%/etcd,$(wildcard tools/reference/*/go.mod))

reference/%/etcd: tools/reference/%/go.mod tools/reference/%/go.sum
	@command -v go > /dev/null || { echo "make reference needs Go 1.26 or later"; exit 1; }
	go -C $(<D) build -ldflags='-s -w' -o $(abspath $(@D))/ tool
	mv $(@D)/server $@

# Tests programs that store their state in etcd. Kubernetes' API server is built from its Go modules, which takes two
# processors ten minutes, once. micromamba, which must be installed, installs CoreDNS, Patroni with PostgreSQL, Traefik and
# Vault from conda-forge, and PyTorch.
test-programs: $(VENV)/dev.stamp reference/kubernetes/kube-apiserver build/programs/bin/patroni test-torchrun
	$(BIN)/pytest -n 3 tests/e2e/installation/test_programs.py

reference/kubernetes/kube-apiserver: tests/interop/kubernetes/go.mod
	go -C $(<D) build -ldflags='-s -w' -o $(abspath $(@D))/ tool

build/programs/bin/patroni:
	micromamba create --yes --quiet --prefix build/programs --channel conda-forge coredns pip postgresql traefik vault
	build/programs/bin/python -m pip install --quiet 'patroni[etcd3]' 'psycopg[binary]'

test-torchrun: $(VENV)/dev.stamp build/torch/bin/torchrun
	build/torch/bin/python -m pip install --quiet ./packaging/client
	ACTCD_TEST_TORCH=1 $(BIN)/pytest tests/e2e/python_client/test_torchrun.py

build/torch/bin/torchrun:
	micromamba create --yes --quiet --prefix build/torch --channel conda-forge python=3.11 pip pytorch-cpu

# Tests the Python client as it is deployed: with clusters behind nginx and HAProxy (Debian's packages), under gevent and
# eventlet, and installed as actcd-client. After "make reference" it uses the newest etcd.
test-client: $(VENV)/dev.stamp
	$(BIN)/uv pip install --quiet --python $(BIN)/python --target build/green eventlet gevent nest_asyncio
	ACTCD_TEST_CLIENT=1 $(BIN)/pytest -n 2 -m 'not reference' -k '$(ONLY)' tests/e2e/python_client

# Tests archives in a bucket, while it and the members are killed. micromamba, which must be installed, installs the S3
# server SeaweedFS from conda-forge; npm installs Azurite, the emulator of Azure Storage. Also runs the long drills
# and the simulation of archives.
test-archive: $(VENV)/dev.stamp build/seaweedfs/bin/weed build/azurite/node_modules/.bin/azurite-blob
	$(BIN)/pytest -n 2 tests/e2e/archive/test_s3.py tests/e2e/archive/test_azure.py tests/e2e/archive/drills.py tests/archive_sim/planted_faults.py
	$(BIN)/python -m tests.archive_sim 0 200

build/azurite/node_modules/.bin/azurite-blob:
	npm install --prefix build/azurite --no-audit --no-fund azurite@3.35.0

build/seaweedfs/bin/weed:
	micromamba create --yes --quiet --prefix build/seaweedfs --channel conda-forge seaweedfs

# Runs light clients beside a heavy one, and prints their outcomes with actcd and etcd: make test-neighbours ONLY=actcd.
test-neighbours: compiled reference
	$(BIN)/pytest -q -s -p no:randomly -o faulthandler_timeout=0 -k '$(ONLY)' tests/e2e/neighbours

# Runs twenty clusters with everything on, each through five bad days that follow from a seed: make test-lives ONLY=seed07.
test-lives: $(VENV)/dev.stamp
	$(BIN)/pytest -n 3 --dist worksteal -o faulthandler_timeout=0 -k '$(ONLY)' tests/e2e/life/lives.py

# Installs the chart into Kubernetes' API server and controllers, and runs the members of the Compose file and the systemd
# unit, and the dashboard's queries and the alerts in Prometheus (alone: ONLY=monitoring). No container engine is used.
# Needs Linux with user namespaces, ip, prometheus and promtool (Debian's), systemd-analyze and micromamba, which
# installs the other programs from conda-forge. The tests have a network and processes of their own.
test-deploy: $(VENV)/dev.stamp build/deploy/bin/helm
	PATH="$(abspath build/deploy/bin):$$PATH:/usr/sbin" unshare --map-root-user --net --pid --fork --kill-child --mount-proc \
		$(BIN)/pytest -p no:randomly -o faulthandler_timeout=0 -k '$(ONLY)' tests/deploy/*_drills.py

build/deploy/bin/helm:
	micromamba create --yes --quiet --prefix build/deploy --channel conda-forge \
		bubblewrap docker-compose kubernetes-client kubernetes-helm kubernetes-server

# Runs unchanged tests of other projects: Kubernetes' tests of its storage, its API server for custom resources, and the
# recipes for locks, elections and queues of etcd's client. Then runs our tests that need the etcds of "make reference".
# INTEROP_SERVER sets another server to test, such as an etcd. Failed tests are repeated, because many have time limits of
# 100 ms.
INTEROP_SERVER ?= $(abspath $(BIN)/actcd)
STORAGE := k8s.io/apiserver/pkg/storage
interop: $(VENV)/dev.stamp reference
	-$(BIN)/python -m tools.compiled build
	INTEROP_SERVER=$(INTEROP_SERVER) go -C tests/interop tool gotestsum --format pkgname --hide-summary skipped --rerun-fails \
		--packages './... $(STORAGE)/etcd3 $(STORAGE)/cacher $(STORAGE)/storagebackend/factory' -- -count=1
	$(BIN)/pytest -n 4 --dist worksteal -m reference tests/e2e

# Runs the example suites for other languages (docs/testing.md), each with its own cluster. Needs Go and Node.js.
examples: $(VENV)/dev.stamp
	cd examples/go && $(abspath $(BIN))/actcd dev -- go test -count=1 -v ./...
	cd examples/node && npm install --no-package-lock --no-audit --no-fund && PATH="$(abspath $(BIN)):$$PATH" npm test

# Takes about two minutes. make bench ROWS='put|txn' measures some rows, ROWS=. all rows (half an hour).
# PROGRAMS=actcd,threads,etcd adds a column for `dispatcher: threads`.
ROWS ?=
bench: $(VENV)/dev.stamp
	-$(BIN)/python -m tools.compiled build
	$(BIN)/python -m tools.bench --rows '$(ROWS)' $(if $(PROGRAMS),--programs $(PROGRAMS))

# Measures the tables of docs/benchmark.md in a quarter of an hour, and rewrites that page, its chart and README's figures.
# Needs a quiet machine, root, h2load and Go.
bench-page: $(VENV)/dev.stamp
	$(BIN)/python -m tools.compiled build
	$(BIN)/python -m tools.bench.page_run --rows '$(ROWS)'

# Measures what clients see during faults beside etcd, and rewrites that table of docs/benchmark.md. Takes half an hour,
# and needs root (python -m tests.illness lists what else, and all scenarios). RUNS=1 is faster.
bench-faults: compiled $(if $(ACTCD_REFERENCE),,reference/3.7/etcd)
	$(BIN)/python -m tests.illness.table $(RUNS) --rows '$(ROWS)'

# Writes a flame graph of the server under load: make profile LOAD=txn; see python -m tools.bench.profile --help.
LOAD ?= put
profile: $(VENV)/dev.stamp
	$(BIN)/python -m tools.bench.profile $(LOAD)

# Sends new random requests and watches to both actcd and etcd: make fuzz ROUNDS=500. A failure prints its seed.
ROUNDS ?= 50
fuzz: $(VENV)/dev.stamp fuzz-decoders fuzz-odd
	ACTCD_FUZZ_ROUNDS=$(ROUNDS) ACTCD_FUZZ_BASE=$$(date +%s) $(BIN)/pytest -x -q -n 2 -m e2e tests/e2e/api/test_differential_kv.py tests/e2e/api/test_differential_watch.py tests/e2e/robustness/test_bad_input.py tests/e2e/security/test_bad_tokens.py tests/e2e/api/test_store_against_etcd.py

# Compares the decoders that are written by hand with protobuf's, on inputs from atheris: make fuzz-decoders FUZZ_S=600.
FUZZ_S ?= 60
fuzz-decoders: $(VENV)/dev.stamp
	$(BIN)/uv pip install --quiet --python $(BIN)/python --group fuzz
	ACTCD_PURE=1 $(BIN)/python -m tests.fuzz -max_total_time=$(FUZZ_S)

# Sends odd values to every method and page, with both engines, both dispatchers and the proxy; any stack trace fails it:
# make fuzz-odd ODD_MINUTES=1 SEED=7.
ODD_MINUTES ?= 30
fuzz-odd: compiled
	$(BIN)/python -m tests.fuzz.odd $(ODD_MINUTES) $(SEED)

# Sends random bytes and frames to the engine, to HTTP and to the connections between members, for some minutes.
EXAMPLES ?= 20000
fuzz-wire: $(VENV)/dev.stamp
	ACTCD_EXAMPLES=$(EXAMPLES) $(BIN)/pytest -x -q -n 2 --timeout 0 -o faulthandler_timeout=0 tests/properties/test_net_wire.py tests/properties/test_rafthttp_frames.py

# Simulates clusters of real actors with faults, each from a seed: make sim SEEDS=1000, make sim FROM=5000, make sim SEED=7.
SEEDS ?= 200
FROM ?= 1
sim: $(VENV)/dev.stamp
	$(BIN)/python -m tests.sim $(if $(SEED),--seed $(SEED) --trace,--seeds $(SEEDS) --from $(FROM))

# Simulates what clients see while a minority is ill: make sim-service SEEDS=1000, make sim-service SEED=7.
sim-service: $(VENV)/dev.stamp
	$(BIN)/python -m tests.sim.service $(if $(SEED),$(SEED),$(FROM) $$(($(FROM) + $(SEEDS) - 1)))

# Simulates clusters that follow the list "members", with lost, damaged and old disks: make sim-seats FROM=100 SEEDS=50.
sim-seats: $(VENV)/dev.stamp
	$(BIN)/python -m tests.sim.seats $(if $(SEED),$(SEED),$(FROM) $$(($(FROM) + $(SEEDS) - 1)))

# Runs clusters of processes under kills (also during the installation of snapshots), pauses, partitions and delays, and
# with full disks if it may mount a tmpfs: make nemesis MINUTES=30, make nemesis SEED=7,
# make nemesis PROGRAMS=actcd,actcd,etcd (or etcd-3.7, after make reference).
MINUTES ?= 10
nemesis: $(VENV)/dev.stamp
	$(BIN)/python -m tests.nemesis --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(if $(PROGRAMS),--programs $(PROGRAMS))

nemesis-extensions: $(VENV)/dev.stamp
	ACTCD_NEMESIS_MINUTES=$(MINUTES) ACTCD_NEMESIS_SEED=$(SEED) $(BIN)/pytest -q -s -o faulthandler_timeout=0 tests/e2e/extensions/test_under_faults.py

clean:
	rm -rf $(VENV) default.etcd node1.etcd node2.etcd node3.etcd
