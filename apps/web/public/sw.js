// Keeps the shell of the dashboard in the browser, so that a reload shows the page although the replica of this origin is dead. The page then goes on at
// another replica by itself. Pages and scripts only: no answer of the API is ever kept or even looked at.
//
// `compress-export.mjs` fills in the two constants: the version is a digest of all files, so that each build has a cache of its own.
const VERSION = 'development';
/** Pages and files, as they lie beside this one. */
const FILES = [];

/** One origin may have several dashboards, each below a path of its own. */
const OWN = `quorate-shell ${new URL('.', self.location).pathname} `;
const CACHE = OWN + VERSION;
/** How long the replica has to answer before the kept page is shown. */
const PATIENCE_MS = 1000;
const addressOf = (file) => new URL(`./${file}`, self.location).pathname;
const pages = new Set(FILES.filter((file) => !file.includes('.')).map(addressOf));
const files = new Set(FILES.map(addressOf));

self.addEventListener('install', (event) => {
  event.waitUntil(
    caches
      .open(CACHE)
      .then((cache) => cache.addAll([...files]))
      // Hashed files never change, and pages are asked for anew each time: nothing is gained by waiting for old tabs to close.
      .then(() => self.skipWaiting()),
  );
});

self.addEventListener('activate', (event) => {
  event.waitUntil(
    caches
      .keys()
      .then((names) =>
        Promise.all(
          names
            .filter((name) => (name.startsWith(OWN) || name.startsWith('quorate-shell-')) && name !== CACHE)
            .map((name) => caches.delete(name)),
        ),
      )
      .then(() => self.clients.claim()),
  );
});

self.addEventListener('fetch', (event) => {
  const { request } = event;
  const url = new URL(request.url);
  if (request.method !== 'GET' || url.origin !== self.location.origin || !files.has(url.pathname)) return;
  const isHashed = url.pathname.includes('/_next/static/');
  const isPage = request.mode === 'navigate' && pages.has(url.pathname);
  if (isHashed) event.respondWith(fromCacheFirst(request, url.pathname));
  else if (isPage || !pages.has(url.pathname)) event.respondWith(fromNetworkFirst(request, url.pathname));
});

const fromCacheFirst = async (request, key) => (await caches.match(key)) ?? fetch(request);

/** The replica's answer if it comes in time, and is one; else the kept file. Without one, whatever the replica still says. */
const fromNetworkFirst = async (request, key) => {
  const answer = fetch(request);
  // Without a handler a late failure would be reported as nobody's.
  answer.catch(() => undefined);
  const late = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS, null));
  const response = await Promise.race([answer, late]).catch(() => null);
  if (response?.ok) {
    const cache = await caches.open(CACHE);
    // With its present policy: a replica that has joined since may be called then.
    await cache.put(key, response.clone());
    return response;
  }
  return (await caches.match(key)) ?? answer;
};
