// Logging in to a published page. The token has the person's own key. It is kept in localStorage, which belongs to this origin alone.

const $ = (selector) => document.querySelector(selector);
const sentence = (text) => text[0].toUpperCase() + text.slice(1) + '.';

// On loopback the page has no TLS, and no logins.
export const published = location.protocol === 'https:';
export let loggedOut = published;

async function ask(method, path, {body, token} = {}) {
  const headers = token ? {Authorization: 'Bearer ' + token} : {};
  const answer = await fetch(path, {method, headers, body: JSON.stringify(body)}).catch(() => null);
  if (!answer?.ok) throw new Error(sentence((await answer?.text())?.trim() || 'the server does not answer'));
  return answer.json();
}

// take returns what this tab has kept across a navigation, once.
function take(name) {
  const value = JSON.parse(sessionStorage.getItem(name));
  sessionStorage.removeItem(name);
  return value;
}

function tell(text) {
  $('#login-notice').textContent = text;
  $('#login-notice').hidden = !text;
}

// offer shows a button, and resolves once its action has succeeded.
function offer(button, action) {
  button.hidden = false;
  return new Promise((resolve) => {
    button.onclick = async () => {
      button.disabled = true;
      await action().then(resolve, (error) => tell(error.message));
      button.disabled = false;
    };
  });
}

// dropDrafts removes what the editor has stored, which may have passwords.
export function dropDrafts() {
  Object.keys(localStorage).filter((key) => key.startsWith('["draft"')).forEach((key) => localStorage.removeItem(key));
}

async function finish(body) {
  const {token} = await ask('POST', '/-/login', {body});
  const earlier = localStorage.getItem('token');
  dropDrafts(); // they are those of whoever was logged in before
  localStorage.setItem('token', token);
  if (earlier) await ask('POST', '/-/logout', {token: earlier}).catch(() => {}); // it expires in any case
}

async function beginSignOn() {
  const {url, pending} = await ask('POST', '/-/signon');
  sessionStorage.setItem('signOn', JSON.stringify({pending, page: location.pathname + location.search}));
  location.assign(url);
}

async function finishSignOn() {
  const {pending, page = '/'} = take('signOn') ?? {};
  const query = location.search.slice(1);
  history.replaceState(null, '', location.origin + page);
  await finish({pending, query}).catch((error) => tell(error.message));
}

async function revoke(token) {
  tell('Logging out…');
  await ask('POST', '/-/logout', {token}).catch((error) => {
    throw new Error('This browser has forgotten your login, but the cluster has not recorded that, so a copy of it would still work. ' +
      error.message);
  });
  $('#login-retry').hidden = true;
  tell('You have logged out.');
}

// logIn resolves when the browser has a token.
export async function logIn() {
  const link = new URLSearchParams(location.hash.slice(1)).get('login');
  const {notice = '', token} = take('ended') ?? {};
  tell(notice);
  if (location.pathname === '/-/callback') await finishSignOn();
  if (link || !localStorage.getItem('token')) {
    $('#login').hidden = false;
    if (token) revoke(token).catch((error) => (tell(error.message), offer($('#login-retry'), () => revoke(token))));
    await (link ? useLink(link) : offerSignOn());
  }
  $('#login').hidden = true;
  loggedOut = false;
}

// A link waits for a click, so that no scanner of mail uses it up, and nobody is logged in as another person unawares.
function useLink(link) {
  history.replaceState(null, '', location.pathname + location.search);
  $('#login-text').textContent = 'This link logs in one browser, once.' + (localStorage.getItem('token') ? ' It ends your present login.' : '');
  return offer($('#login-link'), () => finish({link}));
}

async function offerSignOn() {
  const {hasSignOn} = await ask('GET', '/-/login').catch(() => ({hasSignOn: true})); // the button then says what is wrong
  $('#login-text').textContent = hasSignOn ? 'Use the account of your company, or a link from an admin.' : 'Ask an admin for a link.';
  if (hasSignOn) offer($('#login-signon'), beginSignOn);
  await new Promise(() => {}); // each way in loads the document again
}

// forget drops the token, and with a new document all that the page has shown.
function forget(ended) {
  loggedOut = true;
  localStorage.removeItem('token');
  sessionStorage.setItem('ended', JSON.stringify(ended));
  location.reload();
}

// refused is told of a token that the server has refused. Another tab may have replaced it meanwhile.
export function refused(token, reason) {
  if (published && token === localStorage.getItem('token')) forget({notice: sentence(reason)});
}

if (published) {
  addEventListener('click', ({target}) => target.matches('[data-logout]') && forget({token: localStorage.getItem('token')}));
  addEventListener('storage', ({key}) => (key === 'token' || key === null) && location.reload());
  addEventListener('hashchange', () => location.hash.startsWith('#login=') && location.reload());
}
