import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import type { Certificate } from '@quorate/core/api/certificates';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { certificatesIn } from './chain';
import { fingerprintOfDer } from './fingerprint';

export type CertificatePlaces = {
  readonly pkiDir: string;
  readonly caCertFile: string;
  /** The operator's own file for the public listener; null when there is none. */
  readonly publicCertFile: string | null;
};

/** What is on disk now; files that are missing or unreadable are left out. Keys are not touched. */
export const describeCertificates = async ({
  pkiDir,
  caCertFile,
  publicCertFile,
}: CertificatePlaces): Promise<Certificate[]> => {
  const files: readonly { readonly use: Certificate['use']; readonly file: string; readonly isRenewed: boolean }[] = [
    { use: 'cluster-ca', file: caCertFile, isRenewed: false },
    { use: 'peer', file: join(pkiDir, 'peer.crt'), isRenewed: true },
    { use: 'replica', file: join(pkiDir, 'replica.crt'), isRenewed: true },
    { use: 'server', file: join(pkiDir, 'server.crt'), isRenewed: true },
    { use: 'client-ca', file: join(pkiDir, 'client-ca.crt'), isRenewed: true },
    { use: 'client-server', file: join(pkiDir, 'client-server.crt'), isRenewed: true },
    { use: 'client', file: join(pkiDir, 'client.crt'), isRenewed: true },
    ...(publicCertFile === null ? [] : [{ use: 'public' as const, file: publicCertFile, isRenewed: false }]),
  ];
  const found = await Promise.all(files.map(async ({ file, ...rest }) => describe(await readFileIfExists(file), rest)));
  const [, issuerPem = null] = certificatesIn((await readFileIfExists(join(pkiDir, 'peer.crt'))) ?? '');
  const [ca = null, ...others] = found;
  return [ca, describe(issuerPem, { use: 'issuing-ca', isRenewed: true }), ...others].filter(
    (certificate) => certificate !== null,
  );
};

const describe = (pem: string | null, rest: Pick<Certificate, 'use' | 'isRenewed'>): Certificate | null => {
  const certificate = toCertificate(pem);
  if (certificate === null) return null;
  return {
    ...rest,
    subject: commonNameOf(certificate.subject),
    issuer: commonNameOf(certificate.issuer),
    hosts: (certificate.subjectAltName ?? '')
      .split(', ')
      .flatMap((name) => (name === '' ? [] : [name.replace(/^(DNS|IP Address|URI|email):/, '')])),
    fingerprint: fingerprintOfDer(certificate.raw),
    notBefore: new Date(certificate.validFrom).toISOString(),
    notAfter: new Date(certificate.validTo).toISOString(),
  };
};

const commonNameOf = (name: string): string => /(?:^|\n)CN=(.*)/.exec(name)?.[1] ?? name.replaceAll('\n', ', ');

const toCertificate = (pem: string | null): X509Certificate | null => {
  try {
    return pem === null ? null : new X509Certificate(pem);
  } catch {
    return null;
  }
};
