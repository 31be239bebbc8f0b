/** The words of the conditions about clocks, and about certificates, whose dates are judged by them. Part of the catalogue. */
import type { Condition } from './condition';
import { list } from './list';

export type TimeFacts = {
  /** `offsetMs`: ahead of the time of the cluster. `others`: whose clocks it was compared with. `isOutvoted`: they are the majority. */
  CLOCK_SKEW: { readonly name: string; readonly offsetMs: number; readonly others: readonly string[]; readonly isOutvoted: boolean };
  /** `latestAt`: the time of the newest event, ISO 8601. */
  CLOCK_BEHIND_DATA: { readonly name: string; readonly behindMs: number; readonly latestAt: string };
  /** Milliseconds until it holds (above 0: it does not yet), and until it ends. */
  CA_DATES: { readonly untilValidMs: number; readonly leftMs: number; readonly notBefore: string; readonly notAfter: string };
  CERTIFICATE_EXPIRING: {
    readonly name: string;
    readonly file: string;
    readonly leftMs: number;
    readonly notAfter: string;
    /** False: the operator's own, for the public listener. */
    readonly isRenewed: boolean;
  };
};

const DAY_MS = 86_400_000;
/** A certificate with less than this left is about to cut the replica off. */
export const CERTIFICATE_CRITICAL_MS = 7 * DAY_MS;

export const aboutTime = {
  CLOCK_SKEW: ({ name, offsetMs, others, isOutvoted }) => ({
    severity: 'warning',
    title: `The clock of ${name} is ${roughTime(offsetMs)} ${offsetMs > 0 ? 'ahead' : 'behind'}.`,
    why: isOutvoted
      ? 'The cluster goes by the clocks of the majority, so schedules, sessions and tokens are not affected. But certificates are judged by the clock of each host: one that is far off is refused, and refuses the others.'
      : 'Two clocks cannot outvote each other: schedules, sessions and tokens go by the other one, which may be the wrong one.',
    evidence: `compared with ${others.length === 1 ? 'the clock' : 'the clocks'} of ${list(others)}`,
    remedy: `${isOutvoted ? '' : `See which is right: "date" on ${name} and on ${list(others)}. `}Set the clock ${isOutvoted ? `of ${name}` : 'that is wrong'} and keep it set: "timedatectl set-ntp true" on that host, or "chronyc makestep" where chrony runs. Nothing needs a restart.`,
    subject: name,
  }),
  CLOCK_BEHIND_DATA: ({ name, behindMs, latestAt }) => ({
    severity: 'warning',
    title: `The clock of ${name} is ${roughTime(behindMs)} behind its own data.`,
    why: 'Either the clock is behind now, or it was ahead when the data were written. Schedules, expiry and backup retention depend on this clock.',
    evidence: `the newest event is dated ${latestAt}`,
    remedy: `Run "date -u" on ${name}. If the clock is wrong, run "timedatectl set-ntp true". If it is right, no action is needed.`,
    subject: name,
  }),
  CA_DATES: ({ untilValidMs, leftMs, notBefore, notAfter }) => {
    const isValid = untilValidMs <= 0 && leftMs > 0;
    const title = leftMs <= 0 ? 'The CA of the cluster has expired.' : `The CA of the cluster is ${isValid ? 'about to expire' : 'not valid yet'}.`;
    return {
      severity: isValid && leftMs > 30 * DAY_MS ? 'warning' : 'critical',
      title,
      why: isValid
        ? 'Every certificate of the cluster ends with it: then replicas refuse each other.'
        : 'Replicas refuse each other and nobody can join, whatever their own certificates say. Connections that exist live on.',
      evidence: `valid from ${notBefore} to ${notAfter}`,
      remedy: `${isValid ? 'Replace it' : 'See that the clocks are right: "date -u" on each host. If they are, replace the CA'}: "quorate ca rotate start". It takes minutes, and nothing stops.`,
      subject: null,
    };
  },
  CERTIFICATE_EXPIRING: ({ name, file, leftMs, notAfter, isRenewed }) => ({
    severity: leftMs < CERTIFICATE_CRITICAL_MS ? 'critical' : 'warning',
    title: leftMs <= 0 ? `A certificate of ${name} has expired.` : `A certificate of ${name} expires soon.`,
    why: isRenewed
      ? 'Once it has expired the other replicas refuse new connections with it; those that exist live on.'
      : 'Browsers and programs refuse to talk to the public listener of this replica once it has expired.',
    evidence: `${file}, valid until ${notAfter}${leftMs > 0 ? ` (${Math.floor(leftMs / DAY_MS)} days)` : ''}`,
    remedy: isRenewed
      ? 'It is renewed by itself, without a restart: every hour it is tried again, and whenever the clock of this host is set. If this stays, see whether this replica holds the CA key, and why its log says that certificates could not be renewed.'
      : 'Put a new certificate and its key in place of listeners.public.cert_file and key_file: they are taken up within a minute, without a restart.',
    subject: name,
  }),
} satisfies { [Code in keyof TimeFacts]: (facts: TimeFacts[Code]) => Omit<Condition, 'code'> };

/** Coarse, so that it does not change with every look. */
const roughTime = (ms: number): string => {
  const seconds = Math.abs(ms) / 1_000;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} hours` : `${Math.round(seconds / 86_400)} days`;
};
