// SPDX-License-Identifier: GPL-2.0
// Trades a token, or a login at the OpenID provider, for a session. With a session the same address
// gives the console.

const form = document.querySelector('form');
const consoleUrl = location.origin + location.pathname;

function showError(text) {
  Object.assign(form.querySelector('[role=alert]'), {hidden: false, textContent: text});
}

// Returns the server's answer. After a failure it shows the reason, and returns null.
async function ask(path, body) {
  const answer = await fetch(`api/v1/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw'},
    body: JSON.stringify(body),
  }).catch(() => null);
  const json = await answer?.json().catch(() => null);
  if (answer?.ok) return json;
  if (path === 'login' && answer?.status === 401)
    showError('This token is not valid. It may be mistyped, expired or revoked.');
  else showError(json?.detail ?? 'The server does not answer.');
  return null;
}

async function logIn(token) {
  if (await ask('login', {token})) location.reload();
}

async function offerProvider() {
  const offer = await ask('oidc');
  if (!offer?.issuer) return;
  Object.assign(form.elements.provider, {
    hidden: false,
    textContent: `Continue with ${new URL(offer.issuer).hostname}`,
  });
}

async function goToProvider() {
  const challenge = await ask('oidc/begin', {redirect_uri: consoleUrl});
  if (!challenge) return;
  const {state, verifier, url} = challenge;
  sessionStorage.oidc = JSON.stringify({state, verifier, view: location.hash});
  location.assign(url);
}

// The provider sends the browser back with a code. It counts only in the tab that began the login,
// so that a link from somebody else cannot log the user in to another account.
async function returnFromProvider() {
  const query = new URLSearchParams(location.search);
  if (!query.has('state')) return;
  const {state, verifier, view = ''} = JSON.parse(sessionStorage.oidc ?? '{}');
  sessionStorage.removeItem('oidc');
  history.replaceState(null, '', consoleUrl + view);
  if (query.get('state') !== state)
    return showError('This login did not begin in this tab. Try again.');
  if (!query.has('code')) return showError(query.get('error_description') ?? query.get('error'));
  if (await ask('oidc/finish', {code: query.get('code'), verifier, redirect_uri: consoleUrl}))
    location.reload();
}

// A link that ends in #token=TOKEN logs in. The token leaves the address bar at once.
function followLink() {
  const [, token] = location.hash.match(/^#token=(.+)/) ?? [];
  if (!token) return;
  history.replaceState(null, '', '#matrix');
  logIn(token);
}

form.addEventListener('submit', event => {
  event.preventDefault();
  logIn(form.elements.token.value.trim());
});
form.querySelector('button').disabled = false;
addEventListener('hashchange', followLink);
followLink();
form.elements.provider.addEventListener('click', goToProvider);
offerProvider();
returnFromProvider();
if (localStorage.theme) document.documentElement.dataset.theme = localStorage.theme;
