'use client';

import { withoutTrailingSlashes } from '@quorate/core/text/strings';

/**
 * Client-side navigation that needs no request to a replica. Only the URL changes, because the code of the other pages
 * is already loaded (see `app/routes.ts`). Next.js links would fetch each page from the replica that served the first
 * one, which may have failed since.
 */

/**
 * Returns the path prefix of a reverse proxy, such as "/quorate", or an empty string if there is none.
 * `public/early.js` derives the prefix from its own URL and stores it in `quorateBelow`.
 */
const getPathPrefix = (): string => (globalThis as { quorateBelow?: string }).quorateBelow ?? '';

/** Returns the base URL of the replica that served this page, including any path prefix. */
export const getHomeUrl = (): string => location.origin + getPathPrefix();

/** Returns the `href` for a dashboard path such as "/members", by adding the path prefix. */
export const toHref = (target: string): string => getPathPrefix() + target;

/**
 * Normalizes a URL path to a page path. "/members.html", "/members/" and, with the prefix "/quorate",
 * "/quorate/members" all become "/members".
 */
export const pagePath = (pathname: string): string => {
  const unprefixed = pathname.startsWith(`${getPathPrefix()}/`) ? pathname.slice(getPathPrefix().length) : pathname;
  const path = withoutTrailingSlashes(unprefixed.replace(/\.html$/, ''));
  return path === '/index' ? '/' : path;
};

/** Navigates to a page, which may include a query string, and scrolls to the top. */
export const navigate = (target: string): void => {
  // Next.js intercepts `pushState` and updates `usePathname` and `useSearchParams`.
  history.pushState(null, '', toHref(target));
  scrollTo(0, 0);
};

/** Replaces the query string of the current page without adding a history entry. */
export const replaceQuery = (search: string): void => {
  // Pass no state. Next.js ignores calls that carry its own state, so `useSearchParams` would not be updated.
  history.replaceState(null, '', location.pathname + (search === '' ? '' : `?${search}`));
};
