import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterCa } from './api';
import { buildCertificate } from './certificate-builder';
import { fingerprintOfDer } from './fingerprint';
import { generateKey, type KeyPair, keyTypeOf } from './keys';
import { CA_COMMON_NAME, clusterIdOf, organizationOf, ROOT_UNIT } from './names';

const TEN_YEARS_MS = 3_652 * 24 * 3_600_000;

/**
 * A new cluster: P-256, ten years, the root of issuing CAs. `now` is the wall clock in milliseconds. With `clusterId`: another CA for
 * a cluster that exists.
 */
export const createClusterCa = async (deps: {
  readonly now: () => number;
  readonly clusterId?: string;
}): Promise<ClusterCa> =>
  certifyCa({
    clusterId: deps.clusterId ?? randomBytes(8).toString('hex'),
    key: await generateKey('ec'),
    nowMs: deps.now(),
    isRoot: true,
  });

type Certified = {
  readonly clusterId: string;
  readonly key: KeyPair;
  readonly nowMs: number;
  readonly isRoot?: boolean;
};

/** The CA of a cluster whose key this is. */
export const certifyCa = async ({ clusterId, key, nowMs, isRoot = false }: Certified): Promise<ClusterCa> => {
  const certPem = await buildCertificate({
    subject: [
      { name: 'commonName', value: CA_COMMON_NAME },
      { name: 'organizationName', value: organizationOf(clusterId) },
      ...(isRoot ? [{ name: 'organizationalUnitName' as const, value: ROOT_UNIT }] : []),
    ],
    publicKeyPem: key.publicKeyPem,
    issuerCertPem: null,
    issuerKeyPem: key.keyPem,
    nowMs,
    validForMs: TEN_YEARS_MS,
    // Whoever founds a cluster may have a clock that is ahead by any time, and nobody else could join until then.
    backdateMs: TEN_YEARS_MS,
    use: { kind: 'ca', isRoot },
  });
  return parseClusterCa({ certPem, keyPem: key.keyPem });
};

/** Reads a cluster CA and checks that it is one, and that the key (if given) is its own. Throws CERT_INVALID. */
export const parseClusterCa = (pems: { readonly certPem: string; readonly keyPem: string | null }): ClusterCa => {
  const certificate = parseCertificate(pems.certPem);
  if (!certificate.ca || !certificate.checkIssued(certificate) || !certificate.verify(certificate.publicKey))
    throw new AppError('CERT_INVALID', { message: 'the certificate is not a self-signed CA' });
  if (keyTypeOf(pems.certPem) === null)
    throw new AppError('CERT_INVALID', { message: 'the CA key must be an RSA or ECDSA P-256 key' });
  const clusterId = clusterIdOf(certificate);
  if (clusterId === null)
    throw new AppError('CERT_INVALID', {
      message: 'the CA certificate does not contain a Quorate cluster ID (O=quorate-<16 hex digits>)',
    });
  if (pems.keyPem !== null && !ownsKey(certificate, pems.keyPem))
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

/** The first certificate of a PEM text. Throws CERT_INVALID. */
export const parseCertificate = (pem: string): X509Certificate => {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'failed to parse the certificate', cause });
  }
};

/** True when the private key is the certificate's own; false also for what is no key. */
export const ownsKey = (certificate: X509Certificate, keyPem: string): boolean => {
  try {
    return certificate.checkPrivateKey(createPrivateKey(keyPem));
  } catch {
    return false;
  }
};
