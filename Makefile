# SPDX-License-Identifier: GPL-2.0
# `make help` lists the targets.

# The packages that a goal needs, by the lists of tools/deps.sh. They are installed before anything
# else is read or run, also with -j: a second make does the rest.
LISTS_deps := build
LISTS_deb := build deb
LISTS_demo := build demo
LISTS_lint := build deb lint
LISTS_check := build deb test lint
LISTS_check-long := build deb test lint
$(foreach goal,conformance bench bench-compare bench-groups bench-light,\
	$(eval LISTS_$(goal) := build test))
LISTS := $(sort $(foreach goal,$(MAKECMDGOALS),$(LISTS_$(goal))))
ifneq ($(LISTS),)
# The tests are built on all processors, unless -j says otherwise.
PARALLEL = $(if $(filter check%,$(MAKECMDGOALS)),$(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc)))
.PHONY: packages $(MAKECMDGOALS)
$(MAKECMDGOALS): packages
	@:
packages:
	@tools/deps.sh $(LISTS)
	@$(MAKE) --no-print-directory LISTS= $(PARALLEL) $(MAKECMDGOALS)
else

# The version is written only in the packages' changelog.
CHANGELOG := packaging/debian/changelog
VERSION := $(shell sed -n '1s/.*(\(.*\)).*/\1/p' $(CHANGELOG))
PREFIX ?= /usr/local
DESTDIR ?=
SBINDIR := $(PREFIX)/sbin
LIBDIR := $(PREFIX)/lib
INCLUDEDIR := $(PREFIX)/include
MANDIR := $(PREFIX)/share/man
DATADIR := $(PREFIX)/share/dfw
COMPLETIONDIR := $(PREFIX)/share/bash-completion/completions
UNITDIR ?= $(PREFIX)/lib/systemd/system

# Outside Debian, clang's name has no version number.
CLANG ?= $(if $(shell command -v clang-19),clang-19,clang)
BPFTOOL ?= bpftool
BISON ?= bison
FLEX ?= flex
OBJCOPY ?= objcopy
B := build

# Debian installs bpftool outside an ordinary user's PATH.
export PATH := $(PATH):/usr/sbin:/sbin

# V=1 shows the commands.
Q := $(if $(V),,@)
say = @$(if $(V),true,printf '  %-7s %s\n' $(1) $(2))

# WERROR=1, for developers and CI: a warning ends the build. Compilers newer than ours warn of more,
# and sometimes wrongly.
WARNINGS := -Wall -Wextra $(if $(WERROR),-Werror)
CPPFLAGS += -Iinclude -I. -Ilib -Iselftests/unit -Iselftests/lib -I$(B) -I$(B)/bpf \
	-D_GNU_SOURCE -DDFW_VERSION='"$(VERSION)"'
# -g1 keeps only the line numbers, and builds faster.
DEBUG_INFO ?= -g
CFLAGS ?= -O2 $(DEBUG_INFO)
LDFLAGS ?= -Wl,-z,relro -Wl,-z,now
# Not for builds with sanitizers, which cannot see through fortified calls.
FORTIFY := -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
CFLAGS += -std=gnu17 -fstack-protector-strong -Wshadow $(WARNINGS) -MMD -MP
SANITIZE := -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer -O1
# The architecture, as libbpf's headers name it.
MACHINE = $(firstword $(subst -, ,$(shell $(CC) -dumpmachine)))
BPF_ARCH = $(patsubst aarch64,arm64,$(patsubst x86_64,x86,$(MACHINE)))
# A cross compiler may have its own root, with the headers of its architecture.
SYSROOT = $(shell $(CC) -print-sysroot 2>/dev/null)
BPF_CFLAGS = -g -O2 -target bpf -mcpu=v3 -fno-strict-aliasing $(WARNINGS) -Iinclude \
	$(SYSROOT:%=--sysroot=%) -I$(SYSROOT)/usr/include/$(shell $(CC) -print-multiarch) \
	-D__TARGET_ARCH_$(BPF_ARCH) -MMD -MP
