// Detects the redirect back from an OIDC provider, and keeps the state of the OIDC flow in `sessionStorage`. Both
// single sign-on and identity linking use this file.

import { pagePath } from '../../lib/navigate';

/**
 * The storage key of the ticket, which proves that this browser tab started the sign-in or the link. The ticket must
 * survive the redirect to the provider and back.
 */
const TICKET_KEY = 'quorate-sign-in';
/**
 * The storage key of the callback URL of an identity link. The URL is stored from when it is removed from the address
 * bar until it is sent to the server.
 */
const CALLBACK_URL_KEY = 'quorate-oidc-callback';

/** Stores the ticket before the browser is redirected to the provider. */
export const saveTicket = (ticket: string): void => sessionStorage.setItem(TICKET_KEY, ticket);

/** Removes and returns the single-use ticket. Returns an empty string if this tab did not start the flow. */
export const takeTicket = (): string => {
  const ticket = sessionStorage.getItem(TICKET_KEY) ?? '';
  sessionStorage.removeItem(TICKET_KEY);
  return ticket;
};

/** Stores the current URL as the callback URL, if this tab is waiting for a callback. */
export const saveCallbackUrl = (): void => {
  if (sessionStorage.getItem(TICKET_KEY) !== null) sessionStorage.setItem(CALLBACK_URL_KEY, location.href);
};

/** Removes and returns the stored callback URL and its ticket. Returns null if no callback URL is stored. */
export const takeSavedCallback = (): { callbackUrl: string; ticket: string } | null => {
  const callbackUrl = sessionStorage.getItem(CALLBACK_URL_KEY);
  if (callbackUrl === null) return null;
  sessionStorage.removeItem(CALLBACK_URL_KEY);
  return { callbackUrl, ticket: takeTicket() };
};

/** Returns the full URL if the provider has just redirected the browser to `/sign-in`, or null otherwise. */
export const readOidcCallbackUrl = (): string | null => (isOidcCallback(location) ? location.href : null);

/** Returns true if the URL is an OIDC callback, which has `state` and either `code` or `error`. */
export const isOidcCallback = ({ pathname, search }: Pick<Location, 'pathname' | 'search'>): boolean => {
  const query = new URLSearchParams(search);
  return pagePath(pathname).startsWith('/sign-in') && query.has('state') && (query.has('code') || query.has('error'));
};
