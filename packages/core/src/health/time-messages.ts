/** The messages of the health checks about clocks and the validity of certificates. Part of `message-catalog.ts`. */
import { formatTime, pluralize } from '../text/format';
import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

export type TimeFacts = {
  /**
   * `offsetMs` is positive if the clock is ahead of the cluster time. `others` names the replicas that it was compared
   * with, and `isOutvoted` is true if they form a majority.
   */
  CLOCK_SKEW: {
    readonly name: string;
    readonly offsetMs: number;
    readonly others: readonly string[];
    readonly isOutvoted: boolean;
  };
  /** `latestAt` is the time of the latest event, in ISO 8601 format. */
  CLOCK_BEHIND_DATA: { readonly name: string; readonly behindMs: number; readonly latestAt: string };
  /** `untilValidMs` is positive if the CA is not valid yet. `leftMs` is the time until it expires. */
  CA_VALIDITY: {
    readonly untilValidMs: number;
    readonly leftMs: number;
    readonly notBefore: string;
    readonly notAfter: string;
  };
  CERTIFICATE_EXPIRING: {
    readonly name: string;
    /** Null for the uploaded certificate, which all replicas share. */
    readonly file: string | null;
    readonly leftMs: number;
    readonly notAfter: string;
    /** False for a custom certificate of the public listener, which Quorate does not renew. */
    readonly isRenewed: boolean;
  };
  /** `expiry` describes the previous certificate, and is null if there is none. */
  ACME_ORDER_FAILING: {
    readonly replica: string;
    readonly reason: string;
    readonly expiry: { readonly notAfter: string; readonly leftMs: number } | null;
  };
  ACME_REPLICA_FAILING: {
    readonly name: string;
    readonly problems: readonly { readonly message: string; readonly hint: string }[];
  };
};

const DAY_MS = 86_400_000;
/** A certificate that expires within this time is critical, because the replica is about to become unreachable. */
export const CERTIFICATE_CRITICAL_MS = 7 * DAY_MS;

