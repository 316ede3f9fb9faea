// The editor that deploys files, and the list of a volume's snapshots and backups. The editor lies outside the rendered page, so
// neither a new frame nor a lost connection touches a draft.

import {$, element, navigate, Refusal, request, showRun} from './app.js';
import {dropDrafts} from './login.js';

const [maxBytes, maxFiles] = [2 << 20, 200]; // as in deploy.go
const tooLarge = `The upload is too large; the limits are ${maxFiles} files and 2Mi in all.`;
const lostHint = 'The browser does not keep this file, since it may hold secrets. Upload or paste it again. ' +
  'To mend only a config file, close this and open it under Config files.';
const dialog = $('#deploy');
const part = (name) => $('#deploy-' + name);
const editor = part('text');
const reasonOf = (error) => error instanceof Refusal ? error.message : 'The server does not answer; try again.';

async function ask(path, options = {}) {
  for await (const [answer] of request(path, options)) return answer;
  throw new Error('no answer');
}

// Drafts

// A file has a name, and either text, or bytes, or neither if the browser has not kept it. A variable is [name, value].
const drafts = new Map();
let opened = null; // the button's data, with the user and their projects
let draft = null;
let file = null;
let previewed = null;
let previewing = new AbortController();

const keyOf = ({user, site, of, project}) => JSON.stringify(['draft', user, site, of, project]);
const hasSecret = (text) => /\bSecret\b/.test(text) || /\bsecrets\b/.test(text) && /\bcontent\b/.test(text);
const isLost = (f) => f.text === undefined && !f.bytes;

// keep stores what may outlast this tab: no values of variables, no files beside those to apply, and no file with a Secret's content.
function keep(key, d) {
  drafts.set(key, d);
  if (d.isManifests) return; // they would be out of date
  const files = d.files.map(({name, apply, text}) => ({name, apply, text: apply && !hasSecret(text) ? text : undefined}));
  try {
    localStorage.setItem(key, JSON.stringify({project: d.project, files, variables: d.variables.map(([name]) => [name, ''])}));
  } catch {
    // The storage is full, so the draft lasts as long as the tab.
  }
}

const kept = (key) => drafts.get(key) ?? JSON.parse(localStorage.getItem(key));
const keyOfProject = () => keyOf({...opened, of: 'projects/' + draft.project, project: draft.project});

// keptName names pasted manifests after their first object, so that they take the place of no Compose file, and of no other object.
function keptName({name, text = ''}) {
  const [kind, object] = [/\bkind"?: *["']?(\w+)/, /\bname"?: *["']?([\w.-]+)/].map((pattern) => pattern.exec(text)?.[1]);
  const isPasted = name === 'compose.yaml' && /\bapiVersion"?:/.test(text) && !/^services:/m.test(text);
  return isPasted && kind && object ? `${kind.toLowerCase()}-${object}.yaml` : name;
}

// merge returns the files of the project once the draft is applied, and the names of the kept files that this replaces.
function merge(prune) {
  if (!draft.project || keyOfProject() === keyOf(opened)) return {merged: draft, replaced: []};
  const earlier = kept(keyOfProject()) ?? {files: [], variables: []};
  const added = draft.files.map((f) => ({...f, name: keptName(f)}));
  const successor = (f) => added.find(({name}) => name === f.name);
  const stays = (f) => !prune && !earlier.isManifests && !successor(f);
  const variables = [...new Map([...earlier.variables, ...draft.variables])];
  return {
    merged: {project: draft.project, files: [...earlier.files.filter(stays), ...added], variables},
    replaced: earlier.files.filter((f) => !stays(f) && !isLost(f) && f.text !== successor(f)?.text).map((f) => f.name),
  };
}

function forget(key) {
  drafts.delete(key);
  localStorage.removeItem(key);
}

// A logout removes the token, and loads the document again.
addEventListener('pagehide', () => {
  if (!localStorage.getItem('token')) dropDrafts();
});

