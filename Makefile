# make prints its targets.

GO      ?= go
BIN     := bin/keepmesh
RELEASE := $(shell sed -n 's/^const release = "\(.*\)"/\1/p' cmd/keepmesh/version.go)
# The commit's time, its hash and its description by a tag. An archive may lie in a packager's own repository,
# so its file comes first.
SOURCE  := $(shell grep '^[0-9]' cmd/keepmesh/archive.txt || { git log -1 --format='%ct %H' && git describe --tags --match 'v[0-9]*' --dirty; } 2>/dev/null)
# A commit that follows no tag is a pre-release, ordered by its time.
COMMIT  := $(if $(SOURCE),$(shell date -u -d @$(word 1,$(SOURCE)) +%Y%m%d%H%M%S 2>/dev/null).$(shell printf %.12s $(word 2,$(SOURCE))),unknown)
VERSION ?= $(or $(filter v%,$(word 3,$(SOURCE))),$(RELEASE)-$(COMMIT))
PARTS   ?= slow race labs kernel idle
RELEASE_PARTS ?= searches race-packages guests systems long-labs
SOAK_PARTS ?= soak-simulations soak-labs soak-clouds soak-guests fuzz race-all properties
CACHE   := $(CURDIR)/.cache
ARCH    ?= amd64 arm64 arm
FORMATS ?= deb rpm oci

# The binary, its tests and the linter are compiled alike, and so each package once.
# -trimpath lets the previous release share the build cache. The binary is stripped, so the compiler
# need not write debug information.
export CGO_ENABLED := 0
COMPILER_FLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(strip $(COMPILER_FLAGS) $(filter-out $(COMPILER_FLAGS),$(GOFLAGS)))
# The compiler is faster if it collects less garbage.
COMPILING := GOGC=400

# .ci/need puts keepalived 2.2.7 into oracle if this machine has another version, and into tools what
# it cannot install. Go's default location is not in the PATH that sudo sets.
export PATH := $(CACHE)/oracle:$(PATH):$(CACHE)/tools/bin:/usr/local/go/bin

LDFLAGS := -s -w -X main.version=$(VERSION)
# What is packed carries the time of its commit.
SOURCE_DATE_EPOCH ?= $(or $(word 1,$(SOURCE)),0)

GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
LINTER ?= .ci/linter $(GOLANGCI)
GOFUMPT  := mvdan.cc/gofumpt@v0.12.0
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0

# Runs tests that need IPVS in the virtual machine.
# go splits the argument of -exec at spaces, so the path has quotes of its own.
VMEXEC   := -exec "'$(CURDIR)/bin/vmexec'"
IN_GUEST := KEEPMESH_BIN="$(CURDIR)/$(BIN)" $(GO) test -count=1 -timeout 40m -v $(VMEXEC) ./test/e2e/guest

# The package that the recipes upgrade from.
PREVIOUS_DEB := KEEPMESH_PREVIOUS_PACKAGE="$(CURDIR)/bin/debs/former.deb"

.DEFAULT_GOAL := help
.PHONY: help build build32 package packages generate recipes platforms test test-full test-release unprivileged check format apidiff lint vuln fmt demo playground bench bench-vm fuzz arm soak cover clean

help: ## print this list
	@[ "$$(uname -s)" = Linux ] || .ci/need go
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## bin/keepmesh, static
	@.ci/need go
	$(COMPILING) $(GO) build -ldflags "$(LDFLAGS)" -o $(BIN) ./cmd/keepmesh

package: ## dist/: only this host's package, a deb or an rpm
	@.ci/need go
	$(MAKE) packages ARCH=$$($(GO) env GOHOSTARCH) FORMATS=$$(command -v dpkg >/dev/null && echo deb || echo rpm)

packages: ## dist/: packages for each of ARCH and FORMATS, and SHA256SUMS; the same bytes for the same commit and Go
	@.ci/need go
	rm -rf dist
	for arch in $$(printf '%s\n' $(ARCH) $$($(GO) env GOHOSTARCH) | sort -u); do \
		GOOS=linux GOARCH=$$arch GOARM=6 $(GO) build -trimpath -buildvcs=false -ldflags "$(LDFLAGS)" -o dist/$$arch/keepmesh ./cmd/keepmesh || exit 1; \
	done
	install -D dist/$$($(GO) env GOHOSTARCH)/keepmesh $(BIN)
	cd deploy/packages && $(GO) run . -version "$(VERSION)" -epoch $(SOURCE_DATE_EPOCH) \
		-arch $$(echo $(ARCH) | tr ' ' ,) -formats $$(echo $(FORMATS) | tr ' ' ,)
	cd dist && sha256sum keepmesh[-_]* >SHA256SUMS

generate: ## rewrite every generated file
	@.ci/need go
	$(GO) generate ./...

recipes: ## run the tutorial, the recipes and the Ansible role on systemd hosts in namespaces; needs root
	@.ci/need recipes
	$(MAKE) packages ARCH=$$($(GO) env GOHOSTARCH) FORMATS="deb oci"
	.ci/debs bin/debs
	$(PREVIOUS_DEB) KEEPMESH_PACKAGE="$$(ls "$(CURDIR)"/dist/*.deb)" $(GO) test -count=1 -timeout 90m -v ./deploy/recipes $(RECIPEFLAGS)
	$(GO) build -o bin/vmexec ./lab/vm/vmexec
	KEEPMESH_RECIPES=1 KEEPMESH_VM_ACCEL=icount=1 $(IN_GUEST) -run TestRecipes $(RECIPEFLAGS)

