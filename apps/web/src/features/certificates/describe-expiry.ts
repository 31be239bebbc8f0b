/**
 * Pure helpers for the Certificates page. They sort certificates and describe each one's purpose, remaining lifetime
 * and renewal. `isRenewed` on a certificate means that Quorate renews it automatically.
 */

import type { Certificate, ListCertificatesOutput } from '@quorate/core/api/certificates';
import { renewsAtMs } from '@quorate/core/cluster/certificate-lifetime';
import {
  CERTIFICATE_CRITICAL_MS,
  CERTIFICATE_WARN_MS,
  CUSTOM_CERTIFICATE_WARN_MS,
} from '@quorate/core/health/thresholds';
import { compareNatural } from '@quorate/core/text/natural-order';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '@quorate/core/units';
import { formatPlural } from '../../lib/format';
import type { Tone } from '../../ui/tone';

/** The warning for the cluster CA starts a year in advance, because a CA rotation has to be planned. */
const CA_WARN_MS = 365 * DAY_MS;

/** The display name and the purpose of a type of certificate. */
export type CertificateUsage = { readonly name: string; readonly purpose: string };

/** The display name and the purpose for each value of a certificate's `use`. */
export const CERTIFICATE_USAGES = {
  'cluster-ca': { name: 'Cluster CA', purpose: 'Root CA for all host certificates. Clients pin its fingerprint.' },
  'issuing-ca': {
    name: 'Issuing CA',
    purpose: "Intermediate CA that signed this host's certificates. It is rotated automatically every month.",
  },
  peer: { name: 'Peer', purpose: 'Secures Raft traffic between etcd members.' },
  replica: { name: 'Host', purpose: 'Authenticates this host to other hosts.' },
  server: {
    name: 'Server',
    purpose: 'Secures the cluster port, and the public listener unless a custom certificate is configured.',
  },
  'client-ca': {
    name: 'Client CA',
    purpose: 'Signs the etcd client and client listener certificates. It is used only on this host.',
  },
  'client-server': { name: 'Client listener', purpose: 'Secures the etcd client port on the loopback interface.' },
  client: { name: 'Client', purpose: 'Authenticates quorated to the local etcd member.' },
  public: { name: 'Public listener', purpose: 'Custom certificate presented to browsers and API clients.' },
  acme: { name: 'ACME', purpose: 'Presented to browsers and API clients that connect to one of its domain names.' },
  uploaded: {
    name: 'Uploaded',
    purpose: 'Presented to browsers and API clients that connect to one of its DNS names.',
  },
} as const satisfies Record<Certificate['use'], CertificateUsage>;

/** A certificate with the name of the replica that reported it. */
export type ReplicaCertificate = Certificate & { readonly replica: string };

/**
 * Lists the certificates of all replicas, earliest expiration first. The cluster CA is omitted, because it is the same
 * on every replica.
 */
export const sortByExpiry = (replicas: ListCertificatesOutput['replicas']): readonly ReplicaCertificate[] =>
  replicas
    .flatMap(({ name, certificates }) => (certificates ?? []).map((certificate) => ({ ...certificate, replica: name })))
    .filter(({ use }) => use !== 'cluster-ca')
    .sort(
      (a, b) =>
        Date.parse(a.notAfter) - Date.parse(b.notAfter) ||
        compareNatural(a.replica, b.replica) ||
        compareNatural(a.use, b.use),
    );

/** Lists the distinct cluster CAs, each with the replicas that have it. Normally, there is exactly one. */
export const listDistinctCas = (
  replicas: ListCertificatesOutput['replicas'],
): readonly { readonly ca: Certificate; readonly heldBy: readonly string[] }[] => {
  const byFingerprint = new Map<string, { ca: Certificate; heldBy: string[] }>();
  for (const { name, certificates } of replicas) {
    for (const ca of certificates ?? []) {
      if (ca.use !== 'cluster-ca') continue;
      const existing = byFingerprint.get(ca.fingerprint);
      if (existing) existing.heldBy.push(name);
      else byFingerprint.set(ca.fingerprint, { ca, heldBy: [name] });
    }
  }
  return [...byFingerprint.values()];
};

