# SPDX-License-Identifier: Apache-2.0
# Thin targets that call the go command; "make" lists them. Real logic is in Go, under tools/.

# The Go toolchain that go.mod names, downloaded once where the installed one is older.
export GOTOOLCHAIN := auto
# A clone that belongs to another user would stop every build at the version stamp.
# "make vet" runs vet once; go test would run it again for each set of tags.
export GOFLAGS := -buildvcs=false -vet=off

ARGS        ?=
FUZZTIME    ?= 30s
FUZZTOTAL   ?= 1h
BENCH       ?= .
COUNT       ?= 6
# What "make test-clients" runs, as a regular expression; CLIENTFLAGS=-kafka=false leaves Apache Kafka out.
CLIENTS     ?= .*
CLIENTFLAGS ?=
# More flags for go test in the targets that test, such as -json or -run.
TESTFLAGS   ?=

# with_rocksdb sets RocksDB up (at once, if it is there) and puts CGO_CFLAGS, CGO_LDFLAGS and TAGS
# into the environment of what follows; TAGS lacks rocksdb where RocksDB can't be had.
with_rocksdb = env=$$(go run ./cmd/rocksdb) && eval "$$env" &&
# The modules of the product beside the main one. $(call in,FOLDERS,COMMAND) runs a command in each, with RocksDB.
modules      = cep/cel cmd/millrace connect/mysql connect/postgres connect/redis connect/s3 otel
in           = $(with_rocksdb) for folder in $(1); do (cd $$folder && $(2)) || exit; done
# franz-go holds locks while it waits for a broker. With synctests those let the virtual time of a test go on.
checked      = $$TAGS,invariants,synctests
tool         = go tool -modfile=tools/go.mod

# Checks leave out what only a debugger reads, and the directory of the clone, so that all clones share Go's build cache.
# But the files that cgo generates name that directory, and the linter opens them: a flag without effect keeps those apart.
cgo          = internal/app/malloc state/rocksdb
clone       := $(firstword $(shell pwd | cksum))
check test test-% race mutants vet lint: export GOFLAGS += -trimpath -ldflags=-w -gcflags=github.com/millrace/millrace/...=-dwarf=false \
  $(cgo:%='-gcflags=github.com/millrace/millrace/%=-dwarf=false -D=$(clone)')

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-17s %s\n", $$1, $$2 }' Makefile

.PHONY: demo
demo: ## the main job: word count over the Go source tree on the bundled broker; more flags by ARGS=
	@$(with_rocksdb) echo "demo: building examples/wordcount" >&2 && \
	go build -tags "$$TAGS" -o bin/wordcount ./examples/wordcount && \
	exec bin/wordcount $(ARGS) "$$(go env GOROOT)/src"

