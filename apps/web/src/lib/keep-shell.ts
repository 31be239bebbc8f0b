import { linkTo } from './navigate';

/**
 * Lets the browser keep the page itself (`public/sw.js`). Only where the browser allows it: over TLS it trusts, or on a loopback address; elsewhere a
 * reload at a dead replica shows the browser's own error, and an open page still moves on.
 */
export const keepShell = (): void => {
  // biome-ignore lint/style/noProcessEnv: Next.js replaces this value. Cached files would hide edits in `npm run dev`.
  if (process.env.NODE_ENV === 'development') return;
  if (!('serviceWorker' in navigator) || !isSecureContext) return;
  navigator.serviceWorker.register(linkTo('/sw.js')).catch(() => undefined);
};
