# SPDX-License-Identifier: GPL-2.0
# The tests' part of the Makefile, which includes this file. Paths begin at the top of the tree.
ifndef LINKED
$(error run make at the top of the tree)
endif

NM ?= nm
OBJCOPY ?= objcopy
S := $(B)/selftests
IS_GCC := $(filter cc gcc gcc-%,$(CC))
SANITIZE := -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer -O1
# These checks take a quarter of the compiler's time, and AddressSanitizer stops the access to which
# each such error leads. The searching fuzzers keep them.
SANITIZE += -fno-sanitize=null,object-size,pointer-overflow
# Without their messages, the objects have half the size. selftests/support/traps.c names the line.
SANITIZE += -fsanitize-trap=undefined
# The datapath's headers, compiled for this machine's CPU.
HOST_FLAGS := -DDFW_HOST -fno-strict-aliasing

# ---- Objects: optimised in obj/, with sanitizers in san/, for clang's fuzzers in fuzz/obj/ -------

san = $(patsubst %.c,$(B)/san/%.o,$(1))
$(B)/san/%.o: %.c $(B)/obj/compiler-checked
	$(call compile,SAN,$(CC) $(CPPFLAGS) $(CFLAGS) $(SANITIZE))
$(call san,$(LIBRARY)): | $(GENERATED_HEADERS)
$(call san,$(VERSIONED)): $(CHANGELOG)
$(call san,$(SOURCES_dfwd) $(wildcard selftests/datapath/bpf_*.c)): | $(SKELETONS)

# ---- Archives: a test gets those files of the product that it calls ------------------------------

PRODUCT := $(sort $(LIBRARY) $(SYNC) $(foreach name,$(PROGRAMS),$(SOURCES_$(name))))
SUPPORT := $(call sources,selftests/support/classifier selftests/support/sync_sim)
TESTED_CODE := $(filter-out %/main.c,$(PRODUCT) $(SUPPORT))

ARCHIVES += $(B)/obj/tested.a $(B)/san/tested.a
$(B)/obj/tested.a: $(call obj,$(TESTED_CODE))
$(B)/san/tested.a: $(call san,$(TESTED_CODE))
# What a test with sanitizers is linked with.
SAN_TESTED := $(call obj,selftests/support/traps.c) $(B)/san/tested.a

# These replace functions of other libraries, so they are linked as objects.
KERNEL := $(call sources,selftests/support/kernel_sim)
WORLD := $(call sources,selftests/support/world)
HOST := $(call sources,selftests/support/native_bpf)

# ---- Unit tests ----------------------------------------------------------------------------------

