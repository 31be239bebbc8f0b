import { toHref } from './navigate';

/**
 * Registers the service worker (`public/sw.js`) that caches the dashboard's files. Browsers allow this only over
 * trusted TLS or on a loopback address. Without the service worker, reloading the page of a failed replica shows the
 * browser's error page, but an open page still fails over.
 */
export const registerServiceWorker = (): void => {
  // biome-ignore lint/style/noProcessEnv: Next.js replaces this value. Cached files would hide edits in `npm run dev`.
  if (process.env.NODE_ENV === 'development') return;
  if (!('serviceWorker' in navigator) || !isSecureContext) return;
  navigator.serviceWorker.register(toHref('/sw.js')).catch(() => undefined);
};
