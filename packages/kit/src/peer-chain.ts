import { X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';

/** A normal chain has a leaf, an issuing CA and a root. The limit leaves a margin. */
const MAX_CHAIN_LENGTH = 8;

/**
 * Returns the certificate chain that the peer of a TLS connection presented, leaf first. The chain is empty if the peer
 * presented no certificate. Nothing is verified.
 */
export const getPeerChain = (socket: TLSSocket): X509Certificate[] => {
  const chain: X509Certificate[] = [];
  let current: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  // Node.js returns an empty object if there is no certificate, and a root certificate is its own issuer.
  while (current?.raw !== undefined && chain.length < MAX_CHAIN_LENGTH) {
    chain.push(new X509Certificate(current.raw));
    current = current.issuerCertificate === current ? undefined : current.issuerCertificate;
  }
  return chain;
};