/** Formats a remaining lifetime, such as "364 days", "36 hours", "50 minutes" or "expired 3 days ago". */
export const formatRemainingTime = (remainingMs: number): string => {
  const duration = formatDuration(Math.abs(remainingMs));
  return remainingMs <= 0 ? `expired ${duration} ago` : duration;
};

const formatDuration = (ms: number): string => {
  if (ms >= 2 * DAY_MS) return formatPlural(Math.floor(ms / DAY_MS), 'day');
  if (ms >= 2 * HOUR_MS) return formatPlural(Math.floor(ms / HOUR_MS), 'hour');
  return formatPlural(Math.floor(ms / MINUTE_MS), 'minute');
};

/**
 * Returns the color for a certificate's remaining lifetime, using the same thresholds as the cluster's health checks.
 */
export const getExpiryTone = (
  { use, isRenewed }: Pick<Certificate, 'use' | 'isRenewed'>,
  remainingMs: number,
): Tone => {
  // An ACME certificate can have a lifetime of hours. A health check reports a failed renewal.
  if (use === 'acme') return remainingMs <= 0 ? 'critical' : 'ok';
  if (remainingMs < CERTIFICATE_CRITICAL_MS) return 'critical';
  const leafWarnMs = isRenewed ? CERTIFICATE_WARN_MS : CUSTOM_CERTIFICATE_WARN_MS;
  const warnMs = use === 'cluster-ca' ? CA_WARN_MS : leafWarnMs;
  return remainingMs < warnMs ? 'warning' : 'ok';
};

/** Returns whether a certificate's renewal is "Automatic" or "Manual". */
export const describeRenewalMode = ({ use, isRenewed }: Pick<Certificate, 'use' | 'isRenewed'>): string => {
  if (use === 'cluster-ca') return 'Manual';
  return isRenewed ? 'Automatic' : 'Manual';
};

/** Explains when a certificate will be renewed, or what the operator has to do before it expires. */
export const getExpiryAdvice = (
  certificate: Pick<Certificate, 'use' | 'isRenewed' | 'notBefore' | 'notAfter'>,
  remainingMs: number,
): string => {
  const tone = getExpiryTone(certificate, remainingMs);
  if (certificate.use === 'cluster-ca')
    return tone === 'ok'
      ? 'The cluster CA is valid for ten years and is not renewed automatically. No action is required now.'
      : 'Rotate the cluster CA now. When it expires, the hosts stop trusting each other and all certificates must be reissued.';
  if (certificate.use === 'acme') return 'The ACME certificate section of this page shows the state of the renewal.';
  if (certificate.use === 'uploaded') return 'Renew this certificate with its issuer, and upload the new one.';
  if (!certificate.isRenewed)
    return tone === 'ok'
      ? 'Renew this certificate with its issuer. Quorate reloads the certificate file within a minute, without a restart.'
      : 'Replace the files set in listeners.public.cert_file and key_file with a new certificate and key. Quorate reloads them within a minute, without a restart.';
  if (remainingMs <= 0)
    return 'Restart quorated on this host to reissue expired certificates. If the host does not reconnect, rejoin it with a join token.';
  if (tone === 'ok') {
    const untilMs =
      renewsAtMs({ from: certificate.notBefore, to: certificate.notAfter }) -
      (Date.parse(certificate.notAfter) - remainingMs);
    return untilMs > 0
      ? `The certificate will be renewed in ${formatRemainingTime(untilMs)}. No restart is required.`
      : 'The certificate will be renewed within an hour. No restart is required.';
  }
  return 'Automatic renewal is overdue. To reissue the certificate, restart quorated on this host while another voter is running.';
};