function fileOfConfig({name, data, refusal}) {
  const bytes = Uint8Array.from(atob(data ?? ''), (c) => c.charCodeAt(0));
  return {name, apply: false, ...refusal ? {bytes, refusal} : {text: new TextDecoder('utf-8', {ignoreBOM: true}).decode(bytes)}};
}

async function open({site, of, project}) {
  let start;
  try {
    start = await ask('/-/deploy/start?' + new URLSearchParams({site, of}));
  } catch (error) {
    return alert(reasonOf(error));
  }
  opened = {site, of, project, user: start.user, projects: start.projects ?? []};
  draft = kept(keyOf(opened)) ?? {
    isManifests: Boolean(of), project: of ? '' : project || (opened.projects[0] ?? ''), variables: [],
    files: [...(start.files ?? []).map(fileOfConfig), {name: of ? 'manifest.yaml' : 'compose.yaml', text: start.manifests, apply: true}],
  };
  part('title').textContent = `${of ? 'Edit ' + of.split('/')[1] : 'Deploy'} at ${site}`;
  part('project').hidden = part('prune').hidden = Boolean(draft.isManifests);
  const [typed, picked] = part('project').children;
  const names = new Set([...opened.projects, project].filter(Boolean)); // a team can have further stacks
  picked.replaceChildren(...[...names].map((name) => new Option(name)));
  typed.hidden = !(picked.hidden = !opened.projects.length);
  typed.value = picked.value = draft.project;
  $('input', part('prune')).checked = false;
  showPreview({});
  showVariables();
  showFile(draft.files[0]);
  if (!dialog.open) dialog.showModal();
}

function changed() {
  keep(keyOf(opened), draft);
  previewing.abort();
  showPreview({}, true);
}

// Files and variables

function button(text, onclick) {
  return Object.assign(element('button', '', text), {type: 'button', onclick});
}

function showTabs() {
  part('files').replaceChildren(...draft.files.map((f) => {
    const tab = button(f.name + (isLost(f) ? ' (missing)' : ''), () => showFile(f));
    tab.ariaPressed = f === file;
    return tab;
  }));
}

function showFile(f) {
  file = f;
  showTabs();
  [part('name').value, part('applies').checked, part('remove').disabled] = [f.name, f.apply, draft.files.length < 2];
  editor.value = f.text ?? '';
  editor.readOnly = Boolean(f.bytes);
  editor.placeholder = f.bytes ? f.refusal ?? `${f.bytes.length} bytes that are not text.` :
    isLost(f) ? lostHint : 'Paste a Compose file or manifests here.';
  showLines();
}

function showLines() {
  part('lines').textContent = editor.value.split('\n').map((_, i) => i + 1).join('\n');
  part('lines').scrollTop = editor.scrollTop;
}

function goTo(name, line) {
  const f = draft.files.find((f) => f.name === name);
  if (!f) return;
  showFile(f);
  const lines = editor.value.split('\n');
  const from = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  editor.focus();
  editor.setSelectionRange(from, from + (lines[line - 1]?.length ?? 0));
  editor.scrollTo(0, (line - 4) * parseFloat(getComputedStyle(editor).lineHeight));
  editor.scrollIntoView({block: 'nearest'});
}

const composeName = /^(docker-)?compose(\.override)?\.ya?ml$/;

