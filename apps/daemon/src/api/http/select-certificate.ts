// Lets the public listener choose a certificate for each connection.

import type { SecureContext, TlsOptions } from 'node:tls';
import { CLUSTER_CA_PROTOCOL } from '@quorate/pki/pinned-tls';

/** Returns the certificate for a TLS server name (SNI), or null for the listener's default certificate. */
export type SelectCertificate = (serverName: string) => SecureContext | null;

/**
 * Returns the TLS options that apply `select`. A client that pins the cluster CA gets the default certificate for every
 * name. This requires TLS 1.3, in which OpenSSL reads the offered protocols before it chooses the certificate.
 */
export const toSelectionOptions = (select: SelectCertificate): TlsOptions => {
  const pinningSockets = new WeakSet<object>();
  // Node.js passes the socket to both callbacks as `this`.
  return {
    ALPNCallback(this: object, { protocols }) {
      if (protocols.includes(CLUSTER_CA_PROTOCOL)) pinningSockets.add(this);
      return protocols.find((protocol) => protocol === 'http/1.1' || protocol === 'http/1.0');
    },
    SNICallback(this: object, serverName, done) {
      done(null, (pinningSockets.has(this) ? null : select(serverName)) ?? undefined);
    },
  };
};
