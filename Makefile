# Every target works on a fresh Debian machine with Go; `deps` installs what is missing.
SHELL := /bin/bash
GO    ?= go

.PHONY: all build install install-doc packages release interfaces image test test-all parts compile lint vmtest soak bench demo deps fuzz man clean

all: build

BIN     ?= bin
VERSION ?= $(shell git describe --tags --always --abbrev=8 --dirty 2>/dev/null || echo unknown)
RELEASE := $(shell sed -n 's/^const release = "\(.*\)"/\1/p' internal/sys/build/version.go)
BUILD    = CGO_ENABLED=0 $(GO) build -trimpath -ldflags '-s -w -X mars/internal/sys/build.version=$(VERSION)' -o $(BIN)/

build: ## bin/marsd and bin/marsadm, linked statically
	$(BUILD) ./cmd/marsd ./cmd/marsadm

# DESTDIR is put before all paths, for packages.
PREFIX  ?= /usr/local
DESTDIR ?=
# Pacemaker looks for agents only here, whatever PREFIX is.
OCFDIR  ?= /usr/lib/ocf
INSTALL := install -D -m 644

DOCDIR   = $(DESTDIR)$(PREFIX)/share/doc/mars
# The manual, and the sources to which it links. They keep their paths, so that the links work.
MANUAL   = README.md CHANGELOG.md CONTRIBUTING.md docs/*.md docs/*/*.md docs/*/*/*.md docs/*.png docs/*.svg \
           cluster/admin/doc.go cluster/admin/example_test.go

install-doc: ## the manual and its examples
	$(INSTALL) LICENSE $(DOCDIR)/copyright
	set -e; for file in $(MANUAL); do $(INSTALL) $$file $(DOCDIR)/$$file; done
	install -D -t $(DOCDIR)/examples packaging/examples/postgresql-snapshot
	$(INSTALL) -t $(DOCDIR)/examples packaging/examples/*.yaml packaging/examples/cluster.schema.json
	$(INSTALL) -t $(DOCDIR)/examples/systemd-templates packaging/examples/systemd-templates/*

install: build install-doc ## programs, manuals, completion, units, settings, alerts, dashboard
	install -D -t $(DESTDIR)$(PREFIX)/sbin $(BIN)/marsd $(BIN)/marsadm
	$(INSTALL) -t $(DESTDIR)$(PREFIX)/share/man/man8 docs/man/marsd.8 docs/man/marsadm.8
	$(INSTALL) -t $(DESTDIR)$(PREFIX)/share/man/man5 docs/man/mars.5
	$(INSTALL) packaging/completion/marsadm.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/marsadm
	$(INSTALL) packaging/completion/_marsadm $(DESTDIR)$(PREFIX)/share/zsh/site-functions/_marsadm
	$(INSTALL) packaging/completion/marsadm.fish $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/marsadm.fish
	for unit in packaging/systemd/*; do \
	  sed -E 's,/usr/(sbin|lib)/mars,$(PREFIX)/\1/mars,g' $$unit | $(INSTALL) /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system/$${unit##*/}; done
	sed 's|/usr/lib/|$(PREFIX)/lib/|g' packaging/generator/mars | install -D /dev/stdin $(DESTDIR)$(PREFIX)/lib/systemd/system-generators/mars
	install -D -t $(DESTDIR)$(PREFIX)/lib/mars/checks packaging/checks/*
	install -D -t $(DESTDIR)$(PREFIX)/lib/mars/drills packaging/drills/*
	install -D -t $(DESTDIR)$(OCFDIR)/resource.d/mars packaging/ocf/device
	sed 's|/usr/sbin/|$(PREFIX)/sbin/|g' packaging/libvirt/mars | install -D /dev/stdin $(DESTDIR)/etc/libvirt/hooks/qemu.d/mars
	$(INSTALL) -t $(DESTDIR)$(PREFIX)/lib/udev/rules.d packaging/udev/*.rules
	$(INSTALL) -t $(DESTDIR)$(PREFIX)/lib/tmpfiles.d packaging/tmpfiles/mars.conf
	$(INSTALL) -t $(DESTDIR)$(PREFIX)/lib/modules-load.d packaging/modules/mars.conf
	$(INSTALL) -t $(DESTDIR)/etc/prometheus/mars packaging/prometheus/mars_alerts.yml
	$(INSTALL) -t $(DESTDIR)/etc/grafana/dashboards/mars packaging/grafana/mars.json
	test -e $(DESTDIR)/etc/mars/marsd.conf || $(INSTALL) packaging/marsd.conf $(DESTDIR)/etc/mars/marsd.conf

ARCHES  ?= amd64 arm64
FORMATS ?= deb rpm tar
NFPM := $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

packages: ## dist/*.deb, *.rpm and *.tar.gz for amd64 and arm64; the same sources give the same files
	@set -e; rm -rf dist; mkdir dist; export SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct); \
	version=$(VERSION); case $$version in [0-9]*.*) ;; v[0-9]*.*) version=$${version#v};; *) version=$(RELEASE)~git$$(date -u -d @$$SOURCE_DATE_EPOCH +%Y%m%d%H%M).$$version;; esac; \
	for arch in $(ARCHES); do \
	  stage=dist/$$arch; GOARCH=$$arch $(MAKE) --no-print-directory install BIN=dist/bin DESTDIR=$$stage PREFIX=/usr VERSION=$(VERSION); \
	  find $$stage -path '*/man/*' -type f -exec gzip -9n {} +; \
	  find $$stage -exec touch -h -d @$$SOURCE_DATE_EPOCH {} +; \
	  for format in $(FORMATS); do case $$format in \
	    tar) tar -C $$stage --sort=name --owner=0 --group=0 --numeric-owner --mtime=@$$SOURCE_DATE_EPOCH -c . | gzip -9n >dist/mars-$$version-linux-$$arch.tar.gz;; \
	    *) ARCH=$$arch VERSION=$$version STAGE=$$stage $(NFPM) package -f packaging/nfpm.yaml -p $$format -t dist;; esac; done; \
	  rm -rf $$stage dist/bin; done; ls -l dist

release: ## the packages of a tagged commit with dist/SHA256SUMS, and its interfaces; see CONTRIBUTING.md
	@test -z "$$(git status --porcelain)" || { echo "commit or remove the changes that git status shows" >&2; exit 1; }
	@[[ $$(git describe --tags --exact-match 2>/dev/null) =~ ^v?"$(RELEASE)"(\.[0-9]+)?$$ ]] || \
	  { echo "this commit has no tag of release $(RELEASE); run: git tag v$(RELEASE)" >&2; exit 1; }
	@$(MAKE) --no-print-directory packages
	cd dist && export LC_ALL=C && sha256sum mars* >SHA256SUMS
	@$(MAKE) --no-print-directory interfaces

interfaces: ## records the Go API, commands, options, views and JSON keys of this commit, which the next release must keep
	$(GO) test ./cluster/admin ./cmd/marsadm/cli ./cmd/marsd -run '^TestReleased(API|Interface|Flags)$$' -record-released

IMAGE      ?= localhost/mars:latest
IMAGE_FILE ?= dist/mars-image.tar
# The Debian system below the programs. Delete this file to get newer packages.
IMAGE_BASE ?= dist/image-base.tar

image: build $(IMAGE_BASE) ## an OCI archive with marsd, marsadm and marscsi; it needs mmdebstrap, and no container engine
	$(BUILD) ./cmd/marscsi
	packaging/image/assemble $(IMAGE_BASE) $(BIN) $(IMAGE) $$($(GO) env GOARCH) $(IMAGE_FILE)

$(IMAGE_BASE): packaging/image/base
	packaging/image/base $@

# docs/internals/TESTING.md explains the tiers. PARTS=NAME,NAME runs only these parts.
# SINCE=COMMIT leaves out those of test-all that no change since that commit can affect.
PARTS ?=
SINCE ?=
TIME  ?= 1h
SUITE := $(GO) run ./internal/testkit/suite

test: deps compile ## for every change, with the same result each time
	@$(SUITE) -parts '$(PARTS)' short

test-all soak: MORE = chromium btrfs-progs postgresql samba smbclient libvirt-daemon libvirt-clients qemu-system-x86 openssl procps strace \
  $(if $(wildcard /usr/sbin/sendmail),,dma)

test-all: deps compile ## for a change of the data path, of handover or of failover; it repeats only the parts that a change can affect
	@$(SUITE) -parts '$(PARTS)' -since '$(SINCE)' all

soak: deps compile ## bulk seeds, long runs with the race detector, all virtual machines and Kubernetes, for TIME
	@$(SUITE) -parts '$(PARTS)' -time $(TIME) soak

vmtest: ## all virtual machines, with a stock kernel and real block devices
	@$(SUITE) -parts 'vm-*' -time 24h soak

parts: ## the names of the parts of test, test-all and soak
	@$(SUITE) -list

# Parts that start together would each compile the same packages. The compiler is faster without garbage collection.
compile:
	@GOGC=off GOMEMLIMIT=1GiB $(GO) list -tags e2e -export -deps -test ./... >/dev/null

# What the end-to-end tests drive: clients that this project did not write.
DEBS := rsync qemu-utils libnbd-bin python3-libnbd nbdkit restic fuse3 fio e2fsprogs python3 util-linux iproute2 fdisk xfsprogs lvm2 cryptsetup-bin mmdebstrap resource-agents libxml2-utils systemd

deps:
	@missing=; for p in $(DEBS) $(MORE); do dpkg-query -W -f='$${Status}' $$p 2>/dev/null | grep -q 'install ok installed' || missing="$$missing $$p"; done; \
	command -v nbdfuse >/dev/null || missing="$$missing nbdfuse"; \
	if [ -n "$$missing" ]; then echo "installing:$$missing"; \
	  apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; fi
	@{ command -v promtool && command -v prometheus; } >/dev/null || { echo "installing: promtool prometheus"; set -eo pipefail; dir=$$(mktemp -d); trap 'rm -r $$dir' EXIT; cd $$dir; \
	  apt-get update -qq; apt-get download -qq -o APT::Sandbox::User=root prometheus; \
	  dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin; install -t /usr/local/bin usr/bin/*; } # the package itself starts a service

lint:
	@test -z "$$(gofmt -s -l . | tee /dev/stderr)"
	GOGC=400 $(GO) run -tags lint ./internal/testkit/lint -tags lint,e2e ./...
	$(GO) mod tidy -diff

bench: MORE = postgresql strace
BENCHFLAGS ?= -json bench.json
bench: deps ## the tables of docs/reference/BENCHMARKS.md, side by side with the peers, in more than half an hour; BENCHFLAGS='-rows fua -rounds 2' for a part
	$(GO) run ./bench $(BENCHFLAGS)

demo:
	$(GO) run ./cmd/marsd demo

man: ## docs/man, packaging/completion, the schema of cluster.yaml, and the generated pages and tables in docs
	$(GO) run ./cmd/internal/manpages
	$(GO) run ./cmd/internal/jsonschema

FUZZTIME ?= 30s
fuzz: ## each fuzz target for FUZZTIME
	@set -e; export GOFLAGS=-tags=e2e; for pkg in $$($(GO) list ./...); do \
	  for f in $$($(GO) test -list '^Fuzz' $$pkg 2>/dev/null | grep ^Fuzz || true); do \
	    echo "$$pkg $$f"; $(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) $$pkg; done; done

clean:
	rm -rf bin dist
