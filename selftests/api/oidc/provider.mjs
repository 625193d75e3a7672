// SPDX-License-Identifier: GPL-2.0
// An OpenID provider for selftests/api/oidc.sh: oidc-provider with its development login page,
// which accepts any password. Each start has a new signing key.
// Usage: provider.mjs ISSUER REDIRECT_URI ALGORITHM userinfo|id-token
import {generateKeyPairSync} from 'node:crypto';
import {readFileSync} from 'node:fs';
import {createServer} from 'node:https';
import Provider from 'oidc-provider';

const [issuer, redirect, algorithm, placeOfClaims] = process.argv.slice(2);
const people = {
  ann: {preferred_username: 'ann', groups: ['Net Admins', 'staff', 'shop']},
  vera: {preferred_username: 'vera', groups: 'staff'},
  ed: {preferred_username: 'ed', groups: ['shop', 'blog', 'staff']},
  namesake: {preferred_username: 'ed', groups: ['blog']},
  guest: {preferred_username: 'guest', groups: ['net admins', 'admins']},
};
const client = {
  redirect_uris: [redirect],
  grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
  id_token_signed_response_alg: algorithm,
};
const newKey = (...kind) => generateKeyPairSync(...kind).privateKey.export({format: 'jwk'});
const provider = new Provider(issuer, {
  clients: [
    {...client, client_id: 'dfw', client_secret: readFileSync('secret', 'utf8').trim()},
    {...client, client_id: 'public', token_endpoint_auth_method: 'none'},
  ],
  jwks: {keys: [newKey('rsa', {modulusLength: 2048}), newKey('ec', {namedCurve: 'P-256'})]},
  claims: {profile: ['preferred_username'], email: ['email'], groups: ['groups']},
  conformIdTokenClaims: placeOfClaims === 'userinfo',
  features: {deviceFlow: {enabled: true}},
  pkce: {required: () => true},
  findAccount: (context, sub) => ({
    accountId: sub,
    claims: () => ({sub, email: `${sub}@example.org`, ...people[sub]}),
  }),
});
const {hostname, port} = new URL(issuer);
createServer({key: readFileSync('key.pem'), cert: readFileSync('cert.pem')}, provider.callback())
  .listen(port, hostname, () => console.log('listening'));
