// Lets the public listener choose a certificate for each connection.

import { X509Certificate } from 'node:crypto';
import type { SecureContext, TlsOptions } from 'node:tls';
import { CLUSTER_CA_PROTOCOL } from '@quorate/pki/pinned-tls';

/** Returns the certificate for a TLS server name (SNI), or null for the listener's default certificate. */
export type SelectCertificate = (serverName: string) => SecureContext | null;

/**
 * Node.js 20 keeps the default certificate next to a selected one with another key type, and OpenSSL prefers ECDSA.
 * With this order of signature algorithms, a selected RSA certificate wins over a default EC certificate.
 */
const RSA_FIRST = ['RSA-PSS', 'RSA', 'ECDSA'].flatMap((type) => [256, 384, 512].map((bits) => `${type}+SHA${bits}`));

/**
 * Returns the TLS options that apply `select`. A client that pins the cluster CA gets the default certificate for every
 * name. This requires TLS 1.3, in which OpenSSL reads the offered protocols before it chooses the certificate.
 */
export const toSelectionOptions = (select: SelectCertificate, defaultCertPem: string): TlsOptions => {
  const pinningSockets = new WeakSet<object>();
  const isDefaultEc = new X509Certificate(defaultCertPem).publicKey.asymmetricKeyType === 'ec';
  // Node.js passes the socket to both callbacks as `this`.
  return {
    ...(isDefaultEc && { sigalgs: [...RSA_FIRST, 'ed25519'].join(':') }),
    ALPNCallback(this: object, { protocols }) {
      if (protocols.includes(CLUSTER_CA_PROTOCOL)) pinningSockets.add(this);
      return protocols.find((protocol) => protocol === 'http/1.1' || protocol === 'http/1.0');
    },
    SNICallback(this: object, serverName, done) {
      done(null, (pinningSockets.has(this) ? null : select(serverName)) ?? undefined);
    },
  };
};
