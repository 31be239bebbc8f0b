/**
 * Determines at which origins passkeys work and which WebAuthn relying party ID they use. Browsers enforce these rules.
 * Quorate repeats them so that it can explain the problem before the browser rejects a request.
 */

/**
 * Returns the reason why a page at `origin` cannot use passkeys, or null if it can (provided that the browser trusts
 * the TLS certificate).
 */
export const getPasskeyUnsupportedReason = (origin: string): string | null => {
  if (!URL.canParse(origin)) return 'passkeys work only in a browser';
  const { hostname, protocol } = new URL(origin);
  if (/^(?:\[|[\d.]+$)/.test(hostname))
    return `browsers do not allow passkeys on an IP address such as ${hostname}, so the dashboard must be opened by DNS name`;
  return protocol === 'https:' || isWithinDomain(hostname, 'localhost')
    ? null
    : 'browsers allow passkeys only over HTTPS';
};

/**
 * Returns the relying party ID for a passkey that is created at `origin`: `sharedDomain` if the host belongs to that
 * domain, and the host name otherwise.
 */
export const getRelyingPartyId = (origin: string, sharedDomain: string | undefined): string => {
  const { hostname } = new URL(origin);
  return sharedDomain !== undefined && isWithinDomain(hostname, sharedDomain) ? sharedDomain : hostname;
};

/** Returns true if `hostname` is `domain` or one of its subdomains. */
export const isWithinDomain = (hostname: string, domain: string): boolean =>
  hostname === domain || hostname.endsWith(`.${domain}`);
