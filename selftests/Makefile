# SPDX-License-Identifier: GPL-2.0
# The tests' part of the Makefile, which includes this file. Paths begin at the top of the tree.
ifndef LINKED
$(error run make at the top of the tree)
endif

OBJCOPY ?= objcopy
S := $(B)/selftests
IS_GCC := $(filter cc gcc,$(CC))
SANITIZE := -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer -O1
# These checks take a quarter of the compiler's time, and AddressSanitizer stops the access to which
# each such error leads. The searching fuzzers keep them.
SANITIZE += -fno-sanitize=null,object-size,pointer-overflow
# The datapath's headers, compiled for this machine's CPU.
HOST_FLAGS := -DDFW_HOST -fno-strict-aliasing

# ---- Objects: optimised in obj/, with sanitizers in san/, for clang's fuzzers in fuzz/obj/ -------

san = $(patsubst %.c,$(B)/san/%.o,$(1))
$(B)/san/%.o: %.c
	$(call compile,SAN,$(CC) $(CPPFLAGS) $(CFLAGS) $(SANITIZE))
$(call san,$(LIBRARY)): | $(GENERATED_HEADERS)
$(call san,$(VERSIONED)): $(CHANGELOG)
$(call san,$(wildcard selftests/datapath/bpf_*.c)): | $(SKELETONS)

