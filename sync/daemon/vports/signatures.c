// SPDX-License-Identifier: GPL-2.0
/* Signs this host's registry entries, and verifies those of other hosts. */
#include <errno.h>

#include "sync/daemon/daemon.h"

static const struct identity *identity_of(const struct syncd *d)
{
	return d->cluster.identity;
}

void signatures_sign(void *data, const void *bytes, size_t nr, uint8_t signature[ENTRY_SIGNATURE])
{
	const struct syncd *d = data;

	signature_make(SIGNED_ENTRY, bytes, nr, &identity_of(d)->secret, signature);
}

/* ---- Certificates ---------------------------------------------------------------------------- */

const struct certificate *signatures_certificate(const struct syncd *d, uint32_t host)
{
	const struct certificate *certificate;

	if (host == d->cluster.host)
		return &identity_of(d)->certificate;
	certificate = channels_certificate(d->cluster.channels, host);
	return certificate ? certificate : hostmap_find(&d->signatures.certificates, host);
}

bool signatures_proven(void *data, uint32_t host)
{
	return signatures_certificate(data, host) != NULL;
}

bool signatures_revoked(const struct syncd *d, uint32_t host)
{
	const struct certificate *certificate = signatures_certificate(d, host);

	return trust_bundle_bans(&identity_of(d)->trust_bundle, host) ||
	       (certificate &&
		trust_bundle_admits(&identity_of(d)->trust_bundle, certificate) == -EKEYREVOKED);
}

bool signatures_operator(void *data, uint32_t host)
{
	const struct syncd *d = data;
	const struct certificate *certificate = signatures_certificate(d, host);

	if (certificate && trust_bundle_expires(&identity_of(d)->trust_bundle, certificate))
		return false;
	return certificate && certificate->roles & ROLE_OPERATOR && !signatures_revoked(d, host);
}

/* ---- Verifying ------------------------------------------------------------------------------- */

static int open_certificate(const struct syncd *d, uint32_t origin, struct slice value,
			    struct certificate *certificate)
{
	const struct trust_bundle *bundle = &identity_of(d)->trust_bundle;
	int r = certificate_open(certificate, value.bytes, value.nr);

	if (r < 0)
		return r;
	if (certificate->host != origin)
		return -EKEYREJECTED;
	r = trust_bundle_admits(bundle, certificate);
	/* Keep a revoked host's entries, since denials still apply to its vports. If only some
	 * hosts refused them, anti-entropy would also resend them for ever. */
	if (r == -EKEYREVOKED)
		return 0;
	/* A host that is revoked or away has got no certificate of the CA's new key. */
	if (r == -EKEYREJECTED && d->signatures.reloading)
		return 0;
	if (r == -EKEYREJECTED && trust_bundle_bans(bundle, origin) &&
	    trust_bundle_retires(bundle, &certificate->issuer))
		return 0;
	return r;
}

static bool is_signed(const struct entry_record *record, const void *bytes, size_t nr,
		      const struct certificate *certificate)
{
	return record->signature.nr == SIGNATURE_BYTES &&
	       signature_right(SIGNED_ENTRY, bytes, nr, &certificate->key, record->signature.bytes);
}

static int verify_certificate_record(struct syncd *d, uint32_t origin,
				     const struct entry_record *record, const void *bytes,
				     size_t nr)
{
	struct certificate certificate, *known;

	if (open_certificate(d, origin, record->value, &certificate) < 0 ||
	    !is_signed(record, bytes, nr, &certificate))
		return -EKEYREJECTED;
	known = hostmap_ensure(&d->signatures.certificates, origin, sizeof(*known));
	if (certificate.serial >= known->serial)
		*known = certificate;
	return 0;
}

/* Verifies an entry with the certificate that its origin has published in the registry. The
 * certificate from our encrypted session with that host would not do: it may already have a newer
 * key than the one that signed the entry. */
static int verify_entry(const struct syncd *d, uint32_t origin, const struct entry_record *record,
			const void *bytes, size_t nr)
{
	const struct certificate *certificate = hostmap_find(&d->signatures.certificates, origin);

	if (!certificate)
		return -ENOKEY;
	if (!d->signatures.reloading && !is_signed(record, bytes, nr, certificate))
		return -EKEYREJECTED;
	return 0;
}

int signatures_verify(void *data, uint32_t origin, const struct entry_record *record,
		      const void *bytes, size_t nr)
{
	if (record->kind == ENTRY_CERTIFICATE)
		return verify_certificate_record(data, origin, record, bytes, nr);
	return verify_entry(data, origin, record, bytes, nr);
}

/* ---- Decisions ------------------------------------------------------------------------------- */

uint16_t operator_sign(const struct syncd *d, const void *bytes, size_t nr,
		       uint8_t signature[OPERATOR_SIGNATURE_MAX])
{
	const struct identity *identity = identity_of(d);
	uint8_t made[SIGNATURE_BYTES];
	struct writer writer;

	signature_make(SIGNED_HISTORY, bytes, nr, &identity->secret, made);
	writer_init(&writer, signature, OPERATOR_SIGNATURE_MAX);
	put_slice(&writer, certificate_slice(&identity->certificate));
	put_bytes(&writer, made, sizeof(made));
	return (uint16_t)writer_used(&writer);
}

int operator_verify(const struct syncd *d, uint32_t author, uint64_t serial, const void *bytes,
		    size_t nr, struct slice signature)
{
	uint8_t made[SIGNATURE_BYTES];
	struct certificate certificate;
	struct reader reader;
	struct slice text;
	int r;

	reader_init(&reader, signature.bytes, signature.nr);
	get_slice(&reader, &text);
	get_bytes(&reader, made, sizeof(made));
	/* Reject trailing bytes, with which any host could give a signed entry any number of new
	 * hashes. */
	if (reader.bad || reader_left(&reader) ||
	    certificate_open(&certificate, text.bytes, text.nr) < 0 || certificate.host != author)
		return -EKEYREJECTED;
	r = trust_bundle_admits(&identity_of(d)->trust_bundle, &certificate);
	if (r < 0 || !(certificate.roles & ROLE_OPERATOR) || serial != certificate.serial ||
	    trust_bundle_expires(&identity_of(d)->trust_bundle, &certificate))
		return -EKEYREJECTED;
	if (!signature_right(SIGNED_HISTORY, bytes, nr, &certificate.key, made))
		return -EKEYREJECTED;
	return 0;
}

bool operator_signature_is_unknown(struct slice signature)
{
	struct certificate certificate;
	struct reader reader;
	struct slice text;

	reader_init(&reader, signature.bytes, signature.nr);
	get_slice(&reader, &text);
	return !reader.bad && reader_left(&reader) == SIGNATURE_BYTES &&
	       certificate_read(&certificate, text.bytes, text.nr) < 0;
}

/* ---- This host's own ------------------------------------------------------------------------- */

int signatures_publish(struct syncd *d)
{
	return sync_certificate(d->cluster.sync, certificate_slice(&identity_of(d)->certificate));
}
