/** Full-text search for /docs. Runs in the browser, and downloads the search entries on first use. */
import MiniSearch from 'minisearch';

const MAX_RESULTS = 20;
const SNIPPET_LENGTH = 180;
const SNIPPET_CHARS_BEFORE_MATCH = 50;
/** The generated reference repeats common words often, so it would otherwise outrank the guides. */
const REFERENCE_BOOST = 0.6;
const WORD = /[\p{L}\p{N}]+/gu;

const form = document.querySelector('#search');
const input = form.querySelector('input');
const panel = form.querySelector('.results');
const status = panel.querySelector('[role="status"]');
const list = panel.querySelector('ol');

let indexPromise = null;

function loadIndex() {
  indexPromise ??= buildIndex().catch(() => {
    // Forget the failure, so that the next keystroke retries the download.
    indexPromise = null;
    return null;
  });
  return indexPromise;
}

async function buildIndex() {
  const response = await fetch(new URL('search.json', import.meta.url));
  const entries = await response.json();
  const index = new MiniSearch({
    fields: ['page', 'heading', 'text'],
    storeFields: ['url', 'page', 'heading', 'text'],
    tokenize: (text) => text.match(WORD) ?? [],
    searchOptions: {
      boost: { heading: 4, page: 2 },
      boostDocument: (_id, _term, { url }) => (/^reference\/(?!glossary)/.test(url) ? REFERENCE_BOOST : 1),
      combineWith: 'AND',
      prefix: (term) => term.length > 2,
      fuzzy: (term) => (term.length > 4 ? 0.2 : false),
    },
  });
  index.addAll(entries.map((entry, id) => ({ id, ...entry })));
  return index;
}

function element(tag, properties, children = []) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

/** Returns the part of `text` around the first word that matched. */
function snippetOf(text, terms) {
  const matchIndex = [...text.matchAll(WORD)].find(([word]) => terms.includes(word.toLowerCase()))?.index ?? 0;
  const start =
    matchIndex > SNIPPET_CHARS_BEFORE_MATCH ? text.lastIndexOf(' ', matchIndex - SNIPPET_CHARS_BEFORE_MATCH) + 1 : 0;
  const end = text.indexOf(' ', start + SNIPPET_LENGTH);
  const prefix = start > 0 ? '… ' : '';
  return end === -1 ? prefix + text.slice(start) : `${prefix}${text.slice(start, end)} …`;
}

/** Returns `text` as DOM content, with the words that matched in `<mark>` elements. */
function highlight(text, terms) {
  return text
    .split(/([\p{L}\p{N}]+)/u)
    .map((part) => (terms.includes(part.toLowerCase()) ? element('mark', {}, [part]) : part));
}

function renderResult({ url, page, heading, text, terms }) {
  const title = heading === page ? page : `${page} › ${heading}`;
  const link = element('a', { href: new URL(url, import.meta.url).href }, [
    element('strong', {}, highlight(title, terms)),
    element('span', {}, highlight(snippetOf(text, terms), terms)),
  ]);
  return element('li', {}, [link]);
}

function describeResults(count, query) {
  if (count === 0) return `No results for "${query}".`;
  if (count === 1) return '1 result';
  return count > MAX_RESULTS ? `Showing the top ${MAX_RESULTS} of ${count} results` : `${count} results`;
}

async function showResults() {
  const index = await loadIndex();
  const query = input.value.trim();
  const results = index?.search(query) ?? [];
  panel.hidden = query === '' || !form.contains(document.activeElement);
  status.textContent =
    index === null
      ? 'Failed to load the search index. Check your connection to this replica.'
      : describeResults(results.length, query);
  list.replaceChildren(...results.slice(0, MAX_RESULTS).map(renderResult));
}

/** Moves the focus through the search field and the results. `step` is 1 for down and -1 for up. */
function moveFocus(step) {
  const stops = [input, ...list.querySelectorAll('a')];
  stops[stops.indexOf(document.activeElement) + step]?.focus();
}

input.addEventListener('input', showResults);
input.addEventListener('focus', () => {
  if (panel.hidden) void showResults();
});

form.addEventListener('submit', async (event) => {
  event.preventDefault();
  await showResults();
  list.querySelector('a')?.click();
});

form.addEventListener('keydown', (event) => {
  if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
    event.preventDefault();
    moveFocus(event.key === 'ArrowDown' ? 1 : -1);
  } else if (event.key === 'Escape') {
    input.value = '';
    input.focus();
    panel.hidden = true;
  }
});

for (const type of ['click', 'focusin']) {
  document.addEventListener(type, (event) => {
    // A result on the current page does not reload the page, so a click on a result must close the panel too.
    const isResultClick = type === 'click' && list.contains(event.target);
    if (isResultClick || !form.contains(event.target)) panel.hidden = true;
  });
}

document.addEventListener('keydown', (event) => {
  const isShortcut = event.key === '/' || (event.key === 'k' && (event.ctrlKey || event.metaKey));
  if (!isShortcut || event.target === input) return;
  event.preventDefault();
  input.select();
  input.focus();
});

// Scroll a long sidebar so that the link to the current page is visible.
const sidebar = document.querySelector('#sidebar');
const currentLink = sidebar.querySelector('[aria-current]');
if (currentLink !== null) sidebar.scrollTop = currentLink.offsetTop - sidebar.clientHeight / 2;
