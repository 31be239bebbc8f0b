import { isIP } from 'node:net';

/** One etcd member, reached over mutual TLS. */
export type TlsMember = {
  /** https://host:port of the member's client listener. */
  readonly url: string;
  readonly caPem: string;
  readonly certPem: string;
  readonly keyPem: string;
  /**
   * Name that the member's certificate must carry. Default: the host of the URL, or "localhost" when that is an IP address
   * (TLS knows no server names that are addresses).
   */
  readonly serverName?: string;
};

/** The name that the member's certificate is checked for. */
export const serverNameOf = ({ url, serverName }: Pick<TlsMember, 'url' | 'serverName'>): string => {
  const { hostname } = new URL(url);
  return serverName ?? (isIP(hostname.replace(/^\[|\]$/g, '')) === 0 ? hostname : 'localhost');
};
