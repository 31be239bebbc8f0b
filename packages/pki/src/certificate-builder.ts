// Builds and signs the X.509 certificates for all CAs and leaves. `ec-certificate.ts` encodes them.

import { randomBytes, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { BACKDATE_MS } from '@quorate/core/cluster/certificate-lifetime';
import { AppError } from '@quorate/core/errors/app-error';
import { withoutBrackets } from '@quorate/core/text/address';
import { encodeEcCertificate } from './ec-certificate';
import type { CertificateContent, CertificateUse } from './types';

const DNS_NAME = /^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$/i;

/** The object identifiers of the subject attributes (RFC 4519). */
const ATTRIBUTE_OIDS = {
  commonName: '2.5.4.3',
  organizationName: '2.5.4.10',
  organizationalUnitName: '2.5.4.11',
  userId: '0.9.2342.19200300.100.1.1',
} as const;

export type CertificateSpec = {
  readonly subject: readonly { readonly name: keyof typeof ATTRIBUTE_OIDS; readonly value: string }[];
  readonly publicKeyPem: string;
  /** Null for a self-signed certificate. */
  readonly issuerCertPem: string | null;
  readonly issuerKeyPem: string;
  readonly nowMs: number;
  readonly validForMs: number;
  /** How long before `nowMs` the validity period starts. Default: `BACKDATE_MS`. */
  readonly backdateMs?: number;
  readonly use: CertificateUse;
  /** The serial number in hexadecimal. Default: a random number. */
  readonly serialNumber?: string;
};

/**
 * Builds an X.509 v3 certificate, signed with SHA-256, and returns it as PEM. It expires no later than its issuer.
 *
 * @throws AppError `INVALID_INPUT` if a host is neither a DNS name nor an IP address.
 */
export const buildCertificate = async (spec: CertificateSpec): Promise<string> => {
  const notAfterMs = spec.nowMs + spec.validForMs;
  const content: CertificateContent = {
    ...spec,
    subject: spec.subject.map(({ name, value }) => ({ type: ATTRIBUTE_OIDS[name], value })),
    serialNumber: spec.serialNumber ?? randomSerial(),
    notBefore: new Date(spec.nowMs - (spec.backdateMs ?? BACKDATE_MS)),
    notAfter: new Date(
      spec.issuerCertPem === null
        ? notAfterMs
        : Math.min(notAfterMs, Date.parse(new X509Certificate(spec.issuerCertPem).validTo)),
    ),
    use: spec.use.kind === 'ca' ? spec.use : { ...spec.use, hosts: [...new Set(spec.use.hosts.map(canonicalHost))] },
  };
  const certificate = await encodeEcCertificate(content);
  // Parsing the result verifies it, and normalizes the line endings and line width of the PEM.
  return new X509Certificate(certificate).toString();
};

/**
 * Normalizes a host for a certificate: removes URL brackets, shortens IPv6 addresses and lowercases DNS names.
 *
 * @throws AppError `INVALID_INPUT` if the host is neither a DNS name nor an IP address.
 */
export const canonicalHost = (host: string): string => {
  const bare = withoutBrackets(host);
  const version = isIP(bare);
  // The URL parser converts IPv6 addresses (including ::ffff:1.2.3.4) to a hexadecimal form that every library accepts.
  if (version === 6 && !bare.includes('%')) return new URL(`http://[${bare}]`).hostname.slice(1, -1);
  if (version === 4) return bare;
  if (bare.length > 253 || !DNS_NAME.test(bare))
    throw new AppError('INVALID_INPUT', {
      message: `"${host}" is neither a DNS name nor an IP address`,
      data: { host },
    });
  return bare.toLowerCase();
};

/**
 * Returns a random 127-bit serial number. The top bit is clear and the next bit is set, so the DER integer is positive
 * and minimally encoded.
 */
const randomSerial = (): string => {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
  return bytes.toString('hex');
};
