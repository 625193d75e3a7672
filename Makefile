# SPDX-License-Identifier: GPL-2.0
# `make help` lists the targets. selftests/Makefile has those of the tests.

# The packages that a goal needs, by the lists of tools/deps.sh.
LISTS_deps := build
LISTS_deb := build deb
LISTS_repo := build deb repo
LISTS_image := build image
LISTS_site := site
LISTS_release := build deb repo image site
LISTS_demo = build demo $(if $(shell tools/privileges.sh),guest)
LISTS_lint := build deb lint
# ARGS may name a test of another tier.
LISTS_check := build deb check $(if $(ARGS),test lint)
LISTS_check-long := build deb repo image site demo test long lint
LISTS_search := $(LISTS_check-long)
LISTS_conformance := build test
LISTS_bench := build test
LISTS := $(sort $(foreach goal,$(MAKECMDGOALS),$(LISTS_$(goal))))
# The user and group of the tree, if root works in the tree of another user.
OWNER := $(if $(filter 0,$(shell id -u)),$(filter-out 0:%,$(shell stat -c %u:%g .)))
B := build

# The first make installs the packages, lets a second make do the rest on all processors, and gives
# build/ to the tree's owner, also after a failure.
ifneq ($(if $(SECOND_MAKE),,$(LISTS)$(OWNER)),)
PARALLEL = $(if $(filter -j% clean,$(MAKEFLAGS) $(MAKECMDGOALS)),,-j$(shell nproc))
.PHONY: first-make $(MAKECMDGOALS)
first-make:
	@$(if $(filter demo,$(MAKECMDGOALS)),selftests/support/demo/plan.sh $(LISTS))
	@$(if $(filter check,$(MAKECMDGOALS)),reason=$$(tools/privileges.sh) || \
		echo "The tests that need namespaces and BPF will be left out: $$reason.")
	@$(if $(LISTS),tools/deps.sh $(LISTS))
	@$(if $(OWNER),trap '[ ! -d $(B) ] || chown -R $(OWNER) $(B)' EXIT; \
		trap exit HUP INT TERM;) \
		$(MAKE) --no-print-directory SECOND_MAKE=1 $(PARALLEL) $(MAKECMDGOALS)
$(MAKECMDGOALS): first-make
	@:
else

# The version is written only in the packages' changelog.
CHANGELOG := packaging/debian/changelog
VERSION := $(shell sed -n '1s/.*(\(.*\)).*/\1/p' $(CHANGELOG))
PREFIX ?= /usr/local
DESTDIR ?=
SBINDIR := $(PREFIX)/sbin
MANDIR := $(PREFIX)/share/man
DATADIR := $(PREFIX)/share/dfw
COMPLETIONDIR := $(PREFIX)/share/bash-completion/completions
ZSHDIR ?= $(PREFIX)/share/zsh/site-functions
FISHDIR := $(PREFIX)/share/fish/vendor_completions.d
VIMDIR := $(PREFIX)/share/vim/vimfiles
UNITDIR ?= $(PREFIX)/lib/systemd/system
OVS_WANTS := $(UNITDIR)/ovs-vswitchd.service.wants

