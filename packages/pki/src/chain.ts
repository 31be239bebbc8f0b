// Verifies certificate chains against the cluster CA, and extracts the identity of the peer.

import { createHash, createPublicKey, X509Certificate } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { memoizeLast } from '@quorate/kit/memoize';
import { getCertificateClusterId, isRootCa, parseOrganizationalUnit, parseSubject } from './names';
import type { PeerIdentity } from './types';

/** A certificate chain, leaf first. */
export type Chain = readonly X509Certificate[];

/** Parsing a certificate is slow, and all nodes connect at once after a restart. */
const parseCa = memoizeLast((pem: string) => new X509Certificate(pem));

/**
 * Verifies a peer's certificate and returns its identity. Returns null unless the leaf is signed by the cluster CA or
 * one of its issuing CAs, those certificates are valid at `nowMs`, and the subject is that of a leaf of this cluster.
 *
 * @param presented - The leaf (parsed or DER), or the leaf followed by the rest of its chain.
 */
export const identifyPeer = (
  presented: X509Certificate | Uint8Array | Chain,
  caCertPem: string,
  nowMs = Date.now(),
): PeerIdentity | null => {
  const chain =
    presented instanceof X509Certificate || presented instanceof Uint8Array
      ? [toCertificate(presented) ?? []].flat()
      : presented;
  const [leaf = null] = chain;
  const ca = parseCa(caCertPem);
  if (
    leaf === null ||
    leaf.ca ||
    !findPathToCa(ca, chain)?.every((certificate) => validityAt(certificate, nowMs) === 'valid')
  )
    return null;
  const subject = parseSubject(leaf);
  const unit = parseOrganizationalUnit(subject.OU);
  const clusterId = getCertificateClusterId(leaf);
  if (unit === null || clusterId === null || clusterId !== getCertificateClusterId(ca)) return null;
  const memberName = unit.kind === 'peer' || unit.kind === 'node' ? subject.UID : subject.CN;
  if (memberName === undefined) return null;
  return { ...unit, clusterId, memberName, publicKeySha256: hashPublicKey(leaf.publicKey) };
};

/**
 * Returns the certification path below the CA: the leaf, or the leaf and its issuing CA. Returns null if the chain does
 * not lead to the CA. Validity periods are not checked.
 */
export const findPathToCa = (ca: X509Certificate, [leaf, issuer]: Chain): Chain | null => {
  if (leaf === undefined) return null;
  if (isSignedBy(leaf, ca)) return [leaf];
  return issuer?.ca === true && isRootCa(ca) && isSignedBy(issuer, ca) && isSignedBy(leaf, issuer)
    ? [leaf, issuer]
    : null;
};

export const splitPemCertificates = (text: string): readonly string[] =>
  text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g) ?? [];

/** Parses all certificates in a PEM text. Returns an empty chain if any of them is invalid. */
export const parseChain = (text: string): Chain => {
  try {
    return splitPemCertificates(text).map((pem) => new X509Certificate(pem));
  } catch {
    return [];
  }
};

/** Returns true if the certificate names `ca` as its issuer and was signed with the key of `ca`. */
export const isSignedBy = (certificate: X509Certificate, ca: X509Certificate): boolean =>
  certificate.checkIssued(ca) && certificate.verify(ca.publicKey);

/** Returns whether a certificate is valid, expired or not yet valid at `nowMs` (Unix milliseconds). */
export const validityAt = (certificate: X509Certificate, nowMs: number): 'valid' | 'expired' | 'not-yet-valid' => {
  if (nowMs > Date.parse(certificate.validTo)) return 'expired';
  return nowMs < Date.parse(certificate.validFrom) ? 'not-yet-valid' : 'valid';
};

/**
 * Returns the SHA-256 hash, in hexadecimal, of the DER SubjectPublicKeyInfo of a PEM certificate or key.
 *
 * @throws AppError `CERT_INVALID` if the text is neither a certificate nor a key.
 */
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
  return tryOrNull(() => new X509Certificate(certificate));
};