# NAME.c in a feature's folder becomes the program build/selftests/unit/NAME. The first word of its
# name decides on what it runs.
NO_FEATURES := $(foreach name,bench conformance data fuzz support,selftests/$(name)/%)
TEST_SOURCES := $(filter-out $(NO_FEATURES),$(wildcard selftests/*/*.c))
NAMES := $(basename $(notdir $(TEST_SOURCES)))
source_of = $(filter $(foreach name,$(notdir $(1)),%/$(name).c),$(TEST_SOURCES))
tests = $(addprefix $(S)/unit/,$(filter $(1),$(NAMES)))
UNIT_TESTS := $(call tests,%)
BPF_TESTS := $(call tests,bpf_%)
HOST_TESTS := $(call tests,datapath_% tcp_%)
DFWD_TESTS := $(call tests,dfwd_%)
WORLD_TESTS := $(call tests,world_%)
SAN_TESTS := $(filter-out $(WORLD_TESTS),$(UNIT_TESTS))
# The other builds of a unit test, which selftests/table explains.
FAST_TESTS := $(UNIT_TESTS:=.fast)
DFWD_WORLDS := $(DFWD_TESTS:=.world)
REAL_WORLDS := $(WORLD_TESTS:=.real)

.SECONDEXPANSION:
$(SAN_TESTS) $(REAL_WORLDS): $$(call san,$$(call source_of,$$(basename $$@)))
$(FAST_TESTS) $(WORLD_TESTS) $(DFWD_WORLDS): $$(call obj,$$(call source_of,$$(basename $$@)))
$(UNIT_TESTS) $(DFWD_WORLDS) $(REAL_WORLDS): $(SAN_TESTED)
$(FAST_TESTS): $(B)/obj/tested.a
$(BPF_TESTS): | $(BPF_OBJECTS) $(S)/bench/classify.bpf.o

$(HOST_TESTS): $(call san,$(HOST))
$(HOST_TESTS:=.fast): $(call obj,$(HOST))
HOST_SOURCES := $(call source_of,$(HOST_TESTS)) $(HOST)
$(call san,$(HOST_SOURCES)) $(call obj,$(HOST_SOURCES)): CPPFLAGS += $(HOST_FLAGS)
$(call obj,$(HOST_SOURCES)): private CFLAGS += $(if $(COVERAGE),,-O1)
$(call san,$(SOURCES_dfw-export)): private CPPFLAGS += $(GLIB)

# Optimising a test's own source takes longer than the time that it saves, except for these.
OPTIMISED_TESTS := $(HOST_TESTS) $(BPF_TESTS) policy_classbench policy_random
UNOPTIMISED := $(filter-out $(call source_of,$(OPTIMISED_TESTS)),$(TEST_SOURCES))
# A call for each of AddressSanitizer's checks compiles faster than the check itself.
COMPILE_FAST := -O0 $(if $(IS_GCC),--param=asan-instrumentation-with-call-threshold=0)
$(call san,$(UNOPTIMISED)): private SANITIZE += $(COMPILE_FAST)
$(call obj,$(UNOPTIMISED)): private CFLAGS += -O0
$(call obj,$(UNOPTIMISED)): private HARDENING :=
# The same holds for the code in which tests with sanitizers spend little time.
SELDOM_RUN := $(call sources,ops libdfw/control libdfw/store common/system \
	ctl export follow import loader policy/edit server sync/daemon \
	sync/etcd sync/secure selftests/fuzz)
$(call san,$(filter-out follow/kubernetes/%,$(SELDOM_RUN))): private SANITIZE += $(COMPILE_FAST)

# dfwd itself runs in a simulated kernel: selftests/support/kernel_sim/kernel.h.
$(S)/kernel.so: $(KERNEL) $(wildcard selftests/support/kernel_sim/*.h)
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(filter-out -MMD -MP,$(CFLAGS)) -shared -fPIC -o $@ \
		$(KERNEL) -lmnl -lpthread
$(DFWD_TESTS) $(REAL_WORLDS) $(call tests,%_same_kernel): $(call san,$(KERNEL))
$(DFWD_TESTS:=.fast): $(call obj,$(KERNEL))
$(DFWD_TESTS) $(DFWD_TESTS:=.fast) $(REAL_WORLDS): | $(S)/kernel.so $(S)/later/dfwd \
	$(PROGRAMS:%=$(B)/%)

# A world test runs all programs of a cluster in one process: selftests/support/world/world.h.
# The tests share them as world.so, which has sanitizers, and as world.fast.so.
WORLD_PROGRAMS := dfwd dfwsyncd dfwctl dfw-follow
# A copy of the daemons for each host saves a test of a cluster a tenth of its time.
WORLD_COPIES := second_dfwd third_dfwd second_dfwsyncd third_dfwsyncd
WORLD_OBJECTS := $(call obj,$(WORLD) $(KERNEL))
in_world = $(foreach kind,$(1),$(patsubst %,$(S)/world/$(kind)/%.o,$(2)))
# A world has no TCP, so it or a test may define these functions in place of a program's.
REPLACEABLE := api_probe limiter_greet
$(call in_world,obj san,dfw-follow): private REPLACEABLE += 'http_*'
$(foreach kind,obj san,$(foreach name,$(WORLD_PROGRAMS),$(eval \
	$(call in_world,$(kind),$(name)): $(call $(kind),$(SOURCES_$(name))) \
		$(B)/$(kind)/tested.a)))
# world_names PREFIX: the options that rename a program's three symbols, which begin with PREFIX.
world_names = $(foreach name,main statics statics_end, \
	--redefine-sym $(1)$(name)=$(subst -,_,$(basename $(@F)))_$(name))
$(call in_world,obj san,$(WORLD_PROGRAMS)): selftests/support/world/statics.ld
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(LD) -r -o $@ -T $< $(filter %.o,$^) $(filter %.a,$^)
	$(Q)$(OBJCOPY) -w -G main -G statics -G statics_end $(REPLACEABLE:%=-G %) \
		$(REPLACEABLE:%=-W %) $@
	$(Q)$(OBJCOPY) $(call world_names,) --redefine-sym pthread_create=world_run_helper $@
$(call in_world,obj san,$(WORLD_COPIES)): $$(@D)/$$(lastword $$(subst _, ,$$(@F)))
	$(Q)$(OBJCOPY) $(call world_names,$(basename $(<F))_) $< $@
.INTERMEDIATE: $(call in_world,obj san,$(WORLD_PROGRAMS) $(WORLD_COPIES))
$(S)/world.so: $(call in_world,san,$(WORLD_PROGRAMS) $(WORLD_COPIES)) $(WORLD_OBJECTS)
$(S)/world.fast.so: $(call in_world,obj,$(WORLD_PROGRAMS) $(WORLD_COPIES)) $(WORLD_OBJECTS)
$(S)/world.so $(S)/world.fast.so:
	$(call say,LINK,$@)
	$(Q)$(CC) $(CFLAGS) $(LDFLAGS) -shared -Wl,-soname,$(@F) $(WRAPS) -o $@ \
		$(filter $(S)/world/%,$^) -Wl,--as-needed $(LDLIBS)
$(call obj,$(WORLD) $(KERNEL) $(call source_of,$(DFWD_TESTS))): \
	private CPPFLAGS += -DPER_PROCESS=thread_local
$(WORLD_OBJECTS): HARDENING :=
ALL_WORLDS := $(WORLD_TESTS) $(WORLD_TESTS:=.fast) $(DFWD_WORLDS)
$(WORLD_TESTS) $(DFWD_WORLDS): $(S)/world.so
$(WORLD_TESTS:=.fast): $(S)/world.fast.so
$(ALL_WORLDS): $(WORLD_OBJECTS) | $(S)/kernel.so $(BPF_OBJECTS)
# A test's own wrapper would miss the calls of a library that was linked without it.
$(ALL_WORLDS): private LINK_CHECK = \
	! $(NM) -Du $(filter %.so,$^) | sed -n 's/@.*//; s/.* U //p' | grep -xF "$(WRAPPED)" || \
	{ echo "$@: add that function to selftests/support/world/defaults.c"; false; }
$(ALL_WORLDS): private LDFLAGS += -Wl,-rpath,'$$ORIGIN/..'
$(ALL_WORLDS) $(S)/world.so $(S)/world.fast.so: private LDLIBS := $(filter-out -lnanomsg,$(LDLIBS))

# ---- The tests' tools ----------------------------------------------------------------------------

# These play a stranger and a stolen host for selftests/cluster/strangers.sh.
$(S)/handshakes $(S)/liar: $(S)/%: $(B)/obj/selftests/support/attackers/%.o $(B)/obj/tested.a
# For other kernels in qemu: without sanitizers, which slow an emulated machine.
$(S)/frame $(S)/offloads $(S)/senders $(S)/signed_tcp: $(S)/%: $(B)/obj/selftests/support/qemu/%.o
$(S)/verifier: $(call obj,selftests/datapath/bpf_verifier_stats.c)
$(S)/connections: $(call obj,selftests/support/connections.c)
$(S)/nsx_side: $(call obj,selftests/support/nsx_side.c) $(B)/obj/tested.a
$(B)/sim: $(call obj,selftests/support/sync_sim/main.c) $(B)/obj/tested.a

# The test world_year on real namespaces, for selftests/cluster/year.sh.
$(S)/year: $(call obj,selftests/cluster/world_year.c selftests/support/year_ground.c) \
		$(B)/libdfw.a | $(S)/kernel.so

# A stand-in for the next release: this tree with a higher layout version for its maps.
LATER := $(addprefix $(S)/later/,dfwd dfwsyncd dfwctl)
$(S)/later/layout.o: libdfw/pins/layout.c
	$(call compile,LATER,$(CC) $(CPPFLAGS) -DDFW_LAYOUT_VERSION=99 $(CFLAGS))
$(LATER): $(S)/later/layout.o $$(call obj,$$(SOURCES_$$(@F))) $(B)/obj/sync.a $(B)/libdfw.a

# A build folder in which these programs have sanitizers. The rest are links to the usual one.
SANITIZED := $(addprefix $(B)/sanitized/,dfwd dfwsyncd dfwctl dfw-api)
$(SANITIZED): $$(call san,$$(SOURCES_$$(@F)) selftests/support/sanitizers.c) $(B)/san/tested.a
LINKED += $(SANITIZED)
.PHONY: sanitized
sanitized: all $(SANITIZED)
	@ln -sf -t $(B)/sanitized $(addprefix ../,bpf console selftests dfw-export dfw-follow)

BENCH_TOOLS := $(addprefix $(S)/bench/,both_ends churn classify inject talk)
$(BENCH_TOOLS): $(S)/bench/%: $(B)/obj/selftests/bench/%.o $(B)/obj/tested.a
$(S)/bench/classify: $(call obj,selftests/bench/dpdk.c) | $(S)/bench/classify.bpf.o
$(S)/bench/inject: | $(S)/bench/inject.bpf.o
$(S)/bench/inject.bpf.o: BPF_CFLAGS += -Wno-unused-parameter

TOOLS := $(addprefix $(S)/,handshakes liar frame offloads senders verifier year \
	connections nsx_side signed_tcp) $(LATER)

# ---- Fuzzers -------------------------------------------------------------------------------------

# A fuzzer is one program of selftests/fuzz/. Its corpus is selftests/fuzz/corpus/NAME, and its
# findings go to build/fuzz/found-NAME. clang builds build/fuzz/NAME, which searches;
# build/selftests/fuzz/NAME only replays files.
FUZZ_SECONDS ?= 60
FUZZ_CFLAGS := -std=gnu23 -g1 -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -MMD -MP
FUZZERS := $(patsubst selftests/fuzz/%_fuzz.c,%,$(wildcard selftests/fuzz/*_fuzz.c))
SEARCHERS := $(FUZZERS:%=$(B)/fuzz/%)
REPLAYS := $(FUZZERS:%=$(S)/fuzz/%)
fuzzed = $(patsubst %.c,$(B)/fuzz/obj/%.o,$(1))
$(B)/fuzz/obj/%.o: %.c | $(GENERATED_HEADERS)
	$(call compile,FUZZ,$(CLANG) $(CPPFLAGS) $(FUZZ_CFLAGS) -fsanitize=fuzzer-no-link)
HOST_FUZZERS := $(patsubst %,selftests/fuzz/%_fuzz.c,datapath hello named)
$(call fuzzed,$(HOST_FUZZERS) $(HOST)): CPPFLAGS += $(HOST_FLAGS)
$(call san,$(HOST_FUZZERS)): CPPFLAGS += $(HOST_FLAGS)
# Without optimisation, gcc would also compile the unused callbacks in the datapath's headers.
$(call san,$(HOST_FUZZERS)): private SANITIZE += -O1
ARCHIVES += $(B)/fuzz/obj/tested.a
RUN_FILES := loader/exports/% loader/flowlog/marks.c loader/flowlog/logged_flows.c
UNFUZZED := ctl/ca/% ctl/commands/% export/% loader/% sync/daemon/log/% $(wildcard sync/daemon/*.c)
UNFUZZED := $(filter-out $(RUN_FILES),$(filter $(UNFUZZED),$(TESTED_CODE)))
$(B)/fuzz/obj/tested.a: $(call fuzzed,$(filter-out $(UNFUZZED),$(TESTED_CODE))) \
	$(call obj,$(UNFUZZED))
$(SEARCHERS): $(B)/fuzz/%: $(B)/fuzz/obj/selftests/fuzz/%_fuzz.o $(B)/fuzz/obj/tested.a
$(SEARCHERS): private LINKER = $(CLANG) $(FUZZ_CFLAGS) -fsanitize=fuzzer
$(REPLAYS): $(S)/fuzz/%: $(call san,selftests/fuzz/%_fuzz.c selftests/fuzz/replay.c) $(SAN_TESTED)
$(HOST_FUZZERS:selftests/%_fuzz.c=$(B)/%): $(call fuzzed,$(HOST))
$(HOST_FUZZERS:selftests/%_fuzz.c=$(S)/%): $(call san,$(HOST))
# The fuzzer of operations asks a real dfwd in the simulated kernel.
$(B)/fuzz/operations: $(call fuzzed,$(KERNEL))
$(S)/fuzz/operations: $(call san,$(KERNEL))
$(B)/fuzz/operations $(S)/fuzz/operations: | $(S)/kernel.so $(B)/dfwd
search-operations: export DFW_BUILD = $(B)

# ---- Linking -------------------------------------------------------------------------------------

TEST_PROGRAMS := $(UNIT_TESTS) $(FAST_TESTS) $(DFWD_WORLDS) $(REAL_WORLDS) $(SEARCHERS) $(REPLAYS)
LINKED += $(TEST_PROGRAMS) $(TOOLS) $(BENCH_TOOLS) $(B)/sim
# A test that defines __wrap_NAME() gets all calls of NAME().
WRAPPED = $$($(NM) -g $(filter-out $(S)/world% %.a,$^) | sed -n 's/.* [TW] __wrap_//p')
$(TEST_PROGRAMS) $(S)/world.so $(S)/world.fast.so: private WRAPS = \
	$$(for name in $(WRAPPED); do echo -Wl,--wrap=$$name; done)
# A program that has an object with sanitizers is linked with them.
LINK_FLAGS = $(if $(filter $(B)/san/%,$^),$(SANITIZE))
# gold links the many tests in half the time, and in less without hashing them.
ifneq ($(and $(IS_GCC),$(shell command -v ld.gold)),)
$(UNIT_TESTS) $(FAST_TESTS) $(DFWD_WORLDS) $(REPLAYS): private LDFLAGS += -fuse-ld=gold \
	-Wl,--build-id=none
endif

##@ Try
.PHONY: demo bench bench-tools
# The demo has its own build without optimisation, which nothing installs. The datapath is the same.
DEMO := $(B)/demo
demo: ## show the main job on real packets, then open the console (in QEMU without root)
	@mkdir -p $(DEMO)
	@CFLAGS=-O0 tools/progress.sh "Building dfw" $(DEMO)/log $(MAKE) B=$(DEMO) HARDENING= \
		$(addprefix $(DEMO)/,console/index.html dfwd dfwsyncd dfwctl dfw-api)
	@DFW_BUILD=$(abspath $(DEMO)) selftests/support/demo/demo.sh

bench: all ## speed and memory, against no firewall, others and releases (root; ARGS=--help)
	@selftests/bench/run $(ARGS)
bench-tools: $(BENCH_TOOLS) $(S)/bench/probe
$(S)/bench/probe: selftests/support/probe.c
	@mkdir -p $(@D) && $(CC) -O2 -o $@ $<

##@ Test
.PHONY: test check check-long search kernels conformance sim fuzz lint format-console
.PHONY: unit-tests test-tools lint-tools fuzzers

# run_tests WORDS: builds what the tests need that these words choose, and runs them.
define run_tests
+@targets=$$(selftests/run --targets $(B) $(1)) && \
	$(MAKE) --no-print-directory tested TESTED="$$targets"
@DFW_BUILD=$(B) selftests/run -j $$(nproc) $(1)
endef
.PHONY: tested
tested: $(TESTED)
	@mkdir -p $(B) && tools/compile_commands.sh $(B)

ifeq ($(origin T),command line)
TEST_WORDS := unit $(T)
else
TEST_WORDS := unit sim --without root
endif
test: export DFW_CASE = $(CASE)
test: ## the unit tests of `make check` that need no root; a single one: T=roles CASE='a viewer'
	$(call run_tests,$(TEST_WORDS))

check: ## the tests for each change, or those of ARGS, see selftests/run --help (root)
	$(call run_tests,$(ARGS))

check-long: ## all tests that a release needs; an interrupted run resumes (root; ARGS as above)
	$(call run_tests,--tier long $(ARGS))

search: ## look for new faults: new seeds, soak, long fuzzing, sid, arm64 (root; ARGS as above)
	$(call run_tests,--tier search $(ARGS))

unit-tests: $(UNIT_TESTS) $(REPLAYS) test-tools
test-tools: all $(TOOLS) $(S)/bench/churn $(S)/bench/inject
lint-tools: all $(B)/npm/lint/installed
fuzzers: $(SEARCHERS)

# -fdata-sections lets selftests/support/world/statics.ld tell gcov's counters from a program's
# variables.
.PHONY: coverage
coverage: ## the branches that `make test` takes (T as above; ARGS=follow/ lists the missed lines)
	@[ ! -d $(B)/coverage ] || find $(B)/coverage -name '*.gcda' -delete
	+@CFLAGS=-O0 $(MAKE) --no-print-directory B=$(B)/coverage SANITIZE= HARDENING= WERROR= \
		COVERAGE='--coverage -fdata-sections' test
	@tools/coverage.py $(B)/coverage $(ARGS)
# The simulated kernel interprets the datapath, which is too slow with counters and no optimisation.
ifdef COVERAGE
CFLAGS += $(if $(filter $(KERNEL) $(WORLD),$<),-O2,$(COVERAGE))
endif

.PHONY: mutants
mutants: ## plant faults in a copy of the tree; `make test` must find 9 in 10 (ARGS=--help)
	+@tools/mutants/run $(ARGS)

kernels: all $(B)/selftests/verifier ## run the verifiers of other kernels (ARGS="-k 7.0 -c 19")
	@selftests/support/qemu/verifiers $(ARGS)

conformance: all ## the catalogue of packet sequences, a TAP line a case (root; ONLY=T01,icmp)
	@cd selftests/conformance && \
		/usr/bin/python3 conform.py --adapter dfw $(if $(ONLY),--only $(ONLY))

sim: $(B)/sim ## the distribution layer, a thousand hosts in one process (ARGS=...)
	@$(B)/sim $(ARGS)

# A search records its failure in a file and succeeds, so that make goes on with the others.
SEARCHES := $(FUZZERS:%=search-%)
.PHONY: $(SEARCHES)
$(SEARCHES): search-%: $(B)/fuzz/%
	@mkdir -p $(B)/fuzz/corpus-$* $(B)/fuzz/found-$* selftests/fuzz/corpus/$*
	@rm -f $<.failed
	@echo "fuzzing $* for $(FUZZ_SECONDS) s"
	@$< -max_total_time=$(FUZZ_SECONDS) -timeout=60 -artifact_prefix=$(B)/fuzz/found-$*/ \
		$(B)/fuzz/corpus-$* selftests/fuzz/corpus/$* >$<.log 2>&1 || touch $<.failed

fuzz: $(SEARCHES) ## run every fuzzer, or those of FUZZERS, for FUZZ_SECONDS; -j runs several
	@status=0; for path in $(SEARCHERS); do \
		if [ -e $$path.failed ]; then \
			echo "not ok - $$path: see $$path.log"; \
			tail -n 60 $$path.log | sed 's/^/# /'; \
			status=1; \
		else \
			echo "ok - $$path: $$(grep -a '^Done ' $$path.log)"; \
		fi; \
	done; exit $$status

lint: ## formatting, prose, static analysis, shellcheck, man pages
	@tools/lint.sh

format-console: $(B)/npm/lint/installed ## format the console's JavaScript and CSS
	$(Q)cd server/console && $(abspath $(<D))/node_modules/.bin/biome format --write