TESTLIB := $(wildcard selftests/support/classifier/*.c)
KERNEL := $(wildcard selftests/support/kernel_sim/*.c)
XPORT := $(wildcard sync/daemon/transport/xport*.c sync/daemon/transport/limiter.c)
# The parts of dfwctl and dfwsyncd that unit tests and fuzzers call.
CTL_PARTS := $(call sources,ctl/cli) $(IMPORT)
SYNC_PARTS := $(SYNC) $(XPORT) sync/daemon/vports/vport_text.c
KUBERNETES := $(filter-out %/notices.c %/reader.c %/watch.c,$(wildcard follow/kubernetes/*.c)) \
	follow/core/platform_json.c follow/core/records.c follow/core/values.c
ARCHIVES += $(addprefix $(B)/san/,libdfw.a sync.a ctl.a tests.a) $(B)/obj/loader.a
# selftests/support/classifier/installer.h fills maps by this code.
$(B)/obj/loader.a: $(call obj,$(call sources,$(addprefix loader/,realise state kernel hooks)))
$(B)/san/libdfw.a: $(call san,$(LIBRARY))
$(B)/san/sync.a: $(call san,$(SYNC_PARTS))
$(B)/san/ctl.a: $(call san,$(CTL_PARTS))
$(B)/san/tests.a: $(call san,$(TESTLIB))

# ---- Unit tests ----------------------------------------------------------------------------------

# NAME.c in one of these folders becomes the program build/selftests/unit/NAME.
TEST_SOURCES := $(call sources,selftests/unit selftests/datapath selftests/daemons)
NAMES := $(basename $(notdir $(TEST_SOURCES)))
source_of = $(filter $(foreach name,$(1),%/$(name).c),$(TEST_SOURCES))
unit = $(addprefix $(S)/unit/,$(1))
PLAIN_TESTS := $(call unit,$(filter-out bpf_% world_%,$(NAMES)))
BPF_TESTS := $(call unit,$(filter bpf_%,$(NAMES)))
WORLD_TESTS := $(call unit,$(filter world_%,$(NAMES)))
UNIT_TESTS := $(PLAIN_TESTS) $(BPF_TESTS) $(WORLD_TESTS)
# The other builds of a unit test, which selftests/table explains and names.
builds = $(addprefix $(S)/,$(sort $(shell grep -so '^unit/[a-z_]*\.$(1)' selftests/table)))
FAST_TESTS := $(call builds,fast)
FAST_WORLDS := $(call builds,world)
REAL_WORLDS := $(call builds,real)
tests = $(filter $(call unit,$(1)),$(UNIT_TESTS))

.SECONDEXPANSION:
$(PLAIN_TESTS) $(BPF_TESTS): $(S)/unit/%: $$(call san,$$(call source_of,$$*))
$(REAL_WORLDS): $(S)/unit/%.real: $(B)/san/selftests/daemons/%.o $(B)/san/libdfw.a $(B)/san/tests.a
$(BPF_TESTS): | $(BPF_OBJECTS) $(S)/bench/classify.bpf.o
$(filter-out $(call tests,sync_% world_%),$(UNIT_TESTS)): $(B)/san/libdfw.a $(B)/san/tests.a
$(call tests,sync_%): $(call san,$(wildcard sync/*.c)) $(B)/san/libdfw.a
$(call tests,etcd_% history_% secure_% syncd_seccomp xport_% vport_forms): $(B)/san/sync.a
$(call tests,sync_walk): \
	$(call san,$(patsubst %,selftests/support/sync_sim/%.c,policy scenario world))
$(call tests,ctl_% import_%): $(B)/san/ctl.a
$(call tests,kubernetes): $(call san,$(KUBERNETES))
$(call tests,kubernetes_ca): $(B)/san/fuzzed.a
$(call unit,kubernetes_ca kubernetes_ca.fast) $(B)/fuzz/membership $(S)/fuzz/membership: \
	private LDLIBS += -Wl,--wrap=http_fetch,--wrap=http_put
$(call tests,platform_files): $(call san,follow/core/files.c follow/core/values.c)
$(call tests,platform_proxmox): $(B)/san/ctl.a $(call san,follow/core/files.c follow/core/values.c \
	follow/core/records.c $(filter-out %/reader.c,$(wildcard follow/proxmox/*.c)))
$(call tests,follow_sandbox): $(B)/san/ctl.a $(call san,$(call sources,follow/core follow/proxmox))
$(call unit,follow_sandbox follow_sandbox.fast): private LDLIBS += -Wl,--wrap=send
$(call tests,host_queries): $(call san,sync/daemon/transport/queries.c) $(B)/san/sync.a
$(call tests,api_isolation): $(call san,server/isolation.c)
$(call tests,api_credentials): $(call san,server/exchange.c server/shapes.c)
$(call tests,api_share dfwd_api): $(call san,server/share.c)
$(call tests,export_records): $(call obj,$(filter-out %/main.c,$(SOURCES_dfw-export)))
$(call tests,commit_confirm): $(call san,loader/state/commit_confirm.c)
$(call tests,config_file): $(call san,loader/state/config.c) $(B)/obj/loader.a
$(call tests,policy_queue): $(call san,loader/serve/policy_queue.c)
$(call tests,shared_queues): $(call san,loader/state/kept_events.c export/exported_flow.c)
$(call tests,id_token): $(call san,server/oidc/id_token.c)
$(call tests,flow_io): $(call san,sync/daemon/flows/flow_io.c)
$(call tests,syncd_datapath syncd_state): \
	$(call obj,$(filter-out %/main.c,$(SOURCES_dfwsyncd))) $(B)/obj/sync.a

HOST_TESTS := $(notdir $(call tests,datapath_% tcp_twin))
HOST := $(wildcard selftests/support/native_bpf/*.c)
$(call unit,$(HOST_TESTS)): $(call san,$(HOST))
$(call unit,$(HOST_TESTS)) $(BPF_TESTS): $(B)/obj/loader.a
HOST_SOURCES := $(call source_of,$(HOST_TESTS)) $(HOST)
$(call san,$(HOST_SOURCES)) $(call obj,$(HOST_SOURCES)): CPPFLAGS += $(HOST_FLAGS)

# Optimising a test's own source takes longer than the time that it saves, except for these.
OPTIMISED_TESTS := $(HOST_TESTS) $(notdir $(BPF_TESTS)) policy_classbench policy_random
UNOPTIMISED := $(filter-out $(call source_of,$(OPTIMISED_TESTS)),$(TEST_SOURCES))
# A call for each of AddressSanitizer's checks compiles faster than the check itself.
COMPILE_FAST := -O0 $(if $(IS_GCC),--param=asan-instrumentation-with-call-threshold=0)
$(call san,$(UNOPTIMISED)): private SANITIZE += $(COMPILE_FAST)
$(call obj,$(UNOPTIMISED)): private CFLAGS += -O0
$(call obj,$(UNOPTIMISED)): private FORTIFY := -U_FORTIFY_SOURCE
# The same holds for the code in which tests with sanitizers spend little time.
SELDOM_RUN := $(call sources,ops libdfw/control libdfw/store common/system \
	ctl follow policy/edit import server sync/etcd sync/secure selftests/fuzz)
$(call san,$(filter-out $(KUBERNETES),$(SELDOM_RUN))): private SANITIZE += $(COMPILE_FAST)

ARCHIVES += $(B)/obj/tested.a
$(B)/obj/tested.a: $(call obj,$(TESTLIB) $(SYNC_PARTS) $(CTL_PARTS) \
	sync/daemon/transport/queries.c \
	$(filter-out %/main.c,$(SOURCES_dfw-follow)))
$(FAST_TESTS): $(S)/unit/%.fast: $$(call obj,$$(call source_of,$$*)) $(B)/libdfw.a $(B)/obj/tested.a
$(filter $(call unit,datapath_%),$(FAST_TESTS)): $(call obj,$(HOST)) $(B)/obj/loader.a
$(call unit,api_isolation.fast): $(call obj,server/isolation.c)
$(call unit,api_share.fast dfwd_api.fast): $(call obj,server/share.c)
$(call unit,dfwd_api.fast): $(call obj,$(KERNEL)) | $(S)/kernel.so $(addprefix $(B)/,$(PROGRAMS))
$(call obj,$(HOST_SOURCES)): private CFLAGS += $(if $(COVERAGE),,-O1)

$(call unit,kubernetes kubernetes.fast): private LDLIBS += -Wl,--wrap=calloc
$(call unit,device_states): private LDLIBS += -Wl,--wrap=netlink_ask,--wrap=netlink_dump \
	-Wl,--wrap=if_indextoname,--wrap=bpf_prog_query,--wrap=bpf_prog_get_fd_by_id \
	-Wl,--wrap=bpf_obj_get_info_by_fd,--wrap=links_list,--wrap=links_index,--wrap=fopen
$(call unit,policy_memory): private LDLIBS += -Wl,--wrap=calloc -Wl,--wrap=realloc

# dfwd itself runs in a simulated kernel: selftests/support/kernel_sim/kernel.h.
$(S)/kernel.so: $(KERNEL) $(wildcard selftests/support/kernel_sim/*.h)
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(CC) $(CPPFLAGS) $(filter-out -MMD -MP,$(CFLAGS)) -shared -fPIC -o $@ \
		$(KERNEL) -lmnl -lpthread
$(call tests,dfwd_% bpf_same_kernel) $(REAL_WORLDS): $(call san,$(KERNEL))
$(call tests,dfwd_%) $(REAL_WORLDS): | $(S)/kernel.so $(S)/later/dfwd $(PROGRAMS:%=$(B)/%)

# A world test runs all programs of a cluster in one process: selftests/support/world/world.h.
WORLD := $(wildcard selftests/support/world/*.c)
WORLD_PROGRAMS := $(patsubst %,$(S)/world/%.o,dfwd dfwsyncd dfwctl)
$(foreach name,dfwd dfwsyncd dfwctl,$(eval $(S)/world/$(name).o: $(call obj,$(SOURCES_$(name)))))
$(S)/world/follow.o: $(call obj,$(SOURCES_dfw-follow)) $(B)/obj/import.a
# A world has no TCP, so it has its own limiter_greet(), and a test may define its own api_probe().
$(WORLD_PROGRAMS) $(S)/world/follow.o: $(S)/world/%.o: selftests/support/world/statics.ld \
		$(B)/obj/sync.a $(B)/libdfw.a
	$(call say,LINK,$@)
	@mkdir -p $(@D)
	$(Q)$(LD) -r -o $@ -T $< $(filter %.o,$^) --start-group $(filter %.a,$^) --end-group
	$(Q)$(OBJCOPY) --redefine-sym main=$*_main -G $*_main -G api_probe -W api_probe \
		-G limiter_greet -W limiter_greet --rename-section statics=$*_statics $@
$(call obj,$(WORLD) $(KERNEL)): CPPFLAGS += -DPER_PROCESS=_Thread_local
$(call obj,$(call source_of,$(FAST_WORLDS:$(S)/unit/%.world=%))): \
	private CPPFLAGS += -DPER_PROCESS=_Thread_local
$(call obj,$(WORLD) $(KERNEL)): FORTIFY := -U_FORTIFY_SOURCE
$(WORLD_TESTS): $(S)/unit/%: $$(call obj,$$(call source_of,$$*))
$(FAST_WORLDS): $(S)/unit/%.world: $$(call obj,$$(call source_of,$$*))
$(WORLD_TESTS) $(FAST_WORLDS): $(WORLD_PROGRAMS) $(call obj,$(WORLD) $(KERNEL)) $(B)/libdfw.a | \
		$(S)/kernel.so $(BPF_OBJECTS)
$(WORLD_TESTS) $(FAST_WORLDS): private LDLIBS := $(filter-out -lnanomsg,$(LDLIBS)) \
	${shell sed -n 's/^REPLACE(\([a-z_]*\),.*/-Wl,--wrap=\1/p' $(WORLD)}
# A test of a cluster has a copy of the daemons for each host, which saves a tenth of its time.
WORLD_COPIES := $(foreach copy,second third,$(patsubst %,$(S)/world/$(copy)_%.o,dfwd dfwsyncd))
$(filter %_dfwd.o,$(WORLD_COPIES)): $(S)/world/dfwd.o
$(filter %_dfwsyncd.o,$(WORLD_COPIES)): $(S)/world/dfwsyncd.o
$(WORLD_COPIES): $(S)/world/%.o:
	$(Q)$(OBJCOPY) --redefine-sym $(basename $(<F))_main=$*_main \
		--rename-section $(basename $(<F))_statics=$*_statics $< $@
CLUSTER_SOURCES := $(shell grep -slE 'cluster_begin|make_cluster' selftests/daemons/world_*.c)
$(CLUSTER_SOURCES:selftests/daemons/%.c=$(S)/unit/%): $(WORLD_COPIES)
$(call tests,world_certificates world_history world_member world_roles world_theft): \
		$(B)/obj/sync.a
$(call tests,world_denials world_follow world_follow_parts world_follow_setup): \
	$(S)/world/follow.o
# dfw-follow for a test that supplies the HTTP client.
$(S)/world/follow_without_http.o: $(S)/world/follow.o
	$(Q)$(OBJCOPY) -w --globalize-symbol='http_*' $< $@
	$(Q)$(OBJCOPY) -w --weaken-symbol='http_*' $@
$(call tests,world_move_faults): $(S)/world/follow_without_http.o
$(call tests,world_follow_setup): private LDLIBS += \
	-Wl,--wrap=getifaddrs,--wrap=freeifaddrs,--wrap=popen,--wrap=posix_spawnp
$(call tests,world_parts): private LDLIBS += -Wl,--wrap=parse_job_run
$(call tests,world_setup): private LDLIBS += \
	-Wl,--wrap=popen,--wrap=posix_spawnp,--wrap=readlink,--wrap=realpath
$(call tests,world_follow_core): $(call obj,$(call sources,follow/core follow/proxmox)) \
		$(B)/obj/import.a
$(call tests,world_arrivals world_follow_containers): $(B)/obj/import.a \
		$(call obj,$(call sources,follow/core follow/containers))
$(call tests,world_kubernetes_watches): private LDLIBS += -Wl,--wrap=follow_call
$(call tests,world_follow_kubernetes world_kubernetes_watches): \
		$(call obj,$(call sources,follow/core follow/kubernetes))
$(call tests,world_attack): $(call obj,$(call sources,follow/core follow/kubernetes)) \
		$(call obj,$(call sources,follow/proxmox)) $(B)/obj/import.a
$(call tests,world_followers world_platforms): $(B)/obj/import.a \
		$(call obj,$(filter-out %/main.c follow/membership/%,$(SOURCES_dfw-follow)))
$(call tests,world_platforms): private LDLIBS += \
	-Wl,--wrap=getifaddrs,--wrap=freeifaddrs,--wrap=file_read
$(call tests,world_kubevirt): $(call obj,$(call sources,follow/core follow/kubernetes))
$(call tests,world_kubevirt): private LDLIBS += -Wl,--wrap=follow_call
$(call tests,world_member): $(call obj,sync/daemon/vports/ledger.c sync/daemon/vports/vport_text.c)
$(call tests,seed_replay): | $(S)/unit/world_hosts

# ---- The tests' tools ----------------------------------------------------------------------------

# These play a stranger and a stolen host for selftests/long/strangers.sh.
$(S)/handshakes $(S)/liar: $(S)/%: $(B)/obj/selftests/support/attackers/%.o
$(S)/handshakes $(S)/liar: $(call obj,$(XPORT)) $(B)/obj/sync.a $(B)/libdfw.a
# For other kernels in qemu: without sanitizers, which slow an emulated machine.
$(S)/frame $(S)/offloads $(S)/senders $(S)/signed_tcp: $(S)/%: $(B)/obj/selftests/support/qemu/%.o
$(S)/verifier: $(call obj,selftests/datapath/bpf_verifier_stats.c)
$(S)/connections: $(call obj,selftests/long/connections.c)
$(B)/sim: $(call obj,$(wildcard selftests/support/sync_sim/*.c sync/*.c)) $(B)/libdfw.a

# The test world_year on real namespaces, for selftests/long/year.sh.
$(S)/year: $(call obj,selftests/daemons/world_year.c selftests/long/year_ground.c) $(B)/libdfw.a \
		| $(S)/kernel.so

# A stand-in for the next release: this tree with a higher layout version for its maps.
LATER := $(shell grep -l DFW_LAYOUT_VERSION $(call sources,ctl libdfw loader ops sync))
later = $(call obj,$(filter-out $(LATER),$(1))) \
	$(patsubst %.c,$(S)/later/%.o,$(filter $(LATER),$(1)))
$(S)/later/%.o: %.c | $(SKELETONS) $(GENERATED_HEADERS)
	$(call compile,LATER,$(CC) $(CPPFLAGS) -DDFW_LAYOUT_VERSION=99 $(CFLAGS))
ARCHIVES += $(S)/later/libdfw.a
$(S)/later/libdfw.a: $(call later,$(LIBRARY))
$(S)/later/dfwd: $(call later,$(SOURCES_dfwd)) $(S)/later/libdfw.a
$(S)/later/dfwctl: $(call later,$(SOURCES_dfwctl)) $(S)/later/libdfw.a $(B)/obj/sync.a
$(S)/later/dfwsyncd: $(call later,$(SOURCES_dfwsyncd)) $(S)/later/libdfw.a $(B)/obj/sync.a

# A build folder in which these programs have sanitizers. The rest are links to the usual one.
SANITIZED := $(addprefix $(B)/sanitized/,dfwd dfwsyncd dfwctl dfw-api)
$(foreach path,$(SANITIZED),$(eval $(path): $(call san,$(SOURCES_$(notdir $(path))))))
$(SANITIZED): $(call san,selftests/support/sanitizers.c) $(B)/san/libdfw.a $(B)/san/sync.a
$(call san,$(SOURCES_dfwd)): | $(SKELETONS) $(GENERATED_HEADERS)
LINKED += $(SANITIZED)
.PHONY: sanitized
sanitized: all $(SANITIZED)
	@ln -sf -t $(B)/sanitized $(addprefix ../,bpf console selftests dfw-export dfw-follow)

BENCH_TOOLS := $(addprefix $(S)/bench/,both_ends churn classify inject talk)
$(BENCH_TOOLS): $(S)/bench/%: $(B)/obj/selftests/bench/%.o $(B)/libdfw.a
$(S)/bench/classify: $(call obj,$(TESTLIB) selftests/bench/dpdk.c) $(B)/obj/loader.a | \
	$(S)/bench/classify.bpf.o
$(S)/bench/inject: | $(S)/bench/inject.bpf.o
$(S)/bench/inject.bpf.o: BPF_CFLAGS += -Wno-unused-parameter

TOOLS := $(addprefix $(S)/,handshakes liar frame offloads senders verifier year \
	connections signed_tcp later/dfwd later/dfwctl later/dfwsyncd)

# ---- Fuzzers -------------------------------------------------------------------------------------

# A fuzzer is one program of selftests/fuzz/. Its corpus is selftests/fuzz/corpus/NAME, and its
# findings go to build/fuzz/found-NAME. clang builds build/fuzz/NAME, which searches;
# build/selftests/fuzz/NAME only replays files. All fuzzers share one archive of the tested code.
FUZZ_SECONDS ?= 60
FUZZ_CFLAGS := -std=gnu17 -g1 -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -MMD -MP
FUZZERS := $(patsubst selftests/fuzz/%_fuzz.c,%,$(wildcard selftests/fuzz/*_fuzz.c))
SEARCHERS := $(FUZZERS:%=$(B)/fuzz/%)
REPLAYS := $(FUZZERS:%=$(S)/fuzz/%)
FUZZED := sync/daemon/transport/queries.c $(LIBRARY) $(SYNC_PARTS) $(CTL_PARTS) \
	selftests/support/classifier/installer.c
FUZZED += $(sort $(KUBERNETES) $(filter-out %/main.c,$(SOURCES_dfw-follow)))
fuzzed = $(patsubst %.c,$(B)/fuzz/obj/%.o,$(1))
$(B)/fuzz/obj/%.o: %.c | $(GENERATED_HEADERS)
	$(call compile,FUZZ,$(CLANG) $(CPPFLAGS) $(FUZZ_CFLAGS) -fsanitize=fuzzer-no-link)
HOST_FUZZERS := $(patsubst %,selftests/fuzz/%_fuzz.c,datapath hello named)
$(call fuzzed,$(HOST_FUZZERS) $(HOST)): CPPFLAGS += $(HOST_FLAGS)
$(call san,$(HOST_FUZZERS)): CPPFLAGS += $(HOST_FLAGS)
# Without optimisation, gcc would also compile the unused callbacks in the datapath's headers.
$(call san,$(HOST_FUZZERS)): private SANITIZE += -O1
ARCHIVES += $(B)/fuzz/obj/fuzzed.a $(B)/san/fuzzed.a
$(B)/fuzz/obj/fuzzed.a: $(call fuzzed,$(FUZZED))
$(B)/san/fuzzed.a: $(call san,$(FUZZED))
$(SEARCHERS): $(B)/fuzz/%: $(B)/fuzz/obj/selftests/fuzz/%_fuzz.o $(B)/fuzz/obj/fuzzed.a
$(SEARCHERS): private LINKER = $(CLANG) $(FUZZ_CFLAGS) -fsanitize=fuzzer
$(REPLAYS): $(S)/fuzz/%: $(call san,selftests/fuzz/%_fuzz.c selftests/fuzz/replay.c) \
		$(B)/san/fuzzed.a
$(addprefix $(B)/fuzz/,datapath hello named): $(call fuzzed,$(HOST)) $(B)/obj/loader.a
$(addprefix $(S)/fuzz/,datapath hello named): $(call san,$(HOST)) $(B)/obj/loader.a
# The fuzzer of requests plays the monitor.
API_WORKER := $(filter-out server/main.c server/monitor.c server/share.c server/oidc/% \
	server/isolation.c,$(SOURCES_dfw-api))
$(B)/fuzz/request: $(call fuzzed,$(API_WORKER))
$(S)/fuzz/request: $(call san,$(API_WORKER))
$(B)/fuzz/request $(S)/fuzz/request: private LDLIBS += \
	-Wl,--wrap=privsep_send -Wl,--wrap=privsep_receive
# The fuzzer of operations asks a real dfwd in the simulated kernel.
$(B)/fuzz/operations: $(call fuzzed,$(KERNEL))
$(S)/fuzz/operations: $(call san,$(KERNEL))
$(B)/fuzz/operations $(S)/fuzz/operations: | $(S)/kernel.so $(B)/dfwd
search-operations: export DFW_BUILD = $(B)
# A fuzzer would never get past a real signature check, so these fuzzers replace the check.
$(B)/fuzz/secure_% $(S)/fuzz/secure_%: private LDLIBS += -Wl,--wrap=crypto_sign_verify_detached

# A program that has an object with sanitizers is linked with them.
LINKED += $(UNIT_TESTS) $(FAST_TESTS) $(FAST_WORLDS) $(REAL_WORLDS)
LINKED += $(TOOLS) $(BENCH_TOOLS) $(B)/sim $(SEARCHERS) $(REPLAYS)
LINK_FLAGS = $(if $(filter $(B)/san/%,$^),$(SANITIZE))
# gold links the many tests in half the time, and in less without hashing them.
ifneq ($(and $(IS_GCC),$(shell command -v ld.gold)),)
$(UNIT_TESTS) $(FAST_TESTS) $(FAST_WORLDS) $(REPLAYS): private LDFLAGS += -fuse-ld=gold \
	-Wl,--build-id=none
endif

##@ Try
.PHONY: demo bench bench-tools
# The demo has its own build without optimisation, which nothing installs. The datapath is the same.
DEMO := $(B)/demo
demo: ## show the main job on real packets, then open the console (in QEMU without root)
	@mkdir -p $(DEMO)
	@CFLAGS=-O0 tools/progress.sh "Building dfw" $(DEMO)/log $(MAKE) B=$(DEMO) FORTIFY= \
		$(addprefix $(DEMO)/,console/index.html dfwd dfwsyncd dfwctl dfw-api)
	@DFW_BUILD=$(abspath $(DEMO)) selftests/support/demo/demo.sh

bench: all ## speed and memory, against no firewall, others and 0.6.0 (root; ARGS=--help)
	@selftests/bench/run $(ARGS)
bench-tools: $(BENCH_TOOLS)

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

unit-tests: $(UNIT_TESTS) $(FAST_TESTS) $(FAST_WORLDS) $(REPLAYS) test-tools
test-tools: all $(TOOLS) $(S)/bench/churn $(S)/bench/inject
lint-tools: all $(B)/npm/lint/installed
fuzzers: $(SEARCHERS)

# -fdata-sections lets selftests/support/world/statics.ld tell gcov's counters from a program's
# variables.
.PHONY: coverage
coverage: ## the branches that `make test` takes (T as above; ARGS=follow/ lists the missed lines)
	@[ ! -d $(B)/coverage ] || find $(B)/coverage -name '*.gcda' -delete
	+@CFLAGS=-O0 $(MAKE) --no-print-directory B=$(B)/coverage SANITIZE= FORTIFY= WERROR= \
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