# Outside Debian, clang's name has no version number.
CLANG ?= $(if $(shell command -v clang-19),clang-19,clang)
# Ubuntu 24.04's bpftool is a wrapper, which fails unless the running kernel's tools are installed.
BPFTOOL ?= $(lastword bpftool $(wildcard /usr/lib/linux-tools/*/bpftool))
BISON ?= bison
FLEX ?= flex

# tools/gcc.sh may have fetched a compiler. Debian installs bpftool outside an ordinary user's PATH.
export PATH := $(addsuffix :,$(wildcard $(CURDIR)/build/gcc/default))$(PATH):/usr/sbin:/sbin
# Python writes nothing outside build/.
export PYTHONDONTWRITEBYTECODE := 1

# V=1 shows the commands.
Q := $(if $(V),,@)
say = @$(if $(V),true,printf '  %-7s %s\n' $(1) $(2))

# WERROR=1, for developers and CI: a warning ends the build. Compilers newer than ours warn of more,
# and sometimes wrongly.
WARNINGS := -Wall -Wextra $(if $(WERROR),-Werror)
CPPFLAGS += -Iinclude -I. -I$(B) -D_GNU_SOURCE -DDFW_VERSION='"$(VERSION)"'
# -g1 keeps only the line numbers. With -g, a debugger also shows variables.
DEBUG_INFO ?= -g1
CFLAGS ?= -O2 $(DEBUG_INFO)
LDFLAGS += -Wl,-z,relro -Wl,-z,now
# It needs optimisation, and sanitizers cannot see through the calls that it fortifies.
HARDENING := -fhardened
# The programs record their options, for selftests/packaging/hardened.sh.
CFLAGS += -frecord-gcc-switches
# Padding is zeroed since structs are hashed, sent, and used as the keys of maps.
CFLAGS += -std=gnu23 -fstrict-flex-arrays=3 -fzero-init-padding-bits=all
# The tests link the same objects into a shared library.
CFLAGS += -fPIC -fno-semantic-interposition
CFLAGS += -Wshadow $(WARNINGS) -MMD -MP
# The architecture, as libbpf's headers name it.
MACHINE = $(firstword $(subst -, ,$(shell $(CC) -dumpmachine)))
BPF_ARCH = $(patsubst aarch64,arm64,$(patsubst x86_64,x86,$(MACHINE)))
# A cross compiler may have its own root, with the headers of its architecture.
SYSROOT = $(shell $(CC) -print-sysroot 2>/dev/null)
BPF_CFLAGS = -std=gnu23 -g -O2 -target bpf -mcpu=v3 -fno-strict-aliasing $(WARNINGS) -Iinclude -I. \
	$(SYSROOT:%=--sysroot=%) -I$(SYSROOT)/usr/include/$(shell $(CC) -print-multiarch) \
	-D__TARGET_ARCH_$(BPF_ARCH) -MMD -MP
# The output of flex and bison causes warnings.
GENERATED_CFLAGS := -Wno-error -Wno-unused-function -Wno-shadow -Wno-unused-parameter \
	-Wno-sign-compare -Wno-unused-but-set-variable

# A program gets only the libraries, and the members of archives, that it uses.
LDLIBS := -lxdp -lbpf -lelf -lz -lnanomsg -lmnl -ljansson -lsodium -lmicrohttpd -lfixbuf \
	-lglib-2.0 -lsqlite3 -lpcap -lncursesw -ltinfo -lresolv -lexpat -lgnutls -lcjose -lm \
	-lcap-ng -lseccomp -lcsv -lpthread
GLIB = $(patsubst -I%,-isystem %,$(shell pkg-config --cflags glib-2.0))

sources = $(wildcard $(foreach folder,$(1),$(folder)/*.c $(folder)/*/*.c $(folder)/*/*/*.c))
obj = $(patsubst %.c,$(B)/obj/%.o,$(1))
GENERATED := $(patsubst %.y,$(B)/%.tab.c,$(wildcard policy/*/*.y)) \
	$(patsubst %.l,$(B)/%.lex.c,$(wildcard policy/*/*.l))
