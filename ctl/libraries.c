// SPDX-License-Identifier: GPL-2.0
/*
 * Libraries that only some commands need are loaded at their first use. A starting VM waits for
 * `dfwctl vport add`, and loading them all took longer than dfwd's part of that command.
 *
 * Each function here has the name of a library's function and forwards to it. The compiler checks
 * it against the library's header, and the linker names any that is missing. dfwctl has one thread.
 */
#define NCURSES_NOMACROS
#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <curses.h>
#include <dlfcn.h>
#include <nanomsg/nn.h>
#include <sodium.h>
#include <stdlib.h>

#include "ctl/cli/command.h"
#include "ctl/cli/complain.h"
#include "sonames.h"

struct library {
	const char *soname;
	int (*init)(void); /* may be NULL; negative: it has failed */
	void *handle;
};

/* dfwctl reports errors of pins and maps itself. */
static int silence_libbpf(void)
{
	libbpf_set_print(NULL);
	return 0;
}

static struct library bpf = {.soname = SONAME_bpf, .init = silence_libbpf};
static struct library curses = {.soname = SONAME_ncursesw};
static struct library nanomsg = {.soname = SONAME_nanomsg};
static struct library sodium = {.soname = SONAME_sodium, .init = sodium_init};

/* A missing library ends dfwctl, as it would end any program at its start. */
static void *library_function(struct library *library, const char *name)
{
	const bool first = !library->handle;
	void *function;

	if (first)
		library->handle = dlopen(library->soname, RTLD_NOW);
	function = library->handle ? dlsym(library->handle, name) : NULL;
	if (function && (!first || !library->init || library->init() >= 0))
		return function;
	complain_quietly(false);
	complain("this command needs the library %s: %s", library->soname,
		 function ? "it does not work on this machine" : dlerror());
	exit(EXIT_FAILED);
}

