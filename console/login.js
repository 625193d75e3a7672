// SPDX-License-Identifier: GPL-2.0
// Trades a token for a session. With a session the same address gives the console.

const form = document.querySelector('form');

async function logIn(token) {
  const answer = await fetch('api/v1/login', {
    method: 'POST',
    headers: {'Content-Type': 'application/json', 'X-Requested-With': 'dfw'},
    body: JSON.stringify({token}),
  }).catch(() => null);
  if (answer?.ok) return location.reload();
  const problem = await answer?.json().catch(() => null);
  Object.assign(form.querySelector('[role=alert]'),
    {hidden: false, textContent: problem?.detail ?? 'The server does not answer.'});
}

// A link that ends in #token=TOKEN logs in. The token leaves the address bar at once.
function followLink() {
  const [, token] = location.hash.match(/^#token=(.+)/) ?? [];
  if (!token) return;
  history.replaceState(null, '', '#map');
  logIn(token);
}

form.addEventListener('submit', event => {
  event.preventDefault();
  logIn(form.elements.token.value.trim());
});
form.querySelector('button').disabled = false;
addEventListener('hashchange', followLink);
followLink();
if (localStorage.theme) document.documentElement.dataset.theme = localStorage.theme;
