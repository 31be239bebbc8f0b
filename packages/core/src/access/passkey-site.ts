/** Where passkeys can work, and under which name. Browsers decide that; it is said here so that people hear why before a browser refuses. Pure. */

/** Why a page at this origin cannot use passkeys; null: it can, if the browser trusts its certificate. */
export const whyNoPasskeys = (origin: string): string | null => {
  if (!URL.canParse(origin)) return 'passkeys work only in a browser';
  const { hostname, protocol } = new URL(origin);
  if (/^(?:\[|[\d.]+$)/.test(hostname))
    return `browsers do not allow passkeys on an IP address such as ${hostname}, so the dashboard must be opened by DNS name`;
  return protocol === 'https:' || isBelow(hostname, 'localhost') ? null : 'browsers allow passkeys only over HTTPS';
};

/** The name that a passkey made at this origin is bound to: `shared` where the host lies below that, else the host. */
export const relyingPartyOf = (origin: string, shared: string | undefined): string => {
  const { hostname } = new URL(origin);
  return shared !== undefined && isBelow(hostname, shared) ? shared : hostname;
};

/** True also for the domain itself. */
export const isBelow = (hostname: string, domain: string): boolean =>
  hostname === domain || hostname.endsWith(`.${domain}`);