GENERATED_HEADERS := $(GENERATED:.c=.h)
IMPORT := $(call sources,import)
LIBRARY := $(call sources,common libdfw ops policy server/access) $(GENERATED)
SYNC := $(wildcard sync/*.c) $(call sources,sync/secure sync/etcd)
SOURCES_dfwd := $(call sources,loader)
SOURCES_dfwsyncd := $(call sources,sync/daemon)
SOURCES_dfwctl := $(call sources,ctl) $(IMPORT)
SOURCES_dfw-export := $(call sources,export)
SOURCES_dfw-follow := $(filter-out follow/cni/%,$(call sources,follow))
SOURCES_dfw-cni := $(call sources,follow/cni)
SOURCES_dfw-api := $(filter-out $(LIBRARY),$(call sources,server))
PROGRAMS := dfwd dfwsyncd dfwctl dfw-api dfw-export dfw-follow dfw-cni
HOOKS := $(addprefix contrib/hooks/,libvirt proxmox lxc)
UNITS := $(wildcard loader/*.service.in sync/*.service.in sync/*.timer.in export/*.service.in)
UNITS += $(wildcard follow/*.service.in server/*.service.in ctl/*.service.in ctl/*.timer.in)
BPF_OBJECTS := $(patsubst %.bpf.c,$(B)/%.bpf.o,$(wildcard bpf/*.bpf.c))
SKELETONS := $(BPF_OBJECTS:.bpf.o=.skel.h)
# Everything that the one rule for linking makes, and the one for archives.
LINKED := $(addprefix $(B)/,$(PROGRAMS))
ARCHIVES := $(B)/libdfw.a $(B)/obj/sync.a $(B)/obj/import.a

.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
# make removes no file that a rule names. .SECONDARY would hide that a header is gone.
.PHONY: kept
kept: $(GENERATED) $(BPF_OBJECTS) $(SKELETONS)

##@ Build
.PHONY: all deps install uninstall deb rpm
all: $(LINKED) ## build everything
	@tools/compile_commands.sh $(B)

deps: ; @: ## install the Debian packages that building needs (root)

# The console's libraries are in build/npm/bundle, and its checkers are in build/npm/lint.
$(B)/npm/bundle/installed: server/console/package-lock.json
	$(call say,FETCH,$(@D))
	$(Q)rm -rf $(@D) && tools/npm.sh $< $(@D)
	@touch $@
# Their own launchers need Node.js, so the links lead to the programs themselves.
$(B)/npm/lint/installed: server/console/package-lock.json
	$(call say,FETCH,$(@D))
	$(Q)rm -rf $(@D) && tools/npm.sh $< $(@D) --dev
	$(Q)cd $(@D)/node_modules && mkdir .bin && \
		ln -sr @biomejs/cli-*/biome @typescript/*/lib/tsc .bin/
	@touch $@

ESBUILD ?= esbuild
all: $(B)/console/index.html
$(B)/console/index.html: $(wildcard server/console/*) $(B)/npm/bundle/installed
	$(call say,BUNDLE,console)
	@rm -rf $(@D) && mkdir -p $(@D)
	$(Q)NODE_PATH=$(B)/npm/bundle/node_modules $(ESBUILD) --outdir=$(@D) \
		--bundle --format=esm --minify --log-level=error \
		$(addprefix server/console/,main.js login.js console.css)
	$(Q)cp server/console/*.svg server/console/*.html $(@D)

$(B)/libdfw.a: $(call obj,$(LIBRARY))
$(B)/obj/sync.a: $(call obj,$(SYNC))
$(foreach name,$(PROGRAMS),$(eval $(B)/$(name): $(call obj,$(SOURCES_$(name))) $(B)/libdfw.a))
$(B)/dfwsyncd $(B)/dfwctl $(B)/dfw-follow: $(B)/obj/sync.a
$(B)/obj/import.a: $(call obj,$(IMPORT))
$(B)/dfw-follow: $(B)/obj/import.a
# common/system/http_client.c finds libcurl by dlopen(). These load it at their start, before any
# sandbox.
%/dfwsyncd %/dfw-follow: private LDLIBS += -Wl,--push-state,--no-as-needed -lcurl -Wl,--pop-state

VERSIONED := $(shell grep -rl --include='*.c' DFW_VERSION common ctl export follow import libdfw \
	loader ops policy selftests server sync)
$(call obj,$(VERSIONED)): $(CHANGELOG)
$(call obj,$(LIBRARY)): | $(GENERATED_HEADERS)
$(call obj,$(SOURCES_dfwd)): | $(SKELETONS)
# libfixbuf needs GLib, but Debian 12's does not name it as a dependency.
$(call obj,$(SOURCES_dfw-export)): private CPPFLAGS += $(GLIB)
%/dfw-export %/export_records: private LDLIBS := \
	-Wl,--push-state,--no-as-needed -lglib-2.0 -Wl,--pop-state $(LDLIBS)

# compile WORD, COMMAND: the recipe for an object. The .cmd file is for compile_commands.json.
define compile
$(call say,$(1),$<)
@mkdir -p $(@D)
@printf '%s\n' $(2) -c $< -o $@ >$@.cmd
$(Q)$(2) $(if $(filter $(GENERATED),$<),$(GENERATED_CFLAGS)) -c $< -o $@
endef
$(B)/obj/compiler-checked: tools/gcc.sh
	$(Q)CC='$(CC)' tools/gcc.sh && mkdir -p $(@D) && touch $@
$(B)/obj/%.o: %.c $(B)/obj/compiler-checked
	$(call compile,CC,$(CC) $(CPPFLAGS) $(HARDENING) $(CFLAGS))
$(B)/%.bpf.o: %.bpf.c
	$(call compile,BPF,$(CLANG) $(BPF_CFLAGS))
$(B)/bpf/%.skel.h: $(B)/bpf/%.bpf.o
	$(call say,SKEL,$<)
	$(Q)$(BPFTOOL) gen skeleton $< name $* > $@
$(B)/policy/%.tab.c $(B)/policy/%.tab.h: policy/%.y
	$(call say,BISON,$<)
	@mkdir -p $(@D)
	$(Q)$(BISON) -Wall $(if $(WERROR),-Werror) -d -o $(B)/policy/$*.tab.c $<
$(B)/policy/%.lex.c $(B)/policy/%.lex.h: policy/%.l
	$(call say,FLEX,$<)
	@mkdir -p $(@D)
	$(Q)$(FLEX) --header-file=$(B)/policy/$*.lex.h -o $(B)/policy/$*.lex.c $<

install: all ## install binaries, man pages, completion and units (DESTDIR, PREFIX)
	install -D -m 0755 -t $(DESTDIR)$(SBINDIR) $(addprefix $(B)/,$(PROGRAMS))
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man5 docs/man/*.5
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man7 docs/man/*.7
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man8 docs/man/*.8
	install -D -m 0755 -t $(DESTDIR)$(DATADIR)/hooks $(HOOKS)
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/hooks contrib/hooks/dfw_hooks.py
	install -D -m 0755 -t $(DESTDIR)$(DATADIR)/selinux contrib/selinux/module
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/selinux contrib/selinux/dfw.cil
	install -D -m 0755 -t $(DESTDIR)$(DATADIR) contrib/qemu/dfw-migrate
	install -D -m 0644 -t $(DESTDIR)$(DATADIR) contrib/bpftool/dfw.jq
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/console $(B)/console/*
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/monitoring contrib/monitoring/*
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/fail2ban contrib/fail2ban/*.conf
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/suricata contrib/suricata/*
	install -D -m 0644 -t $(DESTDIR)$(VIMDIR)/ftdetect contrib/editors/dfw.vim
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/vscode contrib/editors/package.json
	install -d $(addprefix $(DESTDIR),$(COMPLETIONDIR) $(ZSHDIR) $(FISHDIR) $(VIMDIR)/syntax)
	install -d $(DESTDIR)$(UNITDIR)
	$(B)/dfwctl --bash-completion > $(DESTDIR)$(COMPLETIONDIR)/dfwctl
	$(B)/dfwctl --zsh-completion > $(DESTDIR)$(ZSHDIR)/_dfwctl
	$(B)/dfwctl --fish-completion > $(DESTDIR)$(FISHDIR)/dfwctl.fish
	$(B)/dfwctl --syntax vim > $(DESTDIR)$(VIMDIR)/syntax/dfw.vim
	$(B)/dfwctl --syntax textmate > $(DESTDIR)$(DATADIR)/vscode/dfw.tmLanguage.json
	$(B)/dfwctl --schema > $(DESTDIR)$(DATADIR)/api.schema.json
	for unit in $(UNITS); do \
		sed 's|@SBINDIR@|$(SBINDIR)|g' $$unit \
			> $(DESTDIR)$(UNITDIR)/$$(basename $$unit .in); \
	done
	for unit in export follow; do \
		install -D -m 0644 export/proxmox-$$unit.conf \
			$(DESTDIR)$(UNITDIR)/dfw-$$unit@proxmox.service.d/log.conf; \
	done
	install -d $(DESTDIR)$(OVS_WANTS)
	ln -sf ../dfw-guard-ovs.service ../dfw-ovs-broker.service $(DESTDIR)$(OVS_WANTS)/

uninstall: ## remove the installed files
	rm -f $(addprefix $(DESTDIR)$(SBINDIR)/,$(PROGRAMS)) $(DESTDIR)$(COMPLETIONDIR)/dfwctl
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man5/,$(notdir $(wildcard docs/man/*.5)))
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man7/,$(notdir $(wildcard docs/man/*.7)))
	rm -rf $(addprefix $(DESTDIR)$(DATADIR)/,hooks fail2ban dfw-migrate monitoring console)
	rm -rf $(addprefix $(DESTDIR)$(DATADIR)/,api.schema.json dfw.jq selinux suricata vscode)
	rm -f $(DESTDIR)$(ZSHDIR)/_dfwctl $(DESTDIR)$(FISHDIR)/dfwctl.fish
	rm -f $(addprefix $(DESTDIR)$(VIMDIR)/,ftdetect/dfw.vim syntax/dfw.vim)
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man8/,$(notdir $(wildcard docs/man/*.8)))
	rm -f $(addprefix $(DESTDIR)$(UNITDIR)/,$(notdir $(patsubst %.in,%,$(UNITS))))
	rm -f $(DESTDIR)$(UNITDIR)/dfw-*@proxmox.service.d/log.conf
	rm -f $(addprefix $(DESTDIR)$(OVS_WANTS)/,dfw-guard-ovs.service dfw-ovs-broker.service)

# debhelper packages the result of `make install`. -d skips the check of build dependencies:
# tools/deps.sh installs them, without a C++ compiler. xz's usual level would take most of the time.
DEB := $(B)/deb
deb: all ## make Debian packages in build/deb
	@rm -rf $(DEB) && mkdir -p $(DEB)/dfw
	@cp -r packaging/debian *.md contrib docs $(DEB)/dfw/
	$(call say,DEB,$(DEB))
	$(Q)cd $(DEB)/dfw && env -u MAKEFLAGS -u MAKELEVEL TREE=$(CURDIR) \
		DEB_BUILD_OPTIONS=noautodbgsym DPKG_DEB_COMPRESSOR_LEVEL=1 \
		dpkg-buildpackage -b -d -us -uc >../log 2>&1 || { tail -n 30 ../log; exit 1; }
	@ls $(DEB)/*.deb

.PHONY: image repo site
image: all ## make the image for Kubernetes in build/dfw-image.tar (IMAGE names it)
	$(Q)tools/image.sh $(B) $(B)/dfw-image.tar $(IMAGE)

repo: deb ## make a signed apt repository in build/repo (REPO_KEY)
	$(Q)tools/repo.sh $(B)/repo $(DEB)/*.deb

site: ## build the manual as a searchable site in build/site
	$(Q)PYTHONDONTWRITEBYTECODE=1 mkdocs build --site-dir $(B)/site
	@echo "To read and search it: python3 -m http.server -b 127.0.0.1 -d $(B)/site"

.PHONY: release publish
release: deb image site ## gather a release in build/release (TAG, SIGNING_KEY; needs helm)
	$(Q)tools/release.sh gather $(B) $(VERSION)

publish: ## push build/release to the branch gh-pages of PUBLISH_TO
	$(Q)tools/release.sh publish $(B) $(VERSION)

RPM := $(CURDIR)/$(B)/rpm
SPEC := packaging/rpm/dfw.spec
rpm: all ## make RPM packages in build/rpm (rpmbuild)
	@rm -rf $(RPM) && mkdir -p $(RPM)/BUILD
	$(call say,RPM,$(RPM))
	$(Q)env -u MAKEFLAGS -u MAKELEVEL rpmbuild -bb --nodeps \
		--define '_topdir $(RPM)' --define '_rpmdir $(RPM)' \
		--define '_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' \
		--define 'tree $(CURDIR)' \
		$(SPEC) >$(RPM)/log 2>&1 || { tail -n 30 $(RPM)/log; exit 1; }
	@ls $(RPM)/*.rpm

include selftests/Makefile

LINKER = $(CC) $(CFLAGS) -pie $(LINK_FLAGS)
$(LINKED):
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	@$(LINK_CHECK)
	$(Q)$(LINKER) $(LDFLAGS) $(WRAPS) -o $@ $(filter %.o %.so,$^) -Wl,--as-needed \
		-Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(LDLIBS)

# The archives are thin: they only name their objects.
$(ARCHIVES):
	$(call say,AR,$@)
	$(Q)rm -f $@ && $(AR) qcsT $@ $^

##@ Other
.PHONY: clean help
clean: ## remove build/
	rm -rf $(B)

help: ## this text
	@awk 'BEGIN { FS = ":.*## " } /^##@/ { printf "\n%s\n", substr($$0, 5) } \
		/^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

-include $(shell find $(addprefix $(B)/,obj san bpf selftests fuzz/obj) \
	-type f -name '*.d' 2>/dev/null)
endif