/* NOLINTBEGIN(bugprone-macro-parentheses, readability-inconsistent-declaration-parameter-name) */
#define FORWARD(library, name, parameters, ...)                           \
	name parameters                                                   \
	{                                                                 \
		static typeof(name) *function;                            \
                                                                          \
		function = function ?: library_function(&library, #name); \
		return function(__VA_ARGS__);                             \
	}

typedef const unsigned char *input;
typedef unsigned char *output;
typedef unsigned long long length;

/* clang-format off */
int FORWARD(bpf, bpf_map_get_fd_by_id, (__u32 id), id)
int FORWARD(bpf, bpf_map_get_next_key, (int map, const void *key, void *next), map, key, next)
int FORWARD(bpf, bpf_map_lookup_batch,
	    (int map, void *from, void *next, void *keys, void *values, __u32 *nr,
	     const struct bpf_map_batch_opts *options),
	    map, from, next, keys, values, nr, options)
int FORWARD(bpf, bpf_map_lookup_elem, (int map, const void *key, void *value), map, key, value)
int FORWARD(bpf, bpf_map_update_elem, (int map, const void *key, const void *value, __u64 flags),
	    map, key, value, flags)
int FORWARD(bpf, bpf_obj_get, (const char *path), path)
int FORWARD(bpf, bpf_obj_get_info_by_fd, (int fd, void *info, __u32 *bytes), fd, info, bytes)
int FORWARD(bpf, bpf_prog_get_fd_by_id, (__u32 id), id)
int FORWARD(bpf, bpf_prog_query,
	    (int target, enum bpf_attach_type type, __u32 flags, __u32 *attached, __u32 *ids,
	     __u32 *nr),
	    target, type, flags, attached, ids, nr)
int FORWARD(bpf, bpf_prog_test_run_opts, (int fd, struct bpf_test_run_opts *options), fd, options)
__u32 FORWARD(bpf, libbpf_major_version, (void))
int FORWARD(bpf, libbpf_num_possible_cpus, (void))
libbpf_print_fn_t FORWARD(bpf, libbpf_set_print, (libbpf_print_fn_t print), print)

int FORWARD(curses, cbreak, (void))
int FORWARD(curses, curs_set, (int visibility), visibility)
void FORWARD(curses, delscreen, (SCREEN *screen), screen)
int FORWARD(curses, endwin, (void))
int FORWARD(curses, getmaxx, (const WINDOW *window), window)
int FORWARD(curses, getmaxy, (const WINDOW *window), window)
int FORWARD(curses, keypad, (WINDOW *window, bool on), window, on)
SCREEN *FORWARD(curses, newterm, (const char *type, FILE *out, FILE *in), type, out, in)
WINDOW *FORWARD(curses, newwin, (int lines, int columns, int y, int x), lines, columns, y, x)
int FORWARD(curses, noecho, (void))
int FORWARD(curses, set_escdelay, (int ms), ms)
int FORWARD(curses, vw_printw, (WINDOW *window, const char *format, va_list list), window, format,
	    list)
int FORWARD(curses, wattroff, (WINDOW *window, int attributes), window, attributes)
int FORWARD(curses, wattron, (WINDOW *window, int attributes), window, attributes)
int FORWARD(curses, werase, (WINDOW *window), window)
int FORWARD(curses, wgetch, (WINDOW *window), window)
int FORWARD(curses, wmove, (WINDOW *window, int y, int x), window, y, x)
int FORWARD(curses, wrefresh, (WINDOW *window), window)
void FORWARD(curses, wtimeout, (WINDOW *window, int ms), window, ms)

int FORWARD(nanomsg, nn_close, (int nn), nn)
int FORWARD(nanomsg, nn_connect, (int nn, const char *url), nn, url)
int FORWARD(nanomsg, nn_errno, (void))
int FORWARD(nanomsg, nn_freemsg, (void *message), message)
uint64_t FORWARD(nanomsg, nn_get_statistic, (int nn, int statistic), nn, statistic)
int FORWARD(nanomsg, nn_recv, (int nn, void *to, size_t bytes, int flags), nn, to, bytes, flags)
int FORWARD(nanomsg, nn_setsockopt, (int nn, int level, int name, const void *value, size_t bytes),
	    nn, level, name, value, bytes)
int FORWARD(nanomsg, nn_socket, (int domain, int protocol), domain, protocol)
const char *FORWARD(nanomsg, nn_strerror, (int error), error)

int FORWARD(sodium, crypto_aead_xchacha20poly1305_ietf_decrypt,
	    (output to, length *written, output unused, input from, length bytes, input data,
	     length data_bytes, input nonce, input key),
	    to, written, unused, from, bytes, data, data_bytes, nonce, key)
int FORWARD(sodium, crypto_aead_xchacha20poly1305_ietf_encrypt,
	    (output to, length *written, input from, length bytes, input data, length data_bytes,
	     input unused, input nonce, input key),
	    to, written, from, bytes, data, data_bytes, unused, nonce, key)
int FORWARD(sodium, crypto_generichash_final,
	    (crypto_generichash_state *state, output hash, size_t bytes), state, hash, bytes)
int FORWARD(sodium, crypto_generichash_init,
	    (crypto_generichash_state *state, input key, size_t key_bytes, size_t bytes),
	    state, key, key_bytes, bytes)
int FORWARD(sodium, crypto_generichash_update,
	    (crypto_generichash_state *state, input data, length bytes), state, data, bytes)
int FORWARD(sodium, crypto_scalarmult, (output to, input scalar, input point), to, scalar, point)
int FORWARD(sodium, crypto_scalarmult_base, (output to, input scalar), to, scalar)
int FORWARD(sodium, crypto_sign_detached,
	    (output to, length *written, input data, length bytes, input secret),
	    to, written, data, bytes, secret)
int FORWARD(sodium, crypto_sign_ed25519_sk_to_pk, (output key, input secret), key, secret)
int FORWARD(sodium, crypto_sign_ed25519_sk_to_seed, (output seed, input secret), seed, secret)
int FORWARD(sodium, crypto_sign_keypair, (output key, output secret), key, secret)
int FORWARD(sodium, crypto_sign_seed_keypair, (output key, output secret, input seed), key, secret,
	    seed)
int FORWARD(sodium, crypto_sign_verify_detached,
	    (input signature, input data, length bytes, input key), signature, data, bytes, key)
void FORWARD(sodium, randombytes_buf, (void *to, size_t bytes), to, bytes)
int FORWARD(sodium, sodium_base642bin,
	    (output to, size_t room, const char *text, size_t bytes, const char *ignored,
	     size_t *written, const char **end, int variant),
	    to, room, text, bytes, ignored, written, end, variant)
size_t FORWARD(sodium, sodium_base64_encoded_len, (size_t bytes, int variant), bytes, variant)
char *FORWARD(sodium, sodium_bin2base64,
	      (char *text, size_t room, input data, size_t bytes, int variant),
	      text, room, data, bytes, variant)
char *FORWARD(sodium, sodium_bin2hex, (char *text, size_t room, input data, size_t bytes), text,
	      room, data, bytes)
int FORWARD(sodium, sodium_init, (void))
int FORWARD(sodium, sodium_memcmp, (const void *a, const void *b, size_t bytes), a, b, bytes)
void FORWARD(sodium, sodium_memzero, (void *data, size_t bytes), data, bytes)
/* NOLINTEND(bugprone-macro-parentheses, readability-inconsistent-declaration-parameter-name) */
