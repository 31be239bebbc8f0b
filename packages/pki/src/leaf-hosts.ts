/**
 * Extracts the hosts from a replica's URLs, for the subject alternative names of its certificates. The result is sorted
 * and has no duplicates, and IPv6 addresses have no brackets. Null URLs are skipped.
 */
export const leafHosts = (urls: readonly (string | null)[]): readonly string[] =>
  [...new Set(urls.flatMap((url) => (url === null ? [] : [new URL(url).hostname.replace(/^\[|\]$/g, '')])))].sort();
