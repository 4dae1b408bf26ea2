# Development and CI tasks. Run `make` without arguments to list the targets.
GO       ?= go
FUZZTIME ?= 30s
CHAOS_FOR ?= 10m
CHAOS_BACKEND ?= zookeeper
PKG      ?= ./...
BUILDAH  ?= buildah
CERTIFICATES ?= /etc/ssl/certs
CAUSEWAY_KUBERNETES_HOME ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/causeway-kubernetes
VERSION  ?= $(shell sed -n 's/^var version, revision = "\(.*\)", ""$$/\1/p' internal/program/program.go)
REVISION ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null || echo unknown)
PROGRAM  := github.com/causeway-mirror/causeway/internal/program
PROGRAMS  = $(patsubst %/main.go,%,$(wildcard cmd/*/main.go))
UI       := internal/api/ui
LDFLAGS  := -s -w -X $(PROGRAM).version=$(VERSION) -X $(PROGRAM).revision=$(REVISION)
LINT     := bin/golangci-lint
FUZZER   := bin/schemathesis-4.32.5/bin/st

SUITE    := $(GO) run ./test/cmd/suite

.DEFAULT_GOAL := help
.PHONY: help build ui ui-check screenshots demo trial test test-integration test-short test-long chaos kafka lint vulnerabilities fmt race fuzz api-fuzzer bench bench-kafka bench-readme dashboard chart-files chart-lint image image-buildah kubernetes clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build the programs into bin/
	@mkdir -p bin
	@for dir in $(PROGRAMS); do \
		name=causeway; [ $$dir = cmd/causeway ] || name=causeway-$$(basename $$dir); \
		echo "$(GO) build -o bin/$$name ./$$dir"; \
		CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/$$name ./$$dir || exit 1; \
	done

# The web UI is written in TypeScript. The build output is checked in, so Node is needed only to change the UI.
ui: $(UI)/node_modules ## build the web UI into internal/api/web (needs node and npm)
	cd $(UI) && npm run --silent build

ui-check: $(UI)/node_modules ## check the web UI sources against openapi.yaml, and that internal/api/web is up to date
	cd $(UI) && npm run --silent check

screenshots: $(UI)/node_modules ## save every view of the web UI in bin/screenshots, and update docs/images (needs chromium)
	chromium --version
	CAUSEWAY_PICTURES=$(CURDIR)/bin/screenshots CAUSEWAY_CHECKS=screenshot CAUSEWAY_LONG=1 $(GO) test -vet=off -count=1 -p 1 -run InBrowser ./test/real/ui ./test/real/walkthrough
	cp $(patsubst docs/images/%,bin/screenshots/%,$(wildcard docs/images/*.png)) docs/images

$(UI)/node_modules: $(UI)/package-lock.json
	cd $(UI) && npm ci --no-audit --no-fund
	@touch $(UI)/node_modules

demo: PROGRAMS = cmd/causeway
demo: build ## try a failover and the return in the browser, with in-memory clusters (Ctrl-C to stop)
	bin/causeway demo

trial: build ## build the programs, and the in-memory cluster that the tutorials use
	CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -o bin/trial-kafka ./test/cmd/trial-kafka

# Without the jars, the tests on real brokers are skipped. The suite lists them, and fails if CI=true.
KAFKALIBS_IF_POSSIBLE := -$(GO) run ./test/cmd/kafkalibs >/dev/null

# No test runs in both test and test-integration; see test/cmd/suite.
test: ## run the unit tests, the journeys, one lifecycle scenario of each class, and the core guarantees on real brokers (needs java, and mvn the first time)
	$(KAFKALIBS_IF_POSSIBLE) default
	$(SUITE) default $(PKG)

test-integration: ## run the other tests outside test/nightly, a sample of the lifecycle regressions, and selected tests with the race detector
	$(KAFKALIBS_IF_POSSIBLE) integration
	$(SUITE) integration $(PKG)

test-short: ## run the unit tests: no JVM, no simulation; Go caches their results
	$(GO) test -short $(PKG)

test-long: ## run the nightly tier: every test at full size, and the targets race and bench; it must pass before a release
	$(KAFKALIBS_IF_POSSIBLE) long
	$(SUITE) long $(PKG)

# The same seed gives the same fault schedule, but the exact timing depends on the machine.
chaos: ## run a cluster under random faults for CHAOS_FOR (10m), with CHAOS_BACKEND (zookeeper or kafka) and optional CHAOS_SEED and CHAOS_OFFSETS=1; logs go to bin/chaos
	$(KAFKALIBS_IF_POSSIBLE) default
	@mkdir -p bin/chaos
	CHAOS_FOR=$(CHAOS_FOR) CHAOS_BACKEND=$(CHAOS_BACKEND) $(GO) test -run '^TestChaos' -v -count=1 -timeout 24h -artifacts -outputdir $(CURDIR)/bin/chaos ./test/nightly/chaos

kafka: ## download the Kafka, Helix and application jars (Maven Central) and librdkafka (PyPI) for tests into CAUSEWAY_KAFKA_HOME (default: user cache)
	$(GO) run ./test/cmd/kafkalibs long

lint: $(LINT) ## check format, style and layers
	$(GO) run ./test/cmd/layers
	$(LINT) run ./...

fmt: $(LINT) ## format all Go files
	$(LINT) fmt

# Build the linter once, because `go tool` would relink it on every run.
$(LINT): test/cmd/tools/go.mod test/cmd/tools/go.sum
	cd test/cmd/tools && $(GO) build -trimpath -o $(CURDIR)/$(LINT) github.com/golangci/golangci-lint/v2/cmd/golangci-lint

# govulncheck also checks the standard library of the installed Go. GOVULNCHECK_FLAGS='-db file:///DIR' names a copy of
# its database.
vulnerabilities: ## check the programs and the web UI for dependencies with known vulnerabilities (needs npm and the internet)
	CGO_ENABLED=0 $(GO) -C test/cmd/tools/govulncheck tool govulncheck -C $(CURDIR) $(GOVULNCHECK_FLAGS) ./cmd/...
	cd $(UI) && npm audit --omit=dev

race: ## run the unit tests and the simulated cutovers with the race detector
	$(SUITE) race $(PKG)

fuzz: ## run every fuzz test for FUZZTIME (30s)
	@set -e; for pkg in $$($(GO) list $(PKG)); do \
		for name in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
			echo "$$pkg $$name"; $(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

export CAUSEWAY_SCHEMATHESIS := $(CURDIR)/$(FUZZER)
api-fuzzer: $(FUZZER) ## install schemathesis, with which test-long fuzzes the REST API (needs python3)

$(FUZZER):
	python3 -m venv $(dir $(FUZZER))..
	$(dir $(FUZZER))pip install -q --disable-pip-version-check schemathesis==4.32.5

bench: ## run every benchmark once as a smoke test
	$(SUITE) bench $(PKG)

bench-kafka: kafka ## run the comparison benchmarks on real brokers
	$(GO) run ./test/bench
	$(GO) test ./test/bench -run Chart -update

bench-readme: kafka ## run only the benchmarks that the README shows
	$(GO) run ./test/bench -parts volume,tls,tiny,replicas -matrix=false -pairs 3
	$(GO) test ./test/bench -run Chart -update

dashboard: ## regenerate the Grafana dashboard
	$(GO) run ./test/cmd/dashboard > deploy/grafana/causeway.json.new
	mv deploy/grafana/causeway.json.new deploy/grafana/causeway.json
	$(MAKE) chart-files

# Helm reads only the files in a chart, and prints a notice for each symbolic link.
chart-files: ## copy the alert rules and the dashboard into the Helm chart
	cp deploy/prometheus/alerts.yaml charts/causeway/files/alerts.yaml
	cp deploy/grafana/causeway.json charts/causeway/files/dashboard.json

# Helm's packages take minutes to compile the first time, so they are in a separate module and not part of `make test`.
chart-lint: ## lint and render the Helm chart, and check it against golden files and the Kubernetes API types
	$(SUITE) chart

IMAGE_ARGS = --build-arg VERSION=$(VERSION) --build-arg REVISION=$(REVISION) -t causeway:$(VERSION)

image: ## build the container image causeway:VERSION (needs docker)
	docker build $(IMAGE_ARGS) .

image-buildah: build notices ## build the same image from bin/ and this machine's CA certificates, without pulling any image
	$(BUILDAH) build --format docker --pull-never --build-context programs=bin --build-context certificates=$(CERTIFICATES) $(IMAGE_ARGS) .

kubernetes: ## install Kubernetes, etcd and Helm for test/nightly/kubernetes from conda-forge (needs micromamba)
	[ -x $(CAUSEWAY_KUBERNETES_HOME)/bin/kube-apiserver ] || micromamba create -q -y -p $(CAUSEWAY_KUBERNETES_HOME) --override-channels -c conda-forge \
		kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-node=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16

IMAGE ?= causeway
CHARTS = $(dir $(IMAGE))charts
RELEASE_TOOLS := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/causeway-release
export PATH := $(PATH):$(RELEASE_TOOLS)/bin
# An archive lists the programs in the order in which their builds have finished, so they must not run in parallel.
GORELEASE := goreleaser release --clean --parallelism 1
commit_time = $(shell TZ=UTC0 git log -1 --format=%cd --date=format-local:$(1))
.PHONY: notices chart-package chart-push image-push sbom sign-file release-tools release-check release-snapshot release-reproducible release

release-tools: ## install goreleaser, actionlint, syft, cosign and helm from conda-forge (needs micromamba)
	[ -x $(RELEASE_TOOLS)/bin/cosign ] || micromamba create -q -y -p $(RELEASE_TOOLS) --override-channels -c conda-forge \
		goreleaser=2.11.2 actionlint=1.7.12 syft=1.44.0 cosign=3.0.4 kubernetes-helm=4.2.0

notices: ## write LICENSE, and the licences and NOTICE files of all dependencies, to bin/
	@mkdir -p bin && cp LICENSE bin/
	CGO_ENABLED=0 $(GO) run -trimpath ./test/cmd/notices > bin/THIRD_PARTY_NOTICES

# The packaged chart refers to the image of the release, and carries the licence. Helm stores the modification times of
# the files, so they are set to the time of the commit.
chart-package: ## package the Helm chart into bin/chart (needs helm)
	rm -rf bin/chart && mkdir -p bin/chart && cp -RL charts/causeway bin/chart/ && cp LICENSE bin/chart/causeway/
	sed -e '/^# No image is published yet/d' -e 's|^  repository: causeway\( .*\)*$$|  repository: $(IMAGE)|' charts/causeway/values.yaml > bin/chart/causeway/values.yaml
	grep -qx '  repository: $(IMAGE)' bin/chart/causeway/values.yaml
	find bin/chart/causeway -exec env TZ=UTC0 touch -t $(call commit_time,%Y%m%d%H%M.%S) {} +
	helm package bin/chart/causeway --version $(VERSION) --app-version $(VERSION) --destination bin/chart

# The chart and the image are signed by the digest that was pushed, because a tag can change before it is signed.
# Without COSIGN_FLAGS, cosign signs with the identity of the GitHub workflow.
chart-push: ## push and sign the packaged chart as charts/causeway beside IMAGE (needs helm and cosign)
	helm push $(HELM_FLAGS) bin/chart/causeway-$(VERSION).tgz oci://$(CHARTS) > bin/chart/push.log 2>&1 || { cat bin/chart/push.log; exit 1; }
	cosign sign --yes $(COSIGN_FLAGS) "$(CHARTS)/causeway@$$(sed -n 's/^Digest: //p' bin/chart/push.log)"

image-push: ## build IMAGE:VERSION for amd64 and arm64, push it and sign it (needs docker buildx, jq and cosign)
	@mkdir -p bin
	docker buildx build --platform linux/amd64,linux/arm64 --build-arg VERSION=$(VERSION) --build-arg REVISION=$(REVISION) \
		--metadata-file bin/image.json --push -t $(IMAGE):$(VERSION) .
	cosign sign --yes $(COSIGN_FLAGS) "$(IMAGE)@$$(jq -r '."containerimage.digest"' bin/image.json)"

# GoReleaser calls this target for each archive. Syft writes the current time and a random namespace, which would give
# every build other checksums. SPDX requires a unique namespace, so it gets the checksum of the archive.
sbom:
	cd bin/dist && SYFT_CHECK_FOR_APP_UPDATE=false syft scan "$(FILE)" --output "spdx-json=$(FILE).syft"
	cd bin/dist && jq --arg time $(call commit_time,%Y-%m-%dT%H:%M:%SZ) --arg sum "$$(sha256sum "$(FILE)" | cut -d ' ' -f 1)" \
		'.creationInfo.created = $$time | .documentNamespace = "https://github.com/causeway-mirror/causeway/sbom/" + $$sum' \
		"$(FILE).syft" > "$(FILE).sbom.json"
	rm "bin/dist/$(FILE).syft"

# GoReleaser calls this target for the checksums.
sign-file:
	cosign sign-blob --yes $(COSIGN_FLAGS) --bundle "$(FILE).sigstore.json" "$(FILE)"

release-check: ## check the release configuration and the GitHub workflows (needs goreleaser and actionlint)
	goreleaser check
	actionlint .github/workflows/*.yml

release-snapshot: chart-package ## build the archives, SBOMs, checksums and chart of a release into bin/ (needs goreleaser, syft, jq and helm)
	$(GORELEASE) --snapshot --skip=sign

release-reproducible: ## build the snapshot of HEAD in two fresh clones, and fail if their checksums differ
	.ci/reproduce

release: chart-package ## publish the checked-out tag as a draft release; the release workflow runs this
	@case '$(IMAGE)' in */*) ;; *) echo "IMAGE must name a registry and a repository, such as registry.example.com/causeway" >&2; exit 1;; esac
	@[ "$$(git describe --tags --exact-match)" = v$(VERSION) ] || { echo "HEAD must have the tag v$(VERSION), the version in internal/program" >&2; exit 1; }
	@grep -q '^## $(VERSION) ([0-9-]*)$$' CHANGELOG.md || { echo "CHANGELOG.md must have the heading '## $(VERSION) (YYYY-MM-DD)'" >&2; exit 1; }
	@mkdir -p bin
	awk '/^## / {section = $$2; next} section == "$(VERSION)"' CHANGELOG.md | \
		sed 's|](docs/|](https://github.com/causeway-mirror/causeway/blob/v$(VERSION)/docs/|g' > bin/release-notes.md
	$(GORELEASE) --release-notes bin/release-notes.md
	$(MAKE) image-push chart-push

clean: ## remove build output (keeps the Kafka jars)
	rm -rf bin
	$(GO) clean -testcache