// upload adds files, in place of those with the same names. Those of a folder lose its name.
async function upload(chosen) {
  const named = chosen.map((f) => [f.webkitRelativePath.replace(/^[^/]*\//, '') || f.name, f]).filter(([name]) => !/(^|\/)\.git\//.test(name));
  if (named.length > maxFiles || named.reduce((sum, [, f]) => sum + f.size, 0) > maxBytes) return showProblem(tooLarge);
  for (const [name, f] of named) {
    const added = {name, bytes: new Uint8Array(await f.arrayBuffer())};
    try {
      [added.text, added.bytes] = [new TextDecoder('utf-8', {fatal: true, ignoreBOM: true}).decode(added.bytes), undefined];
    } catch {
      // It is not text.
    }
    const isManifest = /^[^/]*\.(ya?ml|json)$/.test(name) && /^(apiVersion|\s*"apiVersion"):/m.test(added.text);
    added.apply = draft.files.find((x) => x.name === name)?.apply ?? (composeName.test(name) || isManifest);
    draft.files = [...draft.files.filter((x) => x.name !== name && !(x.apply && x.text === '')), added];
  }
  const fallback = draft.files.find((f) => /^[^/]*\.ya?ml$/.test(f.name));
  if (fallback && !draft.files.some((f) => f.apply)) fallback.apply = true;
  const rank = (f) => f.apply ? Number(f.name.includes('.override.')) : 2;
  draft.files.sort((a, b) => rank(a) - rank(b));
  changed();
  showFile(draft.files[0]);
}

function showVariables() {
  part('variables').replaceChildren(...draft.variables.flatMap((variable) => ['Name', 'Value'].map((label, i) => {
    const input = Object.assign(element('input'), {value: variable[i], placeholder: label, autocomplete: 'off', autocapitalize: 'off', spellcheck: false});
    input.ariaLabel = i ? 'Value of ' + variable[0] : label;
    input.oninput = () => variable[i] = input.value;
    return input;
  })));
}

function askFor(name) {
  if (!draft.variables.some(([known]) => known === name)) draft.variables.push([name, '']);
  showVariables();
  part('variables').children[2 * draft.variables.findIndex(([known]) => known === name) + Number(name !== '')].focus();
}

// Preview and apply

// showPreview shows an answer. While the user mends a draft, the remarks about it stay.
function showPreview({remarks, diff = '', command = '', digest, deletes = [], replaced = []}, keepsRemarks = false) {
  if (!keepsRemarks) {
    part('remarks').hidden = !remarks?.length;
    part('remarks').replaceChildren(...(remarks ?? []).map(({text, file: name, line}) => {
      const item = element('li', '', name ? '' : text);
      if (name) item.append(button(text, () => goTo(name, line ?? 1)));
      return item;
    }));
  }
  part('diff').textContent = digest ? diff || 'Nothing would change.' : '';
  const losses = [['Deletes from the cluster', deletes], ['Replaces in the files that this browser keeps', replaced]]
    .filter(([, names]) => digest && names.length);
  part('losses').replaceChildren(...losses.map(([what, names]) => element('li', '', `${what}: ${names.join(', ')}`)));
  part('losses').hidden = !losses.length;
  part('confirm').textContent = deletes.length ? `Apply and delete ${deletes.length}` : 'Apply';
  part('command').textContent = digest ? command : '';
  part('preview').hidden = !(part('confirm').hidden = !digest);
}

function showProblem(text) {
  showPreview({remarks: [{text}]});
  part('remarks').scrollIntoView({block: 'nearest'});
}

function base64(bytes) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

async function preview() {
  const lost = draft.files.filter(isLost).map((f) => f.name);
  if (lost.length) return showProblem(`Upload these files again, or remove them: ${lost.join(', ')}`);
  if (!draft.isManifests && !draft.project) return showProblem('Enter the name of the project.');
  const contents = draft.files.map((f) => f.bytes ?? new TextEncoder().encode(f.text));
  if (contents.reduce((sum, bytes) => sum + bytes.length, 0) > maxBytes) return showProblem(tooLarge);
  const body = {
    site: opened.site, project: draft.project, prune: $('input', part('prune')).checked,
    files: draft.files.map(({name, apply}, i) => ({name, apply, data: base64(contents[i])})),
    variables: Object.fromEntries(draft.variables.filter(([, value]) => value)), // one that was left empty is asked for again
  };
  previewing.abort();
  const {signal} = previewing = new AbortController();
  showProblem('Asking the cluster…');
  try {
    const answer = await ask('/-/deploy/preview', {body, signal});
    previewed = {command: answer.command, body: {...body, digest: answer.digest}};
    showPreview({...answer, replaced: merge(body.prune).replaced});
    part(answer.digest ? 'command' : 'remarks').scrollIntoView({block: 'nearest'});
    for (const {variable} of answer.remarks ?? []) if (variable) askFor(variable);
  } catch (error) {
    if (!signal.aborted) showProblem(reasonOf(error));
  }
}

// apply keeps the draft until it has succeeded, and adds it to the files of its project.
async function apply() {
  const [from, applied] = [opened, draft];
  const last = keyOfProject();
  showPreview({});
  dialog.close();
  if (applied.project) {
    keep(last, merge(previewed.body.prune).merged);
    navigate(new URL(`/${encodeURIComponent(from.site)}/projects/${applied.project}`, location.href).href);
  }
  if (await showRun(previewed.command, '/-/deploy/run', previewed.body) && keyOf(from) !== last) forget(keyOf(from));
}

function choose(isFolder) {
  Object.assign(part('chosen'), {webkitdirectory: isFolder, value: ''}).click();
}

for (const [name, onclick] of Object.entries({
  preview, confirm: apply, upload: () => choose(false), folder: () => choose(true), variable: () => askFor(''),
  new() {
    draft.files.push({name: draft.files.some((f) => f.name === '.env') ? '' : '.env', text: '', apply: false});
    changed();
    showFile(draft.files.at(-1));
    part('name').select();
  },
  remove() {
    draft.files = draft.files.filter((f) => f !== file);
    changed();
    showFile(draft.files[0]);
  },
  discard() {
    if (!confirm('Discard these files?')) return;
    forget(keyOf(opened));
    open(opened);
  },
})) part(name).onclick = onclick;

part('chosen').onchange = ({target}) => upload([...target.files]);
editor.onscroll = () => part('lines').scrollTop = editor.scrollTop;
dialog.addEventListener('close', () => dialog.open || previewing.abort());
dialog.addEventListener('input', ({target}) => {
  if (target.parentNode === part('project')) draft.project = target.value.trim();
  if (target === editor) file.text = file.text?.includes('\r\n') ? editor.value.replaceAll('\n', '\r\n') : editor.value; // a textarea has only \n
  Object.assign(file, {name: part('name').value, apply: part('applies').checked});
  changed();
  showTabs();
  showLines();
});
addEventListener('click', ({target}) => {
  const {site, deploy: of, project} = target.closest('[data-deploy]')?.dataset ?? {};
  if (site) open({site, of, project});
});

// Snapshots and backups

customElements.define('volume-copies', class extends HTMLElement {
  connectedCallback() {
    this.gone = new AbortController();
    addEventListener('ran', () => this.list(), {signal: this.gone.signal});
    this.replaceChildren(element('p', 'empty', 'Asking the cluster…'));
    this.list();
  }

  disconnectedCallback() {
    this.gone.abort();
  }

  async list() {
    const {site, name, restores} = this.dataset;
    const answer = await ask('/-/copies?' + new URLSearchParams({site, volume: name}), {signal: this.gone.signal})
      .catch((error) => ({notes: [reasonOf(error)]}));
    const rows = (answer.copies ?? []).map((copy) => {
      const [row, about, restore] = [element('li'), element('div'), button('Restore')];
      const facts = [copy.kind, new Date(copy.made).toLocaleString(), copy.size, copy.problem];
      about.append(element('strong', '', copy.name), element('p', 'muted', facts.filter(Boolean).join(' · ')));
      Object.assign(restore.dataset, {action: 'restore', site, name, copy: copy.name});
      restore.hidden = restores === undefined || Boolean(copy.problem);
      const remove = button('Delete');
      Object.assign(remove.dataset, {...restore.dataset, action: 'delete-snapshot'});
      remove.hidden = restores === undefined || copy.kind !== 'snapshot';
      row.append(about, restore, remove);
      return row;
    });
    const list = element('ul');
    list.append(...rows);
    const notes = answer.notes ?? (rows.length ? [] : ['None yet.']);
    this.replaceChildren(list, ...notes.map((text) => element('p', 'empty', text)));
  }
});