# The tiers are described in CONTRIBUTING.md. These directories belong to the integration tier as a whole, like test/conformance.
integration  = test/e2e test/chaos broker/internal/difftest
databases    = connect/mysql connect/postgres connect/redis
# The engine, state, queries and the broker, which CI runs under the race detector.
concurrent   = ./internal/engine/... ./internal/statestore/... ./state/... ./query/... ./broker/...
# So it runs each package that imports unsafe: -race checks pointer arithmetic too.
with_unsafe  = $$(go list -f '{{range .Imports}}{{if eq . "unsafe"}}{{$$.ImportPath}}{{end}}{{end}}' ./serde/... ./internal/...)
# $(call without,PATTERNS,DIRECTORIES) lists packages.
without      = $$(go list $(1) | grep -vx $(addprefix -e github.com/millrace/millrace/,$(2)))
# The packages below the working directory that have tests of the integration tier.
named        = $$(go list -f '{{.Dir}}' ./... | while read -r dir; do grep -qs '^func TestIntegration' "$$dir"/*_test.go && echo "$$dir"; done)
# No result comes from the cache, which does not see the sources of the programs that a test builds.
gotest       = go test -count=1 -timeout 20m -tags "$(checked)" $(TESTFLAGS)
# Tests spend a third of their time waiting, so two sets of them run at once.
both         = $(MAKE) --no-print-directory -j2 -k

.PHONY: check
check: fmt-check ## before a commit: the types of all packages, and the quick tests of those that differ from main, or from BASE=
	@go run -C tools ./platforms "$$(go env GOOS)/$$(go env GOARCH)"
	@$(with_rocksdb) go run -C tools ./check -tags "$(checked)" $(BASE)

.PHONY: test test-main test-modules
test: ## all tests that need only Go and gcc
	@MILLRACE_TIER=unit $(both) test-main test-modules

test-main:
	@$(with_rocksdb) $(gotest) $(call without,./...,$(integration) benchmarks)

test-modules:
	@$(call in,$(filter-out $(databases),$(modules)),$(gotest) ./...)
	@cd tools && go test -count=1 $(TESTFLAGS) ./...

.PHONY: test-integration test-clusters test-servers
test-integration: ## the tests with Apache Kafka, databases, a browser and other programs, and the guides
	@MILLRACE_TIER=integration go run ./internal/testkit/withkafka $(both) test-clusters test-servers

test-clusters:
	@$(with_rocksdb) $(gotest) $(addprefix ./,$(integration))
	@$(call in,. cmd/millrace,$(gotest) -run '^TestIntegration' $(named))

test-servers:
	@$(call in,$(databases),$(gotest) ./...)
	@$(call in,test/conformance,$(gotest) ./console ./link)
	@$(call in,test/conformance,$(gotest) -run '^TestDuckDB' ./clients)
	@$(MAKE) --no-print-directory test-clients CLIENTS='franz-go|sarama|kafka-go|kcat|confluent-kafka|kafkajs|tools|commands' CLIENTFLAGS=-kafka=false

.PHONY: test-clients
test-clients: export MILLRACE_TIER ?= integration
test-clients: ## foreign clients on the bundled broker and on Apache Kafka, see docs/guide/kafka-clients.md
	@$(call in,test/conformance,$(gotest) -v -timeout 40m -parallel 4 -run '^Test(Clients|Secured)$$/^all$$/^($(CLIENTS))$$' ./clients $(CLIENTFLAGS))
	@$(call in,test/conformance,$(gotest) -v -run '^TestRegistry$$/^($(CLIENTS))$$' ./clients)

.PHONY: race
race: ## the quick tests of engine, state, queries, broker and all unsafe code under the race detector; the engine's under exactly-once
	@$(with_rocksdb) MILLRACE_TIER=unit TEST_GUARANTEE=exactly-once $(gotest) -race -short -timeout 40m $(call without,$(concurrent),$(integration)) $(with_unsafe)

.PHONY: test-long
test-long: export MILLRACE_TIER = long
test-long: ## hours: all tests in their long form, with random seeds and in random order, and all that CI leaves out
	@$(call in,. $(modules),$(gotest) -shuffle=on -timeout 4h ./...)
	@cd tools && go test -count=1 ./...
	@$(with_rocksdb) TEST_GUARANTEE=exactly-once $(gotest) -short ./internal/engine
	@$(MAKE) test-older-kafka
	@MILLRACE_TIER= CGO_ENABLED=0 go test -short . ./internal/statestore/... ./state/... ./test/upgrade
	@$(call in,. $(modules),MILLRACE_TIER= $(gotest) -race -shuffle=on -timeout 1h ./...)
	@$(MAKE) failpoints mutants test-clients
	@$(call in,test/conformance,$(gotest) ./console ./link && $(gotest) -timeout 2h -parallel 10 -run '^Test(Cluster|OperatorTools)' ./clients)
	@$(MAKE) fuzz

.PHONY: test-older-kafka
test-older-kafka: ## the engine and every operator on Apache Kafka 2.8 and 3.9, with and without topic ids
	@$(with_rocksdb) for release in 2.8.2 3.9.1 '3.9.1 inter.broker.protocol.version=2.7'; do \
		MILLRACE_KAFKA="$$release" MILLRACE_TIER=long TEST_GUARANTEE=exactly-once go run ./internal/testkit/withkafka \
			$(gotest) -run '(OnBrokers|FromBrokers|KilledComesBack)/^kafka$$|OperatorsOnKafka' ./internal/engine ./test/operators || exit; \
	done

.PHONY: test-build
test-build: ## compiles what "make test", vet and lint need, and runs nothing
	@$(call in,. $(modules),go list -export -test -tags "$(checked)" ./... >/dev/null)

.PHONY: fuzz
fuzz: ## every fuzz target for FUZZTIME, none begun after FUZZTOTAL
	@go run -C tools ./fuzz -time $(FUZZTIME) -total $(FUZZTOTAL)

.PHONY: failpoints
failpoints: ## processes that die at named places, and what they leave; MILLRACE_TIER=long: 200 times under load
	@go test -count=1 -timeout 1h -tags failpoint,mutant -run 'Hit|Killed' ./internal/debug/failpoint ./broker ./broker/internal/seglog

.PHONY: mutants
mutants: ## deliberate mistakes, each of which a named test must catch
	@$(with_rocksdb) go run -C tools ./mutants

# The group that ARGS names, and the programs that it runs. Only a whole group replaces its file in benchmarks/results.
bench_group = $(or $(filter nexmark recovery indexes broker quotas cluster connect build,$(ARGS)),ordinary)
bench_needs = $(if $(filter ordinary,$(bench_group)),bench-ordinary) $(if $(filter nexmark recovery,$(bench_group)),bench-app) \
  $(if $(filter indexes,$(bench_group)),bench-indexed) $(if $(filter build,$(bench_group)),,build)

.PHONY: bench
bench: bench-driver $(bench_needs) ## ordinary jobs beside Flink and Kafka Streams, about 35 minutes; ARGS=-h lists groups and flags
	@exec bin/bench $(if $(filter-out $(bench_group),$(ARGS)),,-out benchmarks/results/$(bench_group)) $(ARGS)

.PHONY: bench-quick
bench-quick: bench-driver $(bench_needs) ## the same with a tenth of the records, for a quick look
	@exec bin/bench -quick $(ARGS)

.PHONY: bench-programs bench-driver bench-ordinary bench-app bench-indexed
bench-programs: bench-driver bench-ordinary bench-app bench-indexed build

bench-driver:
	@go build -o bin/bench ./benchmarks

bench-ordinary:
	@$(with_rocksdb) go build -tags "$$TAGS" -o bin/bench-ordinary ./benchmarks/ordinary/app
	@go build -C benchmarks/peers -o ../../bin/bench-byhand ./byhand

bench-app:
	@$(with_rocksdb) go build -tags "$$TAGS" -o bin/bench-app ./benchmarks/app

bench-indexed:
	@$(with_rocksdb) go build -tags "$$TAGS" -o bin/bench-indexed ./benchmarks/indexed

.PHONY: bench-go
bench-go: ## micro-benchmarks by BENCH=, COUNT runs; compare two outputs with benchstat
	@$(with_rocksdb) go test -run '^$$' -bench '$(BENCH)' -benchmem -count $(COUNT) -tags "$$TAGS" ./...

.PHONY: build
build: ## bin/millrace
	@$(with_rocksdb) go build -C cmd/millrace -tags "$$TAGS" -o ../../bin/millrace

.PHONY: platforms
platforms: ## type-checks all packages without cgo, for other systems too
	@go run -C tools ./platforms darwin/arm64 windows/amd64

.PHONY: fmt
fmt: ## formats all Go files, imports in three groups
	$(call in,. $(modules),go tool -modfile='$(CURDIR)/tools/go.mod' golangci-lint fmt ./...)
	cd tools && go tool golangci-lint fmt -c ../.golangci.yml ./...

.PHONY: fmt-check
fmt-check: ## fails if a Go file is not formatted
	@files=$$($(tool) gofumpt -l .) || exit 1; \
	if [ -n "$$files" ]; then printf 'not formatted (make fmt):\n%s\n' "$$files" >&2; exit 1; fi

.PHONY: vet
vet: ## go vet, with all tags
	@$(call in,. $(modules),go vet -tags "$(checked)" ./...)
	@$(with_rocksdb) go vet -tags failpoint,mutant ./internal/debug/mutant ./internal/debug/failpoint ./broker/internal/seglog
	@cd tools && go vet ./...
	@$(with_rocksdb) cd test/conformance && go vet -tags "$(checked)" ./...
	@$(with_rocksdb) cd benchmarks/peers && go vet ./...

.PHONY: lint
lint: ## golangci-lint; the first run builds it, which takes minutes
	@$(call in,. $(modules),go tool -modfile='$(CURDIR)/tools/go.mod' golangci-lint run --build-tags "$(checked)" ./...)
	@cd tools && go tool golangci-lint run -c ../.golangci.yml ./...
	@$(with_rocksdb) cd test/conformance && go tool -modfile=../../tools/go.mod golangci-lint run -c ../../.golangci.yml --build-tags "$(checked)" ./...
	@$(with_rocksdb) cd benchmarks/peers && go tool -modfile=../../tools/go.mod golangci-lint run -c ../../.golangci.yml ./...

.PHONY: api
api: ## after a release: records the names that its user docs show, which are promised from then on
	@go run -C tools ./api -record

.PHONY: release
release: ## prepares a release: VERSION=v0.3.0
	@go run -C tools ./release $(VERSION)

.PHONY: vuln
vuln: ## known vulnerabilities, where their data base answers
	@out=$$($(tool) govulncheck ./... 2>&1) || { rc=$$?; case "$$out" in \
	  *"fetching vulnerabilities"*) echo "vuln: skipped: the vulnerability data base does not answer"; exit 0;; \
	  *) printf '%s\n' "$$out"; exit $$rc;; esac; }; printf '%s\n' "$$out"

.PHONY: tidy
tidy: ## go.mod and go.sum of all modules
	@$(call in,. $(modules) tools test/conformance benchmarks/peers,go mod tidy)

.PHONY: tidy-check
tidy-check: ## fails if a module that is released is not tidy
	@$(call in,. $(modules),go mod tidy -diff)

.PHONY: clean
clean: ## removes bin/; the cache folder stays (see CONTRIBUTING.md)
	rm -rf bin