# The output of flex and bison causes warnings.
GENERATED_CFLAGS := -Wno-error -Wno-unused-function -Wno-shadow -Wno-unused-parameter \
	-Wno-sign-compare

DFWD_LIBS := -lxdp -lbpf -lelf -lz -lnanomsg -lmnl -ljansson
DFWSYNCD_LIBS := -lbpf -lelf -lz -lnanomsg -lmnl -lsodium -lcurl -ljansson -lm
GLIB = $(patsubst -I%,-isystem %,$(shell pkg-config --cflags glib-2.0))
EXPORT_LIBS = -lbpf -lelf -lz -lnanomsg -lmnl -ljansson -lmicrohttpd -lfixbuf \
	$(shell pkg-config --libs glib-2.0)
DFWCTL_FIRST_LIBS := -ljansson -lmnl
DFWCTL_LIBS := $(DFWCTL_FIRST_LIBS) -lbpf -lnanomsg -lsodium -lncursesw -ltinfo
TEST_LIBS := -lbpf -lelf -lz -lnanomsg -lmnl -ljansson -lm -lpthread

POLICY := $(wildcard policy/*/*.c) $(patsubst %.y,$(B)/%.tab.c,$(wildcard policy/*/*.y)) \
	$(patsubst %.l,$(B)/%.lex.c,$(wildcard policy/*/*.l))
COMMON := $(wildcard lib/*.c api/model/*.c api/pins/*.c) api/control/sync_link.c $(POLICY)
LOADER := $(wildcard loader/*.c loader/*/*.c)
CTL := $(filter-out ctl/libraries.c,$(wildcard ctl/*.c ctl/*/*.c))
# Import without its command, for tests.
IMPORT := $(filter-out %/import.c,$(wildcard ctl/import/*.c)) \
	$(addprefix ctl/cli/,complain.c input.c instance.c output.c table.c)
CLIENT := api/control/request.c $(wildcard api/*.c api/ops/*.c) lib/json_text.c
EXPORT := $(wildcard export/*.c)
SYNC := $(wildcard sync/*.c)
SYNCD := $(wildcard sync/daemon/*.c)
# Keys, certificates and sessions: needs libsodium and sync/wire.c.
SECURE := $(wildcard sync/secure/*.c)
XPORT := sync/daemon/xport.c sync/daemon/door.c
# The policy store on etcd: needs libcurl, libsodium and the core.
ETCD := $(wildcard sync/etcd/*.c)
PROGRAMS := dfwd dfwsyncd dfwctl dfw-export
HOOKS := $(addprefix contrib/hooks/,libvirt proxmox lxc incus)
UNITS := $(wildcard loader/*.service.in sync/*.service.in export/*.service.in)
SIM := $(wildcard selftests/sim/*.c)
TESTLIB := $(wildcard selftests/lib/*.c)
WORLD_TESTS := $(addprefix $(B)/selftests/unit/world_,hosts moves remote)
UNIT_TESTS := $(filter-out %/dfwd_remote,$(patsubst %.c,$(B)/%,$(wildcard selftests/unit/*.c))) \
	$(WORLD_TESTS) \
	$(patsubst selftests/bpf/%.c,$(B)/selftests/unit/bpf_%,$(wildcard selftests/bpf/*.c))
FUZZERS := $(patsubst selftests/fuzz/%_fuzz.c,%,$(wildcard selftests/fuzz/*_fuzz.c))
REPLAYS := $(FUZZERS:%=$(B)/selftests/fuzz/%)
# The datapath's headers, compiled for this machine's CPU.
HOST_FLAGS := -DDFW_HOST -Iselftests/host -fno-strict-aliasing
BPF_OBJECTS := $(patsubst %.bpf.c,$(B)/%.bpf.o,$(wildcard bpf/*.bpf.c))
SKELETONS := $(BPF_OBJECTS:.bpf.o=.skel.h)
GENERATED_HEADERS := $(patsubst %.c,%.h,$(filter $(B)/%,$(POLICY)))
obj = $(patsubst %.c,$(B)/obj/%.o,$(1))
san = $(patsubst %.c,$(B)/san/%.o,$(1))

.DEFAULT_GOAL := all
# make removes no file that a rule names. .SECONDARY would hide that a header is gone.
SOURCES := $(filter-out $(B)/% %.bpf.c,$(wildcard */*.c */*/*.c)) $(filter $(B)/%,$(POLICY))
.PHONY: kept
kept: $(call obj,$(SOURCES)) $(call san,$(SOURCES)) $(SOURCES) $(BPF_OBJECTS) $(SKELETONS)
.DELETE_ON_ERROR:

##@ Build
.PHONY: all deps install uninstall deb rpm
all: $(addprefix $(B)/,$(PROGRAMS)) ## build everything

deps: ; @: ## install the Debian packages that building needs (root)

$(call obj,$(shell grep -rl --include='*.c' DFW_VERSION ctl export loader sync)): $(CHANGELOG)
# Optimised objects in obj/; in san/ those with sanitizers, for the unit tests.
$(B)/obj/%.o: %.c
	$(call say,CC,$<)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(FORTIFY) $(CFLAGS) -c $< -o $@
$(B)/obj/$(B)/%.o: $(B)/%.c
	$(call say,CC,$<)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(FORTIFY) $(CFLAGS) $(GENERATED_CFLAGS) -c $< -o $@
$(B)/san/%.o: %.c
	$(call say,SAN,$<)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) $(SANITIZE) -c $< -o $@
$(B)/san/$(B)/%.o: $(B)/%.c
	$(call say,SAN,$<)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) $(GENERATED_CFLAGS) $(SANITIZE) -c $< -o $@

$(B)/policy/%.tab.c $(B)/policy/%.tab.h: policy/%.y
	$(call say,BISON,$<)
	@mkdir -p $(@D)
	$(Q)$(BISON) -Wall $(if $(WERROR),-Werror) -d -o $(B)/policy/$*.tab.c $<
$(B)/policy/%.lex.c $(B)/policy/%.lex.h: policy/%.l
	$(call say,FLEX,$<)
	@mkdir -p $(@D)
	$(Q)$(FLEX) --header-file=$(B)/policy/$*.lex.h -o $(B)/policy/$*.lex.c $<
$(call obj,$(POLICY)) $(call san,$(POLICY)): | $(GENERATED_HEADERS)

$(B)/bpf/%.bpf.o: bpf/%.bpf.c
	$(call say,BPF,$<)
	@mkdir -p $(@D)
	$(Q)$(CLANG) $(BPF_CFLAGS) -c $< -o $@
$(B)/bpf/%.skel.h: $(B)/bpf/%.bpf.o
	$(call say,SKEL,$<)
	$(Q)$(BPFTOOL) gen skeleton $< name $* > $@
$(call obj,$(LOADER)) $(call san,$(wildcard selftests/bpf/*.c)): | $(SKELETONS)

$(B)/dfwd: $(call obj,$(LOADER) $(COMMON))
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWD_LIBS)
$(B)/dfwsyncd: $(call obj,$(SYNCD) $(SECURE) $(ETCD) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWSYNCD_LIBS)
$(B)/libdfw.a: $(call obj,$(CLIENT))
	$(call say,AR,$@)
	$(Q)rm -f $@ && $(AR) rcs $@ $^
DFWCTL_OBJECTS := $(call obj,$(CTL) $(SECURE) sync/wire.c $(COMMON)) $(B)/libdfw.a
$(B)/dfwctl: $(call obj,ctl/libraries.c) $(DFWCTL_OBJECTS)
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWCTL_FIRST_LIBS)
# Its tables have thousands of pointers, which the loader reads faster in the packed form. Debian
# 12's linker has that form only for x86.
$(B)/dfwctl: private LDFLAGS += $(if $(filter x86,$(BPF_ARCH)),$(PACKED))
PACKED := -Wl,-z,pack-relative-relocs
# dfwctl loads some libraries late (ctl/libraries.c). A copy that is linked with all of them gives
# their names, and the dependencies of the Debian package.
$(B)/obj/dfwctl: $(DFWCTL_OBJECTS)
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWCTL_LIBS)
$(B)/sonames.h: $(B)/obj/dfwctl
	$(Q)readelf -d $< | sed -n 's/.*\[\(lib\([a-z]*\)\.so.*\)\]/#define SONAME_\2 "\1"/p' >$@
$(call obj,ctl/libraries.c): $(B)/sonames.h

# web.c embeds the page.
$(call obj,export/web.c): $(wildcard export/page/*)
# libfixbuf needs GLib.
$(call obj,export/told_flow.c export/ipfix.c): CPPFLAGS += $(GLIB)
$(B)/dfw-export: $(call obj,$(EXPORT) $(COMMON)) $(B)/libdfw.a
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(EXPORT_LIBS)

install: all ## install binaries, man pages, completion and units (DESTDIR, PREFIX)
	install -D -m 0755 -t $(DESTDIR)$(SBINDIR) $(addprefix $(B)/,$(PROGRAMS))
	install -D -m 0644 -t $(DESTDIR)$(LIBDIR) $(B)/libdfw.a
	install -D -m 0644 -t $(DESTDIR)$(INCLUDEDIR)/dfw include/dfw/migrate.h
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man5 docs/man/*.5
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man7 docs/man/*.7
	install -D -m 0644 -t $(DESTDIR)$(MANDIR)/man8 docs/man/*.8
	install -D -m 0755 -t $(DESTDIR)$(DATADIR)/hooks $(HOOKS)
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/hooks contrib/hooks/dfw_hooks.py
	install -D -m 0755 -t $(DESTDIR)$(DATADIR) contrib/qemu/dfw-migrate
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/monitoring contrib/monitoring/*
	install -D -m 0644 -t $(DESTDIR)$(DATADIR)/fail2ban contrib/fail2ban/dfw.conf
	install -d $(DESTDIR)$(COMPLETIONDIR) $(DESTDIR)$(UNITDIR)
	$(B)/dfwctl --bash-completion > $(DESTDIR)$(COMPLETIONDIR)/dfwctl
	for unit in $(UNITS); do \
		sed 's|@SBINDIR@|$(SBINDIR)|g' $$unit \
			> $(DESTDIR)$(UNITDIR)/$$(basename $$unit .in); \
	done

uninstall: ## remove the installed files
	rm -f $(addprefix $(DESTDIR)$(SBINDIR)/,$(PROGRAMS)) $(DESTDIR)$(COMPLETIONDIR)/dfwctl
	rm -f $(DESTDIR)$(LIBDIR)/libdfw.a $(DESTDIR)$(INCLUDEDIR)/dfw/migrate.h
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man5/,$(notdir $(wildcard docs/man/*.5)))
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man7/,$(notdir $(wildcard docs/man/*.7)))
	rm -rf $(addprefix $(DESTDIR)$(DATADIR)/,hooks fail2ban dfw-migrate monitoring)
	rm -f $(addprefix $(DESTDIR)$(MANDIR)/man8/,$(notdir $(wildcard docs/man/*.8)))
	rm -f $(addprefix $(DESTDIR)$(UNITDIR)/,$(notdir $(patsubst %.in,%,$(UNITS))))

# debhelper packages the result of `make install`. -d skips the check of build dependencies:
# tools/deps.sh installs them, without a C++ compiler.
DEB := $(B)/deb
deb: all ## make Debian packages in build/deb
	@rm -rf $(DEB) && mkdir -p $(DEB)/dfw && cp -r packaging/debian README.md docs $(DEB)/dfw/
	$(call say,DEB,$(DEB))
	$(Q)cd $(DEB)/dfw && env -u MAKEFLAGS -u MAKELEVEL TREE=$(CURDIR) \
		DEB_BUILD_OPTIONS=noautodbgsym \
		dpkg-buildpackage -b -d -us -uc >../log 2>&1 || { tail -n 30 ../log; exit 1; }
	@ls $(DEB)/*.deb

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

##@ Try
.PHONY: demo bench bench-groups bench-light
demo: all ## show the main job on real packets (root)
	@selftests/demo.sh

bench: all ## ns per packet, against no firewall and against nftables (root; ARGS=--quick)
	@selftests/bench/run $(ARGS)
bench-compare: all ## like bench, compared with docs/bench/baseline.json
	@selftests/bench/run --compare $(ARGS)

bench-groups: all ## changes of large groups and policies, against their targets (root)
	@selftests/bench/groups
	@selftests/bench/policy

bench-light: all ## the cost of an idle vport and dfwd, now and in the oldest build (root)
	@selftests/bench/light

# The classifier alone, in the kernel: ns a decision of a policy or a ClassBench rule set.
$(B)/selftests/bench/classify: $(call obj,selftests/bench/classify.c $(TESTLIB) $(COMMON)) | \
		$(B)/selftests/bench/classify.bpf.o
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(TEST_LIBS)
$(B)/selftests/bench/classify.bpf.o: selftests/bench/classify.bpf.c
	$(call say,BPF,$<)
	@mkdir -p $(@D)
	$(Q)$(CLANG) $(BPF_CFLAGS) -c $< -o $@

# Moves between two hosts; selftests/bench/moves.sh runs it.
$(B)/selftests/bench/moves: $(call obj,selftests/bench/moves.c $(COMMON)) $(B)/libdfw.a
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(TEST_LIBS)

# selftests/bench/xport.c describes this benchmark.
$(B)/selftests/bench/xport: $(call obj,selftests/bench/xport.c $(XPORT) $(SECURE) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(TEST_LIBS) -lsodium
$(B)/selftests/bench/churn: $(call obj,selftests/bench/churn.c)
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -lnanomsg -ljansson

##@ Test
.PHONY: test check check-long kernels unit-tests conformance sim fuzz lint
# `make test` runs every unit test but these. None needs a package beyond those of the build.
ROOT_TESTS := bpf_% ctl_client view_pins
SLOW_TESTS := datapath_soak datapath_table dfwd_hosts dfwd_moves policy_classbench world_moves
# `make check` leaves these to selftests/long/simulated_cluster.sh. world_* runs the same sources.
LONG_TESTS := $(addprefix $(B)/selftests/unit/,dfwd_hosts dfwd_moves)
QUICK_TESTS := $(filter-out $(ROOT_TESTS) $(SLOW_TESTS),$(notdir $(UNIT_TESTS)))
QUICK_SETTINGS := DFW_KILL_STEP=61 DFW_QUICK=1
QUICK_SEEDS := 1..200
test: $(QUICK_TESTS:%=$(B)/selftests/unit/%) $(B)/sim ## quick tests without root: under a minute
	@$(QUICK_SETTINGS) selftests/run -j 2 unit $(QUICK_TESTS)
	@$(B)/sim --seeds $(QUICK_SEEDS)

.PHONY: mutants
mutants: ## plant faults in a copy of the tree; `make test` must find 9 in 10 (ARGS=NAME..)
	+@selftests/mutants/run $(ARGS)

check: all unit-tests $(B)/sim deb ## tests and lint, or those of ARGS, see selftests/run (root)
	@selftests/run $(or $(ARGS),-j $$(nproc))

check-long: all unit-tests $(LONG_TESTS) $(B)/sim deb ## the slow tests, or those of ARGS (root)
	@selftests/run long $(ARGS)

unit-tests: $(filter-out $(LONG_TESTS),$(UNIT_TESTS)) ## build the unit tests (with ASan and UBSan)
unit-tests: $(addprefix $(B)/selftests/,etcd_host handshakes liar verifier bench/churn later/dfwctl)
unit-tests: $(B)/selftests/frame $(B)/selftests/senders $(REPLAYS)

# For other kernels in qemu: standalone, and without sanitizers, which slow an emulated machine.
$(B)/selftests/frame: $(call obj,selftests/qemu/frame.c)
$(B)/selftests/senders: $(call obj,selftests/qemu/senders.c)
$(B)/selftests/verifier: $(call obj,selftests/bpf/verifier_stats.c)
$(addprefix $(B)/selftests/,frame senders verifier):
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -lbpf -lelf -lz
kernels: all $(B)/selftests/verifier ## run the verifiers of other kernels (ARGS="-k 7.0 -c 19")
	@selftests/kernels $(ARGS)

# A unit test links the code that it tests, unless it includes a .c file of ctl/ directly.
tests = $(filter $(B)/selftests/unit/$(1)_%,$(UNIT_TESTS))
$(call tests,sync): $(B)/selftests/unit/%: $(B)/san/selftests/unit/%.o $(call san,$(SYNC))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS)
$(call tests,etcd): $(B)/selftests/unit/%: $(B)/san/selftests/unit/%.o \
		$(call san,$(ETCD) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS) -lcurl -lsodium
# A host's core and etcd client without the rest: selftests/netns/etcd.sh drives it.
$(B)/selftests/etcd_host: $(B)/san/selftests/etcd/host.o $(call san,$(ETCD) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS) -lcurl -lsodium
# These play a stranger and a stolen host for selftests/long/strangers.sh.
$(B)/selftests/handshakes $(B)/selftests/liar: $(B)/selftests/%: $(B)/san/selftests/secure/%.o \
		$(call san,$(XPORT) $(SECURE) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS) -lsodium
$(call tests,secure): $(B)/selftests/unit/%: $(B)/san/selftests/unit/%.o \
		$(call san,$(SECURE) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS) -lsodium
$(call tests,xport): $(B)/selftests/unit/%: $(B)/san/selftests/unit/%.o \
		$(call san,$(XPORT) $(SECURE) $(SYNC) $(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS) -lsodium
HOST_TESTS := $(patsubst selftests/unit/%.c,%,$(wildcard selftests/unit/datapath_*.c)) tcp_twin
$(addprefix $(B)/selftests/unit/,$(HOST_TESTS)): $(B)/san/selftests/host/host_maps.o
$(HOST_TESTS:%=$(B)/san/selftests/unit/%.o): CPPFLAGS += $(HOST_FLAGS)
$(B)/san/selftests/host/host_maps.o: CPPFLAGS += $(HOST_FLAGS)
# Each of them holds the whole datapath. To optimise it takes longer than most of them run.
OPTIMISED_TESTS := datapath_lane datapath_soak datapath_table
$(patsubst %,$(B)/san/selftests/unit/%.o,$(filter-out $(OPTIMISED_TESTS),$(HOST_TESTS))): \
	SANITIZE += -O0
# A stand-in for the next release: this tree with a higher layout version for its maps.
LATER := loader/kernel/object.c api/pins/view_pins.c ctl/cli/instance.c
later = $(call obj,$(filter-out $(LATER),$(1))) \
	$(patsubst %.c,$(B)/selftests/later/%.o,$(filter $(LATER),$(1)))
$(B)/selftests/later/%.o: %.c | $(SKELETONS) $(GENERATED_HEADERS)
	$(call say,LATER,$<)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) -DDFW_LAYOUT_VERSION=99 $(CFLAGS) -c $< -o $@
$(B)/selftests/later/dfwd: $(call later,$(LOADER) $(COMMON))
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWD_LIBS)
$(B)/selftests/later/dfwctl: $(call later,ctl/libraries.c $(CTL) $(SECURE) sync/wire.c $(COMMON)) \
		$(B)/libdfw.a
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(DFWCTL_FIRST_LIBS)
# dfwd itself runs in a simulated kernel: selftests/kernel/kernel.h.
KERNEL := $(wildcard selftests/kernel/*.c)
$(B)/selftests/kernel.so: $(KERNEL) $(wildcard selftests/kernel/*.h)
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(filter-out -MMD -MP,$(CFLAGS)) -shared -fPIC -o $@ \
		$(KERNEL) -lmnl -lpthread
$(B)/selftests/unit/dfwd_%: $(B)/san/selftests/unit/dfwd_%.o $(call san,$(KERNEL) $(COMMON)) | \
		$(B)/selftests/kernel.so $(B)/selftests/later/dfwd $(addprefix $(B)/,$(PROGRAMS))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS)
# world_NAME is the test dfwd_NAME with all its programs in one process: selftests/world/world.h.
WORLD := $(wildcard selftests/world/*.c)
WORLD_PROGRAMS := $(patsubst %,$(B)/selftests/world/%.o,dfwd dfwsyncd dfwctl)
$(B)/selftests/world/dfwd.o: $(call obj,$(LOADER))
$(B)/selftests/world/dfwsyncd.o: $(call obj,$(SYNCD) $(SECURE) $(ETCD) $(SYNC))
$(B)/selftests/world/dfwctl.o: $(call obj,$(CTL) $(SECURE) sync/wire.c $(CLIENT))
$(WORLD_PROGRAMS): $(B)/selftests/world/%.o: selftests/world/statics.ld $(call obj,$(COMMON))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(LD) -r -o $@ -T $< $(filter %.o,$^)
	$(Q)$(OBJCOPY) --redefine-sym main=$*_main -G $*_main --rename-section statics=$*_statics $@
$(call obj,$(WORLD) $(KERNEL)): CPPFLAGS += -DPER_PROCESS=_Thread_local
$(call obj,$(WORLD) $(KERNEL)): FORTIFY := -U_FORTIFY_SOURCE
$(WORLD_TESTS): $(B)/selftests/unit/world_%: $(B)/obj/selftests/unit/dfwd_%.o $(WORLD_PROGRAMS) \
		$(call obj,$(WORLD) $(KERNEL) $(COMMON)) | $(B)/selftests/kernel.so $(BPF_OBJECTS)
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ \
		$$(sed -n 's/^REPLACE(\([a-z_]*\),.*/-Wl,--wrap=\1/p' $(WORLD)) \
		$(filter-out -lnanomsg,$(DFWD_LIBS) $(DFWSYNCD_LIBS) $(DFWCTL_LIBS))
$(B)/selftests/unit/world_replay: | $(B)/selftests/unit/world_hosts
$(B)/selftests/unit/datapath_named: TEST_LIBS += -lresolv
$(B)/selftests/unit/bpf_same_kernel: $(call san,$(KERNEL))
$(B)/selftests/unit/vport_forms: $(call san,sync/daemon/vport_text.c $(SYNC))
$(B)/selftests/unit/syncd_datapath: TEST_LIBS += -lcurl -lsodium
$(B)/selftests/unit/syncd_datapath: \
		$(call obj,$(filter-out %/main.c,$(SYNCD)) $(SECURE) $(ETCD) $(SYNC))
$(B)/selftests/unit/import_formats: $(call san,$(IMPORT))
$(B)/selftests/unit/ctl_client: \
		$(call san,$(addprefix ctl/cli/,complain.c instance.c output.c table.c))
$(B)/selftests/unit/bpf_%: $(B)/san/selftests/bpf/%.o $(call san,$(COMMON) $(TESTLIB)) | \
		$(BPF_OBJECTS) $(B)/selftests/bench/classify.bpf.o
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS)
$(B)/selftests/unit/%: $(B)/san/selftests/unit/%.o $(call san,$(COMMON) $(TESTLIB))
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(TEST_LIBS)

conformance: all ## the catalogue of packet sequences, a TAP line a case (root; ONLY=T01,icmp)
	@cd selftests/conformance && \
		/usr/bin/python3 conform.py --adapter dfw $(if $(ONLY),--only $(ONLY))

sim: $(B)/sim ## the distribution layer, a thousand hosts in one process (ARGS=...)
	@$(B)/sim $(ARGS)
$(B)/sim: $(call obj,$(SIM) $(SYNC))
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ -lm -ljansson

# A fuzzer is one program of selftests/fuzz/. Its corpus is selftests/fuzz/corpus/NAME, and its
# findings go to build/fuzz/found-NAME. clang builds build/fuzz/NAME, which searches;
# build/selftests/fuzz/NAME only replays files. All fuzzers share one archive of the tested code.
FUZZ_SECONDS ?= 60
FUZZ_CFLAGS := -std=gnu17 -g -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -MMD -MP
FUZZED := $(COMMON) $(SYNC) $(SECURE) $(IMPORT) sync/daemon/vport_text.c sync/etcd/message.c \
	sync/etcd/record.c selftests/host/host_maps.c
FUZZ_LIBS = $(TEST_LIBS) -lresolv -lsodium
# A fuzzer would never get past a real signature check, so these fuzzers replace the check.
$(B)/fuzz/secure_% $(B)/selftests/fuzz/secure_%: FUZZ_LIBS += -Wl,--wrap=signature_right
fuzzed = $(patsubst %.c,$(B)/fuzz/obj/%.o,$(1))
HOST_FUZZERS := $(patsubst %,selftests/fuzz/%_fuzz.c,datapath named)
$(call fuzzed,$(HOST_FUZZERS) selftests/host/host_maps.c): CPPFLAGS += $(HOST_FLAGS)
$(call san,$(HOST_FUZZERS)): CPPFLAGS += $(HOST_FLAGS)
$(call san,$(HOST_FUZZERS)): SANITIZE += -O0
$(B)/fuzz/obj/%.o: %.c | $(GENERATED_HEADERS)
	$(call say,FUZZ,$<)
	@mkdir -p $(@D)
	$(Q)$(CLANG) $(CPPFLAGS) $(FUZZ_CFLAGS) -fsanitize=fuzzer-no-link -c $< -o $@
$(B)/fuzz/obj/fuzzed.a: $(call fuzzed,$(FUZZED))
$(B)/san/fuzzed.a: $(call san,$(FUZZED))
$(B)/fuzz/obj/fuzzed.a $(B)/san/fuzzed.a:
	$(call say,AR,$@)
	$(Q)rm -f $@ && $(AR) qcsT $@ $^
$(FUZZERS:%=$(B)/fuzz/%): $(B)/fuzz/%: $(B)/fuzz/obj/selftests/fuzz/%_fuzz.o $(B)/fuzz/obj/fuzzed.a
	$(call say,LINK,$@)
	@mkdir -p $(B)/fuzz/found-$*
	$(Q)$(CLANG) $(FUZZ_CFLAGS) -fsanitize=fuzzer -o $@ $^ $(FUZZ_LIBS)
$(REPLAYS): $(B)/selftests/fuzz/%: $(B)/san/selftests/fuzz/%_fuzz.o \
		$(B)/san/selftests/fuzz/replay.o $(B)/san/fuzzed.a
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS) $(SANITIZE) -o $@ $^ $(FUZZ_LIBS)
fuzz: $(addprefix $(B)/fuzz/,$(FUZZERS)) ## run every fuzzer for FUZZ_SECONDS
	@for name in $(FUZZERS); do \
		echo "== $$name, $(FUZZ_SECONDS) s"; \
		mkdir -p $(B)/fuzz/corpus-$$name selftests/fuzz/corpus/$$name; \
		$(B)/fuzz/$$name -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 \
			-artifact_prefix=$(B)/fuzz/found-$$name/ \
			$(B)/fuzz/corpus-$$name selftests/fuzz/corpus/$$name \
			>$(B)/fuzz/$$name.log 2>&1 || \
			{ tail -n 80 $(B)/fuzz/$$name.log; exit 1; }; \
		tail -n 12 $(B)/fuzz/$$name.log; \
	done

lint: ## formatting, prose, static analysis, shellcheck, man pages
	@tools/lint.sh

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
