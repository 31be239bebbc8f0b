import { isIP } from 'node:net';

/** The address and mutual TLS credentials for connecting to one etcd member. */
export type TlsMember = {
  /** The member's client URL, as https://host:port. */
  readonly url: string;
  readonly caPem: string;
  readonly certPem: string;
  readonly keyPem: string;
  /**
   * The name that the member's certificate must contain. The default is the URL's host, or "localhost" if the host is
   * an IP address, because a TLS server name cannot be an IP address.
   */
  readonly serverName?: string;
};

/** Returns the name against which the member's certificate is verified. */
export const resolveServerName = ({ url, serverName }: Pick<TlsMember, 'url' | 'serverName'>): string => {
  const { hostname } = new URL(url);
  return serverName ?? (isIP(hostname.replace(/^\[|\]$/g, '')) === 0 ? hostname : 'localhost');
};
