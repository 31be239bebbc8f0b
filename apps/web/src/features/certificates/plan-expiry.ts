/** What a certificate is for, how long it lives, and what happens when it ends. Pure. */

import type { Certificate, ListCertificatesOutput } from '@quorate/core/api/certificates';
import { renewsAtMs } from '@quorate/core/cluster/certificate-life';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { CERTIFICATE_WARN_MS, OWN_CERTIFICATE_WARN_MS } from '@quorate/core/health/evaluate';
import { CERTIFICATE_CRITICAL_MS } from '@quorate/core/health/time-words';
import { formatPlural } from '../../lib/format';
import type { Tone } from '../../ui/tone';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** To give every replica another CA is a planned piece of work. */
const CA_WARN_MS = 365 * DAY_MS;
/** A certificate lives for a year at most; a little more is drawn. */
const HORIZON_MS = 400 * DAY_MS;

export type UseWords = { readonly name: string; readonly purpose: string };

export const useWords = {
  'cluster-ca': { name: 'Cluster CA', purpose: 'Root CA for all replica certificates. Clients pin its fingerprint.' },
  'issuing-ca': {
    name: 'Issuing CA',
    purpose: "Intermediate CA that signed this replica's certificates. It is rotated automatically every month.",
  },
  peer: { name: 'Peer', purpose: 'Secures Raft traffic between etcd members.' },
  replica: { name: 'Replica', purpose: 'Authenticates this replica to other replicas.' },
  server: {
    name: 'Server',
    purpose: 'Secures the replica listener, and the public listener unless a custom certificate is configured.',
  },
  'client-ca': {
    name: 'Client CA',
    purpose: 'Signs the etcd client and client listener certificates. It is used only on this host.',
  },
  'client-server': { name: 'Client listener', purpose: 'Secures the etcd client port on the loopback interface.' },
  client: { name: 'Client', purpose: 'Authenticates quorated to the local etcd member.' },
  public: { name: 'Public listener', purpose: 'Custom certificate presented to browsers and API clients.' },
} as const satisfies Record<Certificate['use'], UseWords>;

export type OwnedCertificate = Certificate & { readonly replica: string };

/** What ends first comes first; the CA, which is the same on all, is not among them. */
export const sortByExpiry = (replicas: ListCertificatesOutput['replicas']): readonly OwnedCertificate[] =>
  replicas
    .flatMap(({ name, certificates }) => (certificates ?? []).map((certificate) => ({ ...certificate, replica: name })))
    .filter(({ use }) => use !== 'cluster-ca')
    .sort(
      (a, b) =>
        Date.parse(a.notAfter) - Date.parse(b.notAfter) ||
        inNaturalOrder(a.replica, b.replica) ||
        inNaturalOrder(a.use, b.use),
    );

/** Those that the axis of time has room for, and how many end later: a year is drawn, the ten years of what never leaves a host are not. */
export const splitByHorizon = <Shown extends Pick<Certificate, 'notAfter'>>(
  certificates: readonly Shown[],
  nowMs: number,
): { readonly drawn: readonly Shown[]; readonly laterCount: number } => {
  const drawn = certificates.filter(({ notAfter }) => Date.parse(notAfter) - nowMs <= HORIZON_MS);
  return { drawn, laterCount: certificates.length - drawn.length };
};

/** The cluster CA as the replicas hold it: one, unless somebody holds another. */
export const distinctCas = (
  replicas: ListCertificatesOutput['replicas'],
): readonly { readonly ca: Certificate; readonly heldBy: readonly string[] }[] => {
  const byFingerprint = new Map<string, { ca: Certificate; heldBy: string[] }>();
  for (const { name, certificates } of replicas) {
    for (const ca of certificates ?? []) {
      if (ca.use !== 'cluster-ca') continue;
      const known = byFingerprint.get(ca.fingerprint);
      if (known) known.heldBy.push(name);
      else byFingerprint.set(ca.fingerprint, { ca, heldBy: [name] });
    }
  }
  return [...byFingerprint.values()];
};

/** "364 days", "36 hours", "50 minutes"; "expired 3 days ago". */
export const countDown = (leftMs: number): string => {
  const span = spanWords(Math.abs(leftMs));
  return leftMs <= 0 ? `expired ${span} ago` : span;
};

const spanWords = (ms: number): string => {
  if (ms >= 2 * DAY_MS) return formatPlural(Math.floor(ms / DAY_MS), 'day');
  if (ms >= 2 * HOUR_MS) return formatPlural(Math.floor(ms / HOUR_MS), 'hour');
  return formatPlural(Math.floor(ms / MINUTE_MS), 'minute');
};

/** By the same limits as the conditions of the cluster. */
export const expiryTone = ({ use, isRenewed }: Pick<Certificate, 'use' | 'isRenewed'>, leftMs: number): Tone => {
  if (leftMs < CERTIFICATE_CRITICAL_MS) return 'critical';
  const warnMs = use === 'cluster-ca' ? CA_WARN_MS : isRenewed ? CERTIFICATE_WARN_MS : OWN_CERTIFICATE_WARN_MS;
  return leftMs < warnMs ? 'warning' : 'ok';
};

/** Who sees to it that it is renewed, in a word or two. */
export const renewalWords = ({ use, isRenewed }: Pick<Certificate, 'use' | 'isRenewed'>): string => {
  if (use === 'cluster-ca') return 'Manual';
  return isRenewed ? 'Automatic' : 'Manual';
};

/** What to do, as far as anything is to be done. */
export const endWords = (
  certificate: Pick<Certificate, 'use' | 'isRenewed' | 'notBefore' | 'notAfter'>,
  leftMs: number,
): string => {
  const tone = expiryTone(certificate, leftMs);
  if (certificate.use === 'cluster-ca')
    return tone === 'ok'
      ? 'The cluster CA is valid for ten years and is not renewed automatically. No action is required now.'
      : 'Rotate the cluster CA now. When it expires, the replicas stop trusting each other and all certificates must be reissued.';
  if (!certificate.isRenewed)
    return tone === 'ok'
      ? 'Renew this certificate with its issuer. Quorate reloads the certificate file within a minute, without a restart.'
      : 'Replace the files set in listeners.public.cert_file and key_file with a new certificate and key. Quorate reloads them within a minute, without a restart.';
  if (leftMs <= 0)
    return 'Restart quorated on this replica to reissue expired certificates. If the replica does not reconnect, rejoin it with a join token.';
  if (tone === 'ok') {
    const untilMs =
      renewsAtMs({ from: certificate.notBefore, to: certificate.notAfter }) -
      (Date.parse(certificate.notAfter) - leftMs);
    return untilMs > 0
      ? `The certificate will be renewed in ${countDown(untilMs)}. No restart is required.`
      : 'The certificate will be renewed within an hour. No restart is required.';
  }
  return 'Automatic renewal is overdue. To reissue the certificate, restart quorated on this replica while another voter is running.';
};