export const timeMessages = {
  CLOCK_SKEW: ({ name, offsetMs, others, isOutvoted }) => ({
    severity: 'warning',
    title: `The clock of ${name} is ${formatOffset(offsetMs)} ${offsetMs > 0 ? 'ahead' : 'behind'}.`,
    impact: isOutvoted
      ? 'Schedules, sessions and tokens use the time of the majority and are not affected. However, each host validates certificates with its own clock, so a large clock skew breaks TLS connections between replicas.'
      : 'With only two clocks, Quorate cannot determine which one is correct. Schedules, sessions and tokens use the clock of the other replica, which may be the wrong one.',
    evidence: `compared with ${others.length === 1 ? 'the clock' : 'the clocks'} of ${formatList(others)}`,
    remedy: `${isOutvoted ? '' : `Run "date" on ${name} and on ${formatList(others)} to find out which clock is wrong. `}Enable time synchronization on ${isOutvoted ? name : 'that host'} with "timedatectl set-ntp true", or run "chronyc makestep" if it uses chrony. No restart is needed.`,
    subject: name,
  }),
  CLOCK_BEHIND_DATA: ({ name, behindMs, latestAt }) => ({
    severity: 'warning',
    title: `The clock of ${name} is ${formatOffset(behindMs)} behind the latest timestamp in its data.`,
    impact:
      'Either the clock is behind now, or it was ahead when the data was written. Backups that are dated in the future do not count as recent, and retention keeps them until that date. Tokens and delayed jobs from that time expire or run late.',
    evidence: `the latest event is dated ${formatTime(latestAt)}`,
    remedy: `Run "date -u" on ${name}. If the clock is wrong, run "timedatectl set-ntp true". If it is right, back up the cluster and the VMs again, and then delete the backups and revoke the tokens that are dated in the future.`,
    subject: name,
  }),
  CA_VALIDITY: ({ untilValidMs, leftMs, notBefore, notAfter }) => {
    const isValid = untilValidMs <= 0 && leftMs > 0;
    const title =
      leftMs <= 0
        ? 'The cluster CA has expired.'
        : `The cluster CA is ${isValid ? 'about to expire' : 'not valid yet'}.`;
    return {
      severity: isValid && leftMs > 30 * DAY_MS ? 'warning' : 'critical',
      title,
      impact: isValid
        ? 'When the CA expires, all cluster certificates will become invalid, and the replicas will be unable to connect to each other.'
        : 'Replicas cannot open new connections to each other, and no replica can join. Existing connections keep working.',
      evidence: `valid from ${formatTime(notBefore)} to ${formatTime(notAfter)}`,
      remedy: `${isValid ? 'Rotate' : 'Check the clock of each host with "date -u". If the clocks are correct, rotate'} the CA with "quorate ca rotate start". The rotation takes a few minutes and causes no downtime.`,
      subject: null,
    };
  },
  CERTIFICATE_EXPIRING: ({ name, file, leftMs, notAfter, isRenewed }) => ({
    severity: leftMs < CERTIFICATE_CRITICAL_MS ? 'critical' : 'warning',
    title: leftMs <= 0 ? `A certificate of ${name} has expired.` : `A certificate of ${name} expires soon.`,
    impact: isRenewed
      ? 'The other replicas reject new connections that use an expired certificate. Existing connections keep working.'
      : 'Browsers and API clients cannot connect to the public listener of this replica while its certificate is expired.',
    evidence: `${file ?? 'the certificate'} is valid until ${formatTime(notAfter)}${leftMs > 0 ? ` (${pluralize(Math.floor(leftMs / DAY_MS), 'day')} left)` : ''}`,
    remedy: isRenewed
      ? 'Quorate retries the renewal every hour and whenever the system clock changes. No restart is needed. If the problem persists, check that this replica has the CA key, and search its log for certificate renewal errors.'
      : 'Replace the files set in listeners.public.cert_file and key_file with a new certificate and key. They are reloaded within a minute, without a restart.',
    subject: name,
    ...(file === null && {
      title: `The uploaded certificate ${leftMs <= 0 ? 'has expired' : 'expires soon'}.`,
      impact: 'Browsers and API clients reject an expired certificate.',
      remedy: 'Upload a new certificate on the Certificates page, or with "quorate certificate upload".',
      subject: null,
    }),
  }),
  ACME_ORDER_FAILING: ({ replica, reason, expiry }) => ({
    severity: expiry !== null && expiry.leftMs < CERTIFICATE_CRITICAL_MS ? 'critical' : 'warning',
    title: `The ACME certificate cannot be ${expiry === null ? 'ordered' : 'renewed'}.`,
    impact:
      expiry === null
        ? 'The replicas keep using their default certificates, which browsers may not trust.'
        : `Browsers and API clients reject the current certificate after ${formatTime(expiry.notAfter)}.`,
    evidence: `the last order on ${replica} failed: ${reason}`,
    remedy:
      'Check the DNS records, and either port 80 or the credentials of the DNS provider. Quorate retries automatically. To retry now, select Renew now on the Certificates page, or run "quorate certificate acme renew".',
    subject: null,
  }),
  ACME_REPLICA_FAILING: ({ name, problems }) => ({
    severity: 'warning',
    title: `${name} cannot order, validate or load the dashboard's certificate.`,
    impact: 'Renewals can fail, or this replica can present an outdated certificate.',
    evidence: problems.map(({ message }) => message).join('; '),
    remedy: problems.map(({ hint }) => hint).join(' '),
    subject: name,
  }),
} satisfies { [Code in keyof TimeFacts]: (facts: TimeFacts[Code]) => Omit<HealthCheck, 'code'> };

/** Formats a clock offset coarsely, so that the message does not change with every evaluation. */
const formatOffset = (ms: number): string => {
  const seconds = Math.abs(ms) / 1_000;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} hours` : `${Math.round(seconds / 86_400)} days`;
};
