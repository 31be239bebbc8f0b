// SHA-256 certificate fingerprints. A joining host pins the cluster CA by its fingerprint.

import { createHash, timingSafeEqual, X509Certificate } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

/**
 * Returns the fingerprint of a PEM certificate as `sha256:<64 hex digits>`.
 *
 * @throws AppError `CERT_INVALID` if the text is not a certificate.
 */
export const certificateFingerprint = (certPem: string): string => {
  try {
    return fingerprintOfDer(new X509Certificate(certPem).raw);
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'failed to parse the certificate', cause });
  }
};

/** Returns the fingerprint of a DER certificate as `sha256:<64 hex digits>`. */
export const fingerprintOfDer = (der: Uint8Array): string => `sha256:${createHash('sha256').update(der).digest('hex')}`;

/**
 * Converts a fingerprint to the canonical form `sha256:<64 lowercase hex digits>`. The input may use uppercase, colons
 * or spaces, and the prefix is optional.
 *
 * @throws AppError `INVALID_INPUT` if the text is not a SHA-256 fingerprint.
 */
export const normalizeFingerprint = (text: string): string => {
  const hex = text
    .trim()
    .replace(/^sha-?256( fingerprint)?[:=]/i, '')
    .replaceAll(/[:\s]/g, '')
    .toLowerCase();
  if (!/^[0-9a-f]{64}$/.test(hex))
    throw new AppError('INVALID_INPUT', {
      message: 'a CA fingerprint must be "sha256:" followed by 64 hex digits',
      hint: 'Run "quorated ca fingerprint" on a replica of the cluster to get the fingerprint.',
    });
  return `sha256:${hex}`;
};

/**
 * Compares two fingerprints in constant time, in any notation that `normalizeFingerprint` accepts.
 *
 * @throws AppError `INVALID_INPUT` if either is malformed.
 */
export const fingerprintsEqual = (a: string, b: string): boolean =>
  timingSafeEqual(Buffer.from(normalizeFingerprint(a)), Buffer.from(normalizeFingerprint(b)));
