// Reads secrets that are passed to the dashboard in the URL fragment, which browsers do not send to the server.

/** Returns a parameter of a URL fragment such as "#token=qrt_api_…", or null if it is missing or empty. */
export const parseFragment = (hash: string, name: string): string | null =>
  new URLSearchParams(hash.replace(/^#/, '')).get(name)?.trim() || null;

/**
 * Returns a parameter of the current URL's fragment. If it is present, the fragment is removed from the address bar and
 * the history entry, because it is a secret.
 */
export const takeFragment = (name: string): string | null => {
  const value = parseFragment(location.hash, name);
  if (value !== null) history.replaceState(history.state, '', location.pathname + location.search);
  return value;
};
