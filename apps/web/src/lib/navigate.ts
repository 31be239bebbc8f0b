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

/** The prefix of the query parameters that hold the orders of a page's tables. */
export const SORT_PARAM_PREFIX = 'sort.';

/** Adds the current orders of the page's tables to a query string that has no leading "?". */
export const withTableOrders = (search: string): string => {
  const orders = location.search
    .slice(1)
    .split('&')
    .filter((part) => part.startsWith(SORT_PARAM_PREFIX));
  return [search, ...orders].filter((part) => part !== '').join('&');
};

/**
 * Navigates to a page, which may include a query string, and scrolls to the top. A link within the current page, such
 * as one that selects a row, keeps the orders of the tables.
 */
export const navigate = (target: string): void => {
  const url = new URL(toHref(target), location.origin);
  if (url.pathname === location.pathname) url.search = withTableOrders(url.search.slice(1));
  // Next.js intercepts `pushState` and updates `usePathname` and `useSearchParams`.
  history.pushState(null, '', url.pathname + url.search + url.hash);
  scrollTo(0, 0);
};

/** Replaces the query string of the current page without adding a history entry. */
export const replaceQuery = (search: string): void => {
  // Pass no state. Next.js ignores calls that carry its own state, so `useSearchParams` would not be updated.
  history.replaceState(null, '', location.pathname + (search === '' ? '' : `?${search}`));
};
