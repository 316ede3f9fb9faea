# Warren's build. `make` prints the targets. All output goes to bin/ and .build/.

# Recipes run in the environment of hack/env.
export GOTOOLCHAIN := $(shell . hack/env && echo "$$GOTOOLCHAIN")
# A toolchain that cannot be fetched is tried only once.
IN_ENV := export GOTOOLCHAIN=$(GOTOOLCHAIN) && . hack/env
export GOFLAGS     := $(shell $(IN_ENV) && echo "$$GOFLAGS")
export PATH        := $(shell $(IN_ENV) && echo "$$PATH")
export CGO_ENABLED := 0

GO     ?= go
TAGS   := $(patsubst -tags=%,%,$(filter -tags=%,$(GOFLAGS)))
SEEDS  ?= 200
ARCHES ?= amd64 arm64
HOST   := $(shell $(IN_ENV) && $(GO) env GOHOSTARCH)
GOARCH := $(or $(GOARCH),$(HOST))
export GOARCH
# Programs and tests that run on this machine are built for it, whatever GOARCH says.
GO_HERE := GOARCH=$(HOST) $(GO)

ifeq ($(GOARCH),$(HOST))
BIN   := bin
HELLO := .build/hello.tar
else
BIN   := bin/$(GOARCH)
HELLO := .build/hello-$(GOARCH).tar
endif

.DEFAULT_GOAL := help
.PHONY: help deps assets build package install warrenctl size hello run lint vuln test test-changed test-ci test-long test-unit test-e2e sim mutants linear bench bench-peers clean

help: ## print this
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))
	@echo '  GOARCH=arm64 with build and size makes bin/arm64/warren, with hello .build/hello-arm64.tar'

deps: ## install what a build needs (as root on Debian), or list it
	@hack/deps

# No file times here: go build knows what changed, and takes half a second if nothing did.
assets: deps ## build the embedded helper programs, shim and runc
	@hack/build/assets

build: assets ## build bin/warren, a static binary, and bin/warrenctl, a link to it
	@hack/build/warren

package: build hello ## make a .deb, a .rpm and a .tar.gz in bin/packages for each of ARCHES="amd64 arm64", and a release signed by RELEASE_KEY=FILE
	@for arch in $(filter-out $(HOST),$(ARCHES)); do $(MAKE) --no-print-directory build hello GOARCH=$$arch || exit; done
	@hack/package/build $(ARCHES)
	@hack/package/release $(ARCHES)
	@hack/package/check-go

install: build hello ## install this build here as a service (as root), or only its files below DESTDIR
	@DESTDIR='$(DESTDIR)' hack/package/install

warrenctl: ## build warrenctl for laptops, bin/warrenctl-OS-ARCH for Linux, macOS and Windows; SYSTEMS=darwin/arm64 for one of them
	@hack/build/warrenctl

size: build ## print the size of the binary, plain and compressed
	@hack/build/size $(BIN)/warren .build/assets/$(GOARCH)/*.zst

hello: ## pack the demo web server into an OCI image archive, .build/hello.tar
	@$(GO_HERE) run ./hack/hello/pack -platform linux/$(GOARCH) -o $(HELLO)

# It builds by itself, after a look at the machine.
run: ## run the demo stack on a node, or on NODES=3, in a virtual machine if need be; Ctrl-C cleans up
	@exec hack/demo/run

lint: ## run gofmt and golangci-lint, and check the types and vet the files for arm64, macOS and Windows
	@unformatted=$$(gofmt -l apis cmd controllers e2e hack runtime 2>/dev/null); \
		[ -z "$$unformatted" ] || { echo "run gofmt on:"; echo "$$unformatted"; exit 1; }
	@hack/lint/golangci-lint
	@$(GO_HERE) run ./hack/lint/portable

vuln: ## look for known vulnerabilities in warren, the shim and runc; VULNDB=URL names a copy of Go's database
	@$(MAKE) --no-print-directory build GOARCH=$(HOST)
	@hack/lint/govulncheck bin/warren .build/assets/$(HOST)/shim .build/assets/$(HOST)/runc

test: ## run the unit tests, the simulation and, where nodes can run, the smoke tests on real nodes
	@hack/deps test
	@$(GO_HERE) run ./hack/tiers quick

test-changed: ## run the tests that your changes can affect, or those since the commit SINCE=REV; LIST=1 only names them and says why
	@hack/deps test
	@SINCE='$(SINCE)' LIST='$(LIST)' $(GO_HERE) run ./hack/tiers changed

test-ci: ## run what CI does: make test, then the linter, vet and more end-to-end tests (as root)
	@$(MAKE) --no-print-directory test
	@hack/deps all
	@$(GO_HERE) run ./hack/tiers ci

test-long: ## run all other tests, also on virtual machines; it continues where its last run has ended (as root; installs QEMU)
	@hack/deps all
	@$(GO_HERE) run ./hack/tiers long

test-unit: ## run the unit tests, without root and containers
	@$(GO_HERE) run ./hack/tiers unit

test-e2e: ## run the end-to-end tests of CI, or any that match RUN='TestReset|e2e/secrets' (as root)
	@hack/deps all
	@$(GO_HERE) run ./hack/tiers e2e '$(RUN)'

sim: ## simulate SEEDS=200 small clusters with faults, and a large one; SEED=n repeats one
	@SEEDS=$(SEEDS) $(GO_HERE) test -count=1 -timeout 4h -run '$(if $(SEED),Seeds,.)' ./runtime/sim

mutants: ## break the controllers on purpose and check that the simulation notices
	@$(GO_HERE) run ./hack/mutants

linear: ## check the history of three etcd members under kills, pauses and cuts for LENGTH=10m; SEED=n repeats the faults
	@WARREN_LINEAR=$(or $(LENGTH),10m) WARREN_LINEAR_SEED=$(SEED) $(GO_HERE) test -tags e2e,$(TAGS) -count=1 -timeout 0 -v -run Linearizability ./runtime/store/etcd

bench: build hello ## measure starts, throughput, memory and idle load (as root); ARGS='-only start,idle -quick'
	@hack/deps all
	@$(GO_HERE) run ./hack/bench $(ARGS)

bench-peers: build hello ## measure Warren, Docker Swarm and Nomad in turn (as root; downloads both, Nomad with micromamba)
	@hack/deps all
	@$(GO_HERE) run ./hack/bench -only peers,commands $(ARGS)

clean: ## remove all build output
	@rm -rf bin .build runtime/host/containers/assets/*.zst runtime/host/containers/assets/manifest.json
