// Creates and validates the cluster CA. `ca-files.ts` stores it on disk.

import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { buildCertificate } from './certificate-builder';
import { fingerprintOfDer } from './fingerprint';
import { generateKey, isP256Key } from './keys';
import { CA_COMMON_NAME, formatOrganization, getCertificateClusterId, isRootCa, ROOT_UNIT } from './names';
import type { ClusterCa } from './types';

const TEN_YEARS_MS = 3_652 * 24 * 3_600_000;

/**
 * Creates a P-256 root CA that is valid for ten years and may sign issuing CAs.
 *
 * @param deps - `now` returns the time in Unix milliseconds. Set `clusterId` to create a new CA for an existing
 *   cluster. Otherwise a random cluster ID is generated.
 */
export const createClusterCa = async (deps: {
  readonly now: () => number;
  readonly clusterId?: string;
}): Promise<ClusterCa> => {
  const clusterId = deps.clusterId ?? randomBytes(8).toString('hex');
  const key = await generateKey();
  const certPem = await buildCertificate({
    subject: [
      { name: 'commonName', value: CA_COMMON_NAME },
      { name: 'organizationName', value: formatOrganization(clusterId) },
      { name: 'organizationalUnitName', value: ROOT_UNIT },
    ],
    publicKeyPem: key.publicKeyPem,
    issuerCertPem: null,
    issuerKeyPem: key.keyPem,
    nowMs: deps.now(),
    validForMs: TEN_YEARS_MS,
    // The clock of the first replica could be ahead by any amount. Without backdating, no other host could join until
    // that time.
    backdateMs: TEN_YEARS_MS,
    use: { kind: 'ca', isRoot: true },
  });
  return parseClusterCa({ certPem, keyPem: key.keyPem });
};

/**
 * Parses a cluster CA, and verifies that it is a self-signed Quorate CA and that the key, if any, matches.
 *
 * @throws AppError `CERT_INVALID` otherwise.
 */
export const parseClusterCa = (pems: { readonly certPem: string; readonly keyPem: string | null }): ClusterCa => {
  const certificate = parseCertificate(pems.certPem);
  if (!certificate.ca || !certificate.checkIssued(certificate) || !certificate.verify(certificate.publicKey))
    throw new AppError('CERT_INVALID', { message: 'the certificate is not a self-signed CA' });
  if (!isP256Key(pems.certPem))
    throw new AppError('CERT_INVALID', { message: 'the CA key must be an ECDSA P-256 key' });
  const clusterId = getCertificateClusterId(certificate);
  if (clusterId === null)
    throw new AppError('CERT_INVALID', {
      message: 'the CA certificate does not contain a Quorate cluster ID (O=quorate-<16 hex digits>)',
    });
  if (!isRootCa(certificate))
    throw new AppError('CERT_INVALID', { message: `the CA certificate is not a root CA (OU=${ROOT_UNIT})` });
  if (pems.keyPem !== null && !matchesPrivateKey(certificate, pems.keyPem))
    throw new AppError('CERT_INVALID', { message: 'the private key does not match the CA certificate' });
  return Object.freeze({
    certPem: certificate.toString(),
    keyPem: pems.keyPem,
    fingerprint: fingerprintOfDer(certificate.raw),
    clusterId,
    validFromMs: Date.parse(certificate.validFrom),
    validToMs: Date.parse(certificate.validTo),
  });
};

/**
 * Parses the first certificate in a PEM text.
 *
 * @throws AppError `CERT_INVALID` if the text contains no valid certificate.
 */
export const parseCertificate = (pem: string): X509Certificate => {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'failed to parse the certificate', cause });
  }
};

/** Returns true if the private key matches the certificate, and false if it does not match or cannot be parsed. */
export const matchesPrivateKey = (certificate: X509Certificate, keyPem: string): boolean => {
  try {
    return certificate.checkPrivateKey(createPrivateKey(keyPem));
  } catch {
    return false;
  }
};
