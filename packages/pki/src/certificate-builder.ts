import { randomBytes, sign, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { BACKDATE_MS } from '@quorate/core/cluster/certificate-life';
import { withoutBrackets } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import type Forge from 'node-forge';
import type { CertificateContent, CertificateUse } from './api';
import { writeEcCertificate } from './ec-certificate';
import { keyTypeOf } from './keys';

const DNS_NAME = /^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$/i;

/** Object identifiers of RFC 4519. */
const ATTRIBUTES = {
  commonName: '2.5.4.3',
  organizationName: '2.5.4.10',
  organizationalUnitName: '2.5.4.11',
  userId: '0.9.2342.19200300.100.1.1',
} as const;

export type CertificateSpec = {
  readonly subject: readonly { readonly name: keyof typeof ATTRIBUTES; readonly value: string }[];
  readonly publicKeyPem: string;
  /** Null signs with the certificate's own key. */
  readonly issuerCertPem: string | null;
  readonly issuerKeyPem: string;
  readonly nowMs: number;
  readonly validForMs: number;
  /** How long before now it begins to hold. Default BACKDATE_MS. */
  readonly backdateMs?: number;
  readonly use: CertificateUse;
  /** Hexadecimal. Default: a random one. */
  readonly serialNumber?: string;
};

/**
 * Builds one X.509 v3 certificate, signed with SHA-256. Throws INVALID_INPUT for a bad host.
 *
 * node-forge writes those that have to do with RSA alone, and knows nothing else; see docs/decisions/0010.
 */
export const buildCertificate = async (spec: CertificateSpec): Promise<string> => {
  const notAfterMs = spec.nowMs + spec.validForMs;
  const content: CertificateContent = {
    ...spec,
    subject: spec.subject.map(({ name, value }) => ({ type: ATTRIBUTES[name], value })),
    serialNumber: spec.serialNumber ?? randomSerial(),
    notBefore: new Date(spec.nowMs - (spec.backdateMs ?? BACKDATE_MS)),
    notAfter: new Date(
      spec.issuerCertPem === null
        ? notAfterMs
        : Math.min(notAfterMs, Date.parse(new X509Certificate(spec.issuerCertPem).validTo)),
    ),
    use: spec.use.kind === 'ca' ? spec.use : { ...spec.use, hosts: [...new Set(spec.use.hosts.map(canonicalHost))] },
  };
  const isRsaAlone = [spec.publicKeyPem, spec.issuerKeyPem].every((pem) => keyTypeOf(pem) === 'rsa');
  const certificate = isRsaAlone ? await writeRsaCertificate(content) : await writeEcCertificate(content);
  // Through Node once: proves that it parses, and gives the PEM one spelling (line ends, width).
  return new X509Certificate(certificate).toString();
};

/** A host as certificates spell it: brackets of a URL removed, IPv6 shortened, DNS names in lower case. Throws INVALID_INPUT. */
export const canonicalHost = (host: string): string => {
  const bare = withoutBrackets(host);
  const version = isIP(bare);
  // The URL parser writes IPv6 (also ::ffff:1.2.3.4) in the one hexadecimal form that every library can read.
  if (version === 6 && !bare.includes('%')) return new URL(`http://[${bare}]`).hostname.slice(1, -1);
  if (version === 4) return bare;
  if (bare.length > 253 || !DNS_NAME.test(bare))
    throw new AppError('INVALID_INPUT', {
      message: `"${host}" is neither a DNS name nor an IP address`,
      data: { host },
    });
  return bare.toLowerCase();
};

/** 127 bits, positive, in the shortest encoding: the top bit clear, the next one set, the rest random. */
const randomSerial = (): string => {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
  return bytes.toString('hex');
};

/** Makes forge lay out the bytes to be signed without signing them: its own RSA would block the process for a tenth of a second each time. */
const NO_KEY = { sign: () => '' } as unknown as Forge.pki.rsa.PrivateKey;

/** Writes a certificate for an RSA key that an RSA key signs, with node-forge. PEM. */
const writeRsaCertificate = async (content: CertificateContent): Promise<string> => {
  // node-forge is large, and clusters with elliptic-curve keys never need it.
  const { default: forge } = await import('node-forge');
  const certificate = forge.pki.createCertificate();
  const issuer = content.issuerCertPem === null ? certificate : forge.pki.certificateFromPem(content.issuerCertPem);
  certificate.publicKey = forge.pki.publicKeyFromPem(content.publicKeyPem);
  certificate.serialNumber = content.serialNumber;
  certificate.validity.notBefore = content.notBefore;
  certificate.validity.notAfter = content.notAfter;
  certificate.setSubject(
    content.subject.map((attribute) => ({
      ...attribute,
      valueTagClass: forge.asn1.Type.UTF8 as unknown as Forge.asn1.Class,
    })),
  );
  certificate.setIssuer(issuer.subject.attributes);
  const issuerKeyId = issuer.generateSubjectKeyIdentifier().getBytes();
  certificate.setExtensions([
    ...useExtensions(content.use),
    { name: 'subjectKeyIdentifier' },
    { name: 'authorityKeyIdentifier', keyIdentifier: issuerKeyId },
  ]);
  certificate.sign(NO_KEY, forge.md.sha256.create());
  // Forge holds bytes as binary strings.
  const signed = Buffer.from(forge.asn1.toDer(certificate.tbsCertificate).getBytes(), 'binary');
  certificate.signature = sign('sha256', signed, content.issuerKeyPem).toString('binary');
  return forge.pki.certificateToPem(certificate);
};

const useExtensions = (use: CertificateContent['use']): Record<string, unknown>[] => {
  if (use.kind === 'ca')
    return [
      { name: 'basicConstraints', critical: true, cA: true, pathLenConstraint: use.isRoot ? 1 : 0 },
      { name: 'keyUsage', critical: true, keyCertSign: true, cRLSign: true },
    ];
  return [
    { name: 'basicConstraints', critical: true, cA: false },
    { name: 'keyUsage', critical: true, digitalSignature: true, keyEncipherment: true },
    { name: 'extKeyUsage', serverAuth: use.server, clientAuth: use.client },
    ...(use.hosts.length === 0
      ? []
      : [
          {
            name: 'subjectAltName',
            altNames: use.hosts.map((host) => (isIP(host) === 0 ? { type: 2, value: host } : { type: 7, ip: host })),
          },
        ]),
  ];
};
