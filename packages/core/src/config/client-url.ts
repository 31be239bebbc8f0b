import { formatAddress, isLoopbackHost, parsePlainUrl } from '../text/address';

/**
 * Returns the URL on which etcd listens for a value of `etcd.client_url`. etcd has no access control of its own here,
 * so it always uses TLS and a loopback address, and `http://10.0.0.11:2379` becomes `https://127.0.0.1:2379`. A value
 * that is not a URL is returned unchanged.
 */
export const toPrivateClientUrl = (configured: string): string => {
  const url = parsePlainUrl(configured);
  if (url === null) return configured;
  return `https://${formatAddress({ host: isLoopbackHost(url.host) ? url.host : '127.0.0.1', port: url.port })}`;
};
