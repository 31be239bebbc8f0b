// The service worker caches the dashboard's pages and scripts, so that a reload works even if the replica at this
// origin is down. The page then fails over to another replica. API requests are never intercepted or cached.
//
// `compress-export.mjs` fills in VERSION and FILES. The version is a hash of all files, which gives each build a
// separate cache.
const VERSION = 'development';
/** The pages and files to cache, relative to this script. */
const FILES = [];

/** Includes the path, because one origin can host several dashboards under different path prefixes. */
const CACHE_PREFIX = `quorate-shell ${new URL('.', self.location).pathname} `;
const CACHE = CACHE_PREFIX + VERSION;
/** How long to wait for the replica before serving the cached file. */
const NETWORK_TIMEOUT_MS = 1000;
const toPathname = (file) => new URL(`./${file}`, self.location).pathname;
const pages = new Set(FILES.filter((file) => !file.includes('.')).map(toPathname));
const files = new Set(FILES.map(toPathname));

self.addEventListener('install', (event) => {
  event.waitUntil(
    caches
      .open(CACHE)
      .then((cache) => cache.addAll([...files]))
      // Activate immediately. Hashed files never change and pages are fetched network-first, so old tabs keep working.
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
            .filter((name) => (name.startsWith(CACHE_PREFIX) || name.startsWith('quorate-shell-')) && name !== CACHE)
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

/**
 * Returns the replica's response if it is successful and arrives in time, and otherwise the cached file. If the file is
 * not cached, waits for the replica's response, whatever it is.
 */
const fromNetworkFirst = async (request, key) => {
  const pending = fetch(request);
  // Prevent an unhandled rejection if the request fails after the timeout.
  pending.catch(() => undefined);
  const timeout = new Promise((resolve) => setTimeout(resolve, NETWORK_TIMEOUT_MS, null));
  const response = await Promise.race([pending, timeout]).catch(() => null);
  if (response?.ok) {
    const cache = await caches.open(CACHE);
    // Refresh the cached copy, so that its Content-Security-Policy allows replicas that have joined since.
    await cache.put(key, response.clone());
    return response;
  }
  return (await caches.match(key)) ?? pending;
};
