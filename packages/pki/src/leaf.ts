import { X509Certificate } from 'node:crypto';
import { ISSUER_LIFE_MS } from '@quorate/core/cluster/certificate-life';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterCa, KeyAndCert, LeafSubject } from './api';
import { buildCertificate, type CertificateSpec } from './certificate-builder';
import { publicKeySha256 } from './chain';
import { generateKey, type KeyType, keyTypeOf } from './keys';
import {
  ISSUER_COMMON_NAME,
  isRoot,
  NODE_COMMON_NAME,
  nodeSerial,
  organizationOf,
  peerCommonName,
  unitOf,
} from './names';

const ONE_YEAR_MS = 365 * 24 * 3_600_000;
/** etcd compares a peer's certificate with the source address of its connection, which on one host is loopback whatever it listens on. */
const PEER_HOSTS = ['127.0.0.1', '::1', 'localhost'];

/** Whom a certificate is for; `nowMs` (wall clock, default now) and `validForMs` (default a year) say when. */
export type LeafRequest = LeafSubject & { readonly nowMs?: number; readonly validForMs?: number };

/** Signs a leaf for a public key. Throws CA_KEY_MISSING without the CA key, INVALID_INPUT for a bad host or another cluster's id. */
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
    subject: subjectFor(request),
    publicKeyPem,
    issuerCertPem: ca.certPem,
    issuerKeyPem: ca.keyPem,
    nowMs: request.nowMs ?? Date.now(),
    validForMs: request.validForMs ?? ONE_YEAR_MS,
    use: useOf(request),
    ...(request.kind === 'node' ? { serialNumber: nodeSerial(publicKeySha256(publicKeyPem)) } : {}),
  });
};

/** Signs a leaf, as `issueLeaf`, and gives it with what stands between it and the CA of the cluster. */
export type Issuer = (request: LeafRequest, publicKeyPem: string) => Promise<string>;

/**
 * What signs the certificates of one replica, once: a new issuing CA for three months, whose key is never written down; the CA of the cluster itself where that
 * is no root. Why: docs/decisions/0012. Throws CA_KEY_MISSING.
 */
export const createIssuer = async (
  ca: ClusterCa,
  { memberName, nowMs }: { readonly memberName: string; readonly nowMs: number },
): Promise<Issuer> => {
  if (ca.keyPem === null || !isRoot(new X509Certificate(ca.certPem)))
    return (request, publicKeyPem) => issueLeaf(ca, request, publicKeyPem);
  const { keyPem, publicKeyPem } = await generateKey('ec');
  const certPem = await buildCertificate({
    subject: [
      { name: 'commonName', value: ISSUER_COMMON_NAME },
      { name: 'organizationName', value: organizationOf(ca.clusterId) },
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

/** The type of key that the leaves of a CA get: its own. So a cluster that began with RSA stays one, also for its replicas of before. */
export const leafKeyType = (caCertPem: string): KeyType => keyTypeOf(caCertPem) ?? 'ec';

/** A new key and its leaf. Throws as `issueLeaf`. */
export const createLeaf = async (ca: ClusterCa, request: LeafRequest): Promise<KeyAndCert> => {
  const key = await generateKey(leafKeyType(ca.certPem));
  return { certPem: await issueLeaf(ca, request, key.publicKeyPem), keyPem: key.keyPem };
};

/** The hosts that a leaf carries: those asked for, and loopback in peer leaves. */
export const hostsOf = (subject: Pick<LeafSubject, 'kind' | 'hosts'>): readonly string[] =>
  subject.kind === 'peer' ? [...subject.hosts, ...PEER_HOSTS] : subject.hosts;

const subjectFor = (subject: LeafSubject): CertificateSpec['subject'] => [
  { name: 'commonName', value: commonNameOf(subject) },
  { name: 'organizationName', value: organizationOf(subject.clusterId) },
  { name: 'organizationalUnitName', value: unitOf(subject.kind, subject.generation) },
  ...(subject.kind === 'peer' || subject.kind === 'node'
    ? [{ name: 'userId' as const, value: subject.memberName }]
    : []),
];

const commonNameOf = ({ kind, clusterId, generation, memberName }: LeafSubject): string => {
  if (kind === 'node') return NODE_COMMON_NAME;
  return kind === 'peer' ? peerCommonName(clusterId, generation) : memberName;
};

const useOf = (subject: LeafSubject): CertificateSpec['use'] => ({
  kind: 'leaf',
  client: subject.kind !== 'server',
  server: subject.kind === 'peer' || subject.kind === 'server',
  hosts: hostsOf(subject),
});
