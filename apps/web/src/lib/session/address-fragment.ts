/** A value in a URL fragment such as "#token=qrt_api_…"; null when there is none. */
export const parseFragment = (hash: string, name: string): string | null =>
  new URLSearchParams(hash.replace(/^#/, '')).get(name)?.trim() || null;

/** The value from the address bar, wiped from it and from the history entry: a secret must not stay there. */
export const takeFragment = (name: string): string | null => {
  const value = parseFragment(location.hash, name);
  if (value !== null) history.replaceState(history.state, '', location.pathname + location.search);
  return value;
};
