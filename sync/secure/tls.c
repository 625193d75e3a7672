// SPDX-License-Identifier: GPL-2.0
/* Runs a TLS 1.3 handshake of GnuTLS on buffers, and exports the keys of a session. */
#include <errno.h>
#include <sys/param.h>

#include "sync/secure/tls.h"
#include "common/system/x509_cleanup.h"

#define PRIORITIES                                                                \
	"NONE:+VERS-TLS1.3:+GROUP-X25519:+SIGN-EDDSA-ED25519:+CHACHA20-POLY1305:" \
	"+AES-128-GCM:+AEAD:%DISABLE_TLS13_COMPAT_MODE"
/* These are from the ranges for private use (RFC 8446 11, RFC 5705 4). */
#define PARAMETERS_EXTENSION 0xffdf
#define CLIENT_KEYS_LABEL    "EXPERIMENTAL dfw client keys"
#define SERVER_KEYS_LABEL    "EXPERIMENTAL dfw server keys"

struct tls {
	gnutls_session_t session;
	gnutls_certificate_credentials_t credentials;
	enum tls_role role;
	bool complete;
	struct tls_parameters own, peer;
	struct reader in;
	struct writer *out;
};

static ssize_t pull_records(gnutls_transport_ptr_t data, void *bytes, size_t capacity)
{
	struct tls *tls = data;
	const size_t nr = MIN(capacity, reader_left(&tls->in));

	if (!nr) {
		errno = EAGAIN;
		return -1;
	}
	get_bytes(&tls->in, bytes, nr);
	return (ssize_t)nr;
}

static ssize_t push_records(gnutls_transport_ptr_t data, const void *bytes, size_t nr)
{
	struct tls *tls = data;

	put_bytes(tls->out, bytes, nr);
	return (ssize_t)nr;
}

static int send_parameters(gnutls_session_t session, gnutls_buffer_t extension)
{
	const struct tls *tls = gnutls_transport_get_ptr(session);
	uint8_t bytes[2 * sizeof(tls->own)];
	struct writer writer;

	writer_init(&writer, bytes, sizeof(bytes));
	put_u32(&writer, tls->own.index);
	put_u32(&writer, tls->own.incarnation);
	put_u64(&writer, tls->own.trust_bundle);
	put_text(&writer, tls->own.address);
	put_slice(&writer, (struct slice){.bytes = bytes}); /* reserved */
	put_u64(&writer, tls->own.trust_hash);
	return gnutls_buffer_append_data(extension, bytes, writer_used(&writer));
}

static int receive_parameters(gnutls_session_t session, const unsigned char *bytes, size_t nr)
{
	struct tls *tls = gnutls_transport_get_ptr(session);
	struct reader reader;
	struct slice unused;

	reader_init(&reader, bytes, nr);
	get_u32(&reader, &tls->peer.index);
	get_u32(&reader, &tls->peer.incarnation);
	get_u64(&reader, &tls->peer.trust_bundle);
	get_text(&reader, tls->peer.address);
	get_slice(&reader, &unused);
	get_u64(&reader, &tls->peer.trust_hash);
	if (reader.bad)
		return GNUTLS_E_RECEIVED_ILLEGAL_EXTENSION;
	return 0;
}

static bool set_credentials(struct tls *tls, const struct identity *identity)
{
	_cleanup_x509_key_ gnutls_x509_privkey_t key = secret_key_for_x509(&identity->secret);
	_cleanup_x509_ gnutls_x509_crt_t x509 = certificate_for_x509(&identity->certificate);

	if (!key || !x509 || gnutls_certificate_allocate_credentials(&tls->credentials) < 0)
		return false;
	/* identity_load() has compared them. GnuTLS would make and verify a signature. */
	gnutls_certificate_set_flags(tls->credentials, GNUTLS_CERTIFICATE_SKIP_KEY_CERT_MATCH);
	return gnutls_certificate_set_x509_key(tls->credentials, &x509, 1, key) == 0 &&
	       gnutls_credentials_set(tls->session, GNUTLS_CRD_CERTIFICATE, tls->credentials) == 0;
}

struct tls *tls_new(enum tls_role role, const struct identity *identity,
		    const struct tls_parameters *own)
{
	const unsigned int side = role == TLS_CLIENT ? GNUTLS_CLIENT : GNUTLS_SERVER;
	struct tls *tls = malloc(sizeof(*tls));

	if (!tls)
		return NULL;
	*tls = (struct tls){.role = role, .own = *own};
	if (gnutls_init(&tls->session, side | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) < 0 ||
	    gnutls_priority_set_direct(tls->session, PRIORITIES, NULL) < 0 ||
	    gnutls_session_ext_register(tls->session, "dfw", PARAMETERS_EXTENSION, GNUTLS_EXT_TLS,
					receive_parameters, send_parameters, NULL, NULL, NULL,
					GNUTLS_EXT_FLAG_CLIENT_HELLO | GNUTLS_EXT_FLAG_EE) < 0 ||
	    !set_credentials(tls, identity)) {
		tls_free(tls);
		return NULL;
	}
	if (role == TLS_SERVER)
		gnutls_certificate_server_set_request(tls->session, GNUTLS_CERT_REQUIRE);
	gnutls_handshake_set_timeout(tls->session, 0); /* the caller owns the clock */
	gnutls_transport_set_ptr(tls->session, tls);
	gnutls_transport_set_pull_function(tls->session, pull_records);
	gnutls_transport_set_push_function(tls->session, push_records);
	return tls;
}

void tls_free(struct tls *tls)
{
	if (!tls)
		return;
	gnutls_deinit(tls->session);
	if (tls->credentials)
		gnutls_certificate_free_credentials(tls->credentials);
	free(tls);
}

int tls_exchange(struct tls *tls, struct slice in, struct writer *out)
{
	int r;

	reader_init(&tls->in, in.bytes, in.nr);
	tls->out = out;
	r = gnutls_handshake(tls->session);
	if (r == GNUTLS_E_PK_SIG_VERIFY_FAILED)
		return -EBADE;
	if ((r < 0 && r != GNUTLS_E_AGAIN) || out->full || (in.nr && !tls->peer.index))
		return -EPROTO;
	tls->complete = r == 0;
	return 0;
}

const struct tls_parameters *tls_peer(const struct tls *tls)
{
	return &tls->peer;
}

static bool export_keys(const struct tls *tls, const char *label, struct session_key keys[PLANES])
{
	return gnutls_prf_rfc5705(tls->session, strlen(label), label, 0, NULL,
				  PLANES * sizeof(*keys), (char *)keys) == 0;
}

int tls_finish(const struct tls *tls, struct session *session, struct certificate *peer)
{
	const bool client = tls->role == TLS_CLIENT;
	unsigned int nr = 0;
	const gnutls_datum_t *chain = gnutls_certificate_get_peers(tls->session, &nr);

	if (!tls->complete || nr != 1 ||
	    !export_keys(tls, CLIENT_KEYS_LABEL, client ? session->seal : session->open) ||
	    !export_keys(tls, SERVER_KEYS_LABEL, client ? session->open : session->seal))
		return -EPROTO;
	session->ours = tls->own.index;
	session->theirs = tls->peer.index;
	session->begun_here = client;
	return certificate_open(peer, chain->data, chain->size);
}
