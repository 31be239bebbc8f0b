import { withoutTrailingSlashes } from '@quorate/core/text/strings';

('use client');

/**
 * Moving between the pages without asking any replica for anything: the address changes, and the code of the other page is in memory already
 * (`app/routes.ts`). Next's own links would fetch the page from the replica that served the first one, which may be dead by then.
 */

/** The path that a proxy puts the dashboard below, "/quorate"; empty where it has a host of its own. `public/early.js` reads it from its own address. */
const below = (): string => (globalThis as { quorateBelow?: string }).quorateBelow ?? '';

/** Address of the replica that this page came from, as the client knows it. */
export const homeAddress = (): string => location.origin + below();

/** What to link to: "/members" as the browser has to ask for it. */
export const linkTo = (address: string): string => below() + address;

/** "/members.html" and "/members/" are "/members", and so is "/quorate/members" below that path. */
export const pagePath = (pathname: string): string => {
  const own = pathname.startsWith(`${below()}/`) ? pathname.slice(below().length) : pathname;
  const path = withoutTrailingSlashes(own.replace(/\.html$/, ''));
  return path === '/index' ? '/' : path;
};

/** Shows another page, with its query string if it has one. The page begins at its top. */
export const navigate = (address: string): void => {
  // Next hears this and tells usePathname and useSearchParams.
  history.pushState(null, '', linkTo(address));
  scrollTo(0, 0);
};

/** Changes the query string of the present page without a new entry in the history. */
export const replaceQuery = (search: string): void => {
  // Without a state: one of Next's own would be taken for its own doing, and useSearchParams would not hear of it.
  history.replaceState(null, '', location.pathname + (search === '' ? '' : `?${search}`));
};
