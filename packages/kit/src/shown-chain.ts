import { X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';

/** Leaf, issuing CA, root, and room to spare. */
const MAX_CHAIN = 8;

/** The certificates that the other end of a connection has shown, its own first; none when it has shown none. Nothing of it is verified. */
export const shownChain = (socket: TLSSocket): X509Certificate[] => {
  const chain: X509Certificate[] = [];
  let at: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  // An empty object stands for "none presented"; the root points to itself.
  while (at?.raw !== undefined && chain.length < MAX_CHAIN) {
    chain.push(new X509Certificate(at.raw));
    at = at.issuerCertificate === at ? undefined : at.issuerCertificate;
  }
  return chain;
};
