// Issues leaf certificates for replicas and nodes. `names.ts` describes their subjects.

import { ISSUER_LIFE_MS } from '@quorate/core/cluster/certificate-lifetime';
import { AppError } from '@quorate/core/errors/app-error';
import { buildCertificate, type CertificateSpec } from './certificate-builder';
import { publicKeySha256 } from './chain';
import { generateKey } from './keys';
import {
  formatOrganization,
  formatOrganizationalUnit,
  ISSUER_COMMON_NAME,
  NODE_COMMON_NAME,
  nodeSerial,
  peerCommonName,
} from './names';
import type { ClusterCa, KeyAndCert, LeafSubject } from './types';

const ONE_YEAR_MS = 365 * 24 * 3_600_000;
/** A peer's certificate is also valid for connections to it over loopback. */
const LOOPBACK_HOSTS = ['127.0.0.1', '::1', 'localhost'];

/** The subject and lifetime of a new leaf. `nowMs` defaults to the current time, and `validForMs` to one year. */
export type LeafRequest = LeafSubject & { readonly nowMs?: number; readonly validForMs?: number };

/**
 * Issues a leaf certificate for a public key, in PEM format.
 *
 * @throws AppError `CA_KEY_MISSING` if the CA has no key, or `INVALID_INPUT` for an invalid host or another cluster ID.
 */
export const issueLeaf = async (ca: ClusterCa, request: LeafRequest, publicKeyPem: string): Promise<string> => {
  if (ca.keyPem === null)
    throw new AppError('CA_KEY_MISSING', {
      message: 'this replica cannot sign certificates because it does not have the CA key',
    });
  if (request.clusterId !== ca.clusterId)
    throw new AppError('INVALID_INPUT', {
      message: `the CA of cluster ${ca.clusterId} cannot sign a certificate for cluster ${request.clusterId}`,
    });
  return buildCertificate({
    subject: buildSubject(request),
    publicKeyPem,
    issuerCertPem: ca.certPem,
    issuerKeyPem: ca.keyPem,
    nowMs: request.nowMs ?? Date.now(),
    validForMs: request.validForMs ?? ONE_YEAR_MS,
    use: buildUsage(request),
    ...(request.kind === 'node' ? { serialNumber: nodeSerial(publicKeySha256(publicKeyPem)) } : {}),
  });
};

/** Issues a leaf like `issueLeaf`, and returns it followed by its issuing CA. */
export type Issuer = (request: LeafRequest, publicKeyPem: string) => Promise<string>;

/**
 * Creates the issuer for one renewal of a replica's certificates.
 *
 * This creates an issuing CA that is valid for three months and whose key is never stored (see docs/decisions/0012). If
 * the CA has no key, the issuer throws `CA_KEY_MISSING`.
 */
export const createIssuer = async (
  ca: ClusterCa,
  { memberName, nowMs }: { readonly memberName: string; readonly nowMs: number },
): Promise<Issuer> => {
  if (ca.keyPem === null) return (request, publicKeyPem) => issueLeaf(ca, request, publicKeyPem);
  const { keyPem, publicKeyPem } = await generateKey();
  const certPem = await buildCertificate({
    subject: [
      { name: 'commonName', value: ISSUER_COMMON_NAME },
      { name: 'organizationName', value: formatOrganization(ca.clusterId) },
      { name: 'organizationalUnitName', value: memberName },
    ],
    publicKeyPem,
    issuerCertPem: ca.certPem,
    issuerKeyPem: ca.keyPem,
    nowMs,
    validForMs: ISSUER_LIFE_MS,
    use: { kind: 'ca' },
  });
  return async (request, leafKeyPem) =>
    `${await issueLeaf({ ...ca, certPem, keyPem }, { ...request, nowMs }, leafKeyPem)}${certPem}`;
};

/** Generates a key and issues a leaf certificate for it. Throws the same errors as `issueLeaf`. */
export const createLeaf = async (ca: ClusterCa, request: LeafRequest): Promise<KeyAndCert> => {
  const key = await generateKey();
  return { certPem: await issueLeaf(ca, request, key.publicKeyPem), keyPem: key.keyPem };
};

/** Returns the subject alternative names of a leaf: the requested hosts, plus loopback for peer certificates. */
export const getSubjectAltHosts = (subject: Pick<LeafSubject, 'kind' | 'hosts'>): readonly string[] =>
  subject.kind === 'peer' ? [...subject.hosts, ...LOOPBACK_HOSTS] : subject.hosts;

const buildSubject = (subject: LeafSubject): CertificateSpec['subject'] => [
  { name: 'commonName', value: buildCommonName(subject) },
  { name: 'organizationName', value: formatOrganization(subject.clusterId) },
  { name: 'organizationalUnitName', value: formatOrganizationalUnit(subject) },
  ...(subject.kind === 'peer' || subject.kind === 'node'
    ? [{ name: 'userId' as const, value: subject.memberName }]
    : []),
];

const buildCommonName = ({ kind, clusterId, generation, memberName }: LeafSubject): string => {
  if (kind === 'node') return NODE_COMMON_NAME;
  return kind === 'peer' ? peerCommonName(clusterId, generation) : memberName;
};

const buildUsage = (subject: LeafSubject): CertificateSpec['use'] => ({
  kind: 'leaf',
  client: subject.kind !== 'server',
  server: subject.kind === 'peer' || subject.kind === 'server',
  hosts: getSubjectAltHosts(subject),
});
