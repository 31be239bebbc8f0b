import { createHash, createPublicKey, X509Certificate } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { PeerIdentity } from './api';
import { clusterIdOf, isRoot, subjectOf, unitIn } from './names';

/** The leaf first. */
export type Chain = readonly X509Certificate[];

/**
 * Who a certificate is for, if our CA signed it or its issuer, they are valid at `nowMs` (wall clock, default now) and it has the form of a leaf;
 * null otherwise. `shown`: the leaf, which may be DER, or the leaf and what came behind it.
 */
export const identifyPeer = (
  shown: X509Certificate | Uint8Array | Chain,
  caCertPem: string,
  nowMs = Date.now(),
): PeerIdentity | null => {
  const chain =
    shown instanceof X509Certificate || shown instanceof Uint8Array ? [toCertificate(shown) ?? []].flat() : shown;
  const [leaf = null] = chain;
  const ca = new X509Certificate(caCertPem);
  if (leaf === null || leaf.ca || !pathTo(ca, chain)?.every((one) => validityAt(one, nowMs) === 'valid')) return null;
  const subject = subjectOf(leaf);
  const unit = unitIn(subject.OU);
  const clusterId = clusterIdOf(leaf);
  if (unit === null || clusterId === null || clusterId !== clusterIdOf(ca)) return null;
  const memberName = unit.kind === 'peer' || unit.kind === 'node' ? subject.UID : subject.CN;
  if (memberName === undefined) return null;
  return { ...unit, clusterId, memberName, publicKeySha256: hashPublicKey(leaf.publicKey) };
};

/** The certificates below the CA that lead from the leaf to it: the leaf, or the leaf and its issuing CA. Null: the CA is not above it. Dates are not looked at. */
export const pathTo = (ca: X509Certificate, [leaf, issuer]: Chain): Chain | null => {
  if (leaf === undefined) return null;
  if (isSignedBy(leaf, ca)) return [leaf];
  return issuer?.ca === true && isRoot(ca) && isSignedBy(issuer, ca) && isSignedBy(leaf, issuer)
    ? [leaf, issuer]
    : null;
};

/** The certificates in a PEM text, each by itself. */
export const certificatesIn = (text: string): readonly string[] =>
  text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g) ?? [];

/** The same, read; none when one of them cannot be. */
export const chainIn = (text: string): Chain => {
  try {
    return certificatesIn(text).map((pem) => new X509Certificate(pem));
  } catch {
    return [];
  }
};

/** True when `ca` is named as the issuer and its key made the signature. */
export const isSignedBy = (certificate: X509Certificate, ca: X509Certificate): boolean =>
  certificate.checkIssued(ca) && certificate.verify(ca.publicKey);

/** Where a moment lies in the validity of a certificate. */
export const validityAt = (certificate: X509Certificate, nowMs: number): 'valid' | 'expired' | 'not-yet-valid' => {
  if (nowMs > Date.parse(certificate.validTo)) return 'expired';
  return nowMs < Date.parse(certificate.validFrom) ? 'not-yet-valid' : 'valid';
};

/** SHA-256 (hex) of the DER SubjectPublicKeyInfo of a certificate, a private key or a public key in PEM. Throws CERT_INVALID. */
export const publicKeySha256 = (keyOrCertPem: string): string => {
  try {
    return hashPublicKey(createPublicKey(keyOrCertPem));
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'the PEM data contains neither a key nor a certificate', cause });
  }
};

const hashPublicKey = (key: ReturnType<typeof createPublicKey>): string =>
  createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest('hex');

const toCertificate = (certificate: X509Certificate | Uint8Array): X509Certificate | null => {
  if (certificate instanceof X509Certificate) return certificate;
  try {
    return new X509Certificate(certificate);
  } catch {
    return null;
  }
};