platforms: ## Debian 11 and 13, their keepalived as a peer, SELinux, three kernels, Docker, and lintian; PLATFORMS=ROW selects; needs root
	@.ci/need platforms
	$(MAKE) packages ARCH=$$($(GO) env GOHOSTARCH) FORMATS="deb oci"
	.ci/debs bin/debs
	$(PREVIOUS_DEB) .ci/platforms $(PLATFORMS)

test: build ## the first tier: all packages, and some labs with the real binary; under ten minutes
	@.ci/need test
	.ci/test units smoke

test-full: build ## the second tier: the other tests of CI; PARTS=slow|race|labs|kernel|idle selects
	@.ci/need $(PARTS)
	.ci/test $(PARTS)

test-release: build build32 ## the third tier: for a release, and after a change to a feature that it tests; RELEASE_PARTS selects
	@.ci/need $(RELEASE_PARTS)
	.ci/test $(RELEASE_PARTS)

unprivileged: ## plain `go test ./...` as nobody, in a copy without git; needs root
	.ci/unprivileged

check: format build apidiff lint ## what a commit has to pass: format, build, API compatibility, lint (go vet is a part of it)

# The verdict of the checks depends on the version of Go, and go.mod's version is only a minimum. So
# they use that version unless this machine's Go is of the same series, such as 1.27.
TOOLCHAIN := $(shell sed -n 's/^go /go/p' go.mod)
CHECKING = case "$$($(GO) env GOVERSION)" in $(basename $(TOOLCHAIN)).*) ;; *) export GOTOOLCHAIN=$(TOOLCHAIN) ;; esac;

format:
	@.ci/need go
	@$(CHECKING) files=$$(.ci/files '*.go') && changed=$$("$$($(GO) env GOROOT)/bin/gofmt" -l $$files) && test -z "$$changed" || { echo "gofmt would change:" $$changed; exit 1; }

build32:
	@.ci/need go
	$(COMPILING) GOARCH=arm $(GO) build -o /dev/null ./cmd/keepmesh

apidiff: ## compare the public Go API (see doc.go) with the previous release
	@.ci/need check
	@$(CHECKING) if previous=$$(.ci/released --sources); then \
		$(GO) -C .ci/apidiff run . "$$previous/src" "$(CURDIR)"; \
	else \
		[ $$? = 3 ] && echo "make apidiff did not run, because it needs the history" && [ "$(HA_REQUIRE)" != all ]; \
	fi

# What golangci-lint keeps names files by their full path, and is looked up without it:
# checkouts that share its cache are told what is wrong in one that may be gone.
lint: ## golangci-lint with this repository's settings
	@.ci/need check
	$(CHECKING) $(COMPILING) GOLANGCI_LINT_CACHE="$(CACHE)/lint" $(LINTER) run --allow-parallel-runners ./...

vuln: ## known vulnerabilities in code that the binary can reach; needs the internet
	$(GO) run $(GOVULNCHECK) ./cmd/keepmesh

fmt: ## gofumpt over everything
	$(CHECKING) $(GO) run $(GOFUMPT) -w $$(.ci/files '*.go')

demo: build ## a failover, a seed list, a push and a partition on this machine; uses sudo where it can
	@.ci/need demo
	@.ci/demo $(DEMOFLAGS)

playground: build ## three nodes on this machine, with a prompt for faults and commands, and the status page
	@.ci/need demo
	@.ci/demo --stay

bench: build ## side by side with keepalived, ratios; JSON lines in bench.jsonl; BENCHFLAGS=-quick, -only NAME
	@.ci/need labs
	$(GO) run ./lab/bench -bin $(BIN) $(BENCHFLAGS)
	KEEPMESH_BENCH=1 $(GO) test -count=1 -run TestAgainstKeepalived -v ./config

bench-vm: build ## the ordinary events that need a virtual machine: bonds and VLANs; KEEPMESH_CASES=EXPRESSION selects
	@.ci/need guests
	$(GO) build -o bin/vmexec ./lab/vm/vmexec
	KEEPMESH_BENCH=1 $(IN_GUEST) -timeout 90m -run TestOrdinaryEvents

fuzz: ## each fuzz target for FUZZTIME (default 30s)
	.ci/fuzz $(or $(FUZZTIME),30s)

arm: ## a failover with the gate on emulated arm64 and armhf machines; a part of soak
	@.ci/need arm
	$(GO) build -o bin/vmexec ./lab/vm/vmexec
	for arch in $(filter arm%,$(ARCH)); do \
		export GOARCH=$$arch GOARM=6 KEEPMESH_BIN="$(CURDIR)/$(BIN)-$$arch"; \
		$(GO) build -ldflags "$(LDFLAGS)" -o "$$KEEPMESH_BIN" ./cmd/keepmesh && \
		KEEPMESH_VM_ACCEL=icount=1 HA_REQUIRE=all $(GO) test -count=1 -vet=off -v $(VMEXEC) -run OnThisProcessor ./test/e2e/guest || exit 1; \
	done

soak: build ## long searches, each for SOAK (default 1h), fuzzing and the race detector; SOAK_PARTS selects
	@.ci/need labs guests
	.ci/test $(SOAK_PARTS)

cover: ## coverage of plain go test, by package
	$(GO) test -coverprofile=coverage.out $$($(GO) list ./... | grep -v /e2e) && $(GO) tool cover -func=coverage.out | tail -1

clean: ## what building and testing left
	rm -rf bin dist coverage.out bench.jsonl "$(CACHE)"
