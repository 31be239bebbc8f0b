// The health checks about certificates and keys.

import { advice, joinAdvice, step, type Wording } from '../../steps/advice';
import { formatTime, pluralize } from '../../text/format';
import { DAY_MS } from '../../units';
import { defineCheck } from '../declaration';
import { formatCoarseDuration } from '../format-time';
import { type HealthView, selfName } from '../health-view';
import { CERTIFICATE_CRITICAL_MS, CERTIFICATE_WARN_MS, CUSTOM_CERTIFICATE_WARN_MS } from '../thresholds';

/** The warning starts early enough for an operator to schedule the CA rotation. */
const CA_WARN_MS = 180 * 86_400_000;
/** A phase normally takes seconds, so a phase that takes this long needs an operator's attention. */
const ROTATION_SLOW_MS = 10 * 60_000;
/** A rotation can be paused for as long as clients need, but after a week it has probably been forgotten. */
const ROTATION_PAUSED_MS = 7 * 86_400_000;
const TLS_FILES_REMEDY =
  'Fix the files set in listeners.public.cert_file and key_file. They are reloaded within a minute, without a restart.';
const ORDER_REMEDY = advice`Check the DNS records, and either port 80 or the credentials of the DNS provider. Quorate retries automatically. To retry now, run ${step('renew-certificate')}.`;
const KEY_USES = {
  'CA key': 'The host cannot accept joins or renew its own certificates.',
  'cluster key': 'The host cannot encrypt or decrypt stored secrets, so signing in through it may fail.',
};

export const certificateChecks = {
  /** `untilValidMs` is positive if the CA is not valid yet. `leftMs` is the time until it expires. */
  CA_VALIDITY: defineCheck<{
    readonly untilValidMs: number;
    readonly leftMs: number;
    readonly notBefore: string;
    readonly notAfter: string;
  }>({
    guide: 'guides/tls-certificates#rotate-the-ca',
    example: { untilValidMs: 1, leftMs: 2, notBefore: 'a', notAfter: 'b' },
    find: (view) => {
      if (!isCaInvalidSoon(view)) return [];
      const { validFromMs, validToMs } = view.ca;
      const notBefore = new Date(validFromMs).toISOString();
      const notAfter = new Date(validToMs).toISOString();
      return [{ untilValidMs: validFromMs - view.nowMs, leftMs: validToMs - view.nowMs, notBefore, notAfter }];
    },
    describe: ({ untilValidMs, leftMs, notBefore, notAfter }) => {
      const isValid = untilValidMs <= 0 && leftMs > 0;
      const title =
        leftMs <= 0
          ? 'The cluster CA has expired.'
          : `The cluster CA is ${isValid ? 'about to expire' : 'not valid yet'}.`;
      return {
        severity: isValid && leftMs > 30 * DAY_MS ? 'warning' : 'critical',
        title,
        impact: isValid
          ? 'When the CA expires, all cluster certificates will become invalid, and the hosts will be unable to connect to each other.'
          : 'Hosts cannot open new connections to each other, and no host can join. Existing connections keep working.',
        evidence: `valid from ${formatTime(notBefore)} to ${formatTime(notAfter)}`,
        remedy: advice`${isValid ? 'Rotate' : 'Check the clock of each host with "date -u". If the clocks are correct, rotate'} the CA with ${step('rotate-ca')}. The rotation takes a few minutes and causes no downtime.`,
      };
    },
  }),
  CERTIFICATE_EXPIRING: defineCheck<{
    readonly name: string;
    /** Null for the uploaded certificate, which all replicas share. */
    readonly file: string | null;
    readonly leftMs: number;
    readonly notAfter: string;
    /** False for a custom certificate of the public listener, which Quorate does not renew. */
    readonly isRenewed: boolean;
  }>({
    guide: 'guides/tls-certificates',
    example: { name: 'quorate-1', file: 'f', leftMs: 1, notAfter: 't', isRenewed: true },
    find: (view) =>
      view.certificates.flatMap(({ file, notAfterMs, isRenewed }) => {
        const leftMs = notAfterMs - view.nowMs;
        // These certificates expire with the CA, and only a CA rotation fixes that.
        if (isRenewed && isCaInvalidSoon(view)) return [];
        if (leftMs >= (isRenewed ? CERTIFICATE_WARN_MS : CUSTOM_CERTIFICATE_WARN_MS)) return [];
        return [{ name: selfName(view), file, leftMs, notAfter: new Date(notAfterMs).toISOString(), isRenewed }];
      }),
    describe: ({ name, file, leftMs, notAfter, isRenewed }) => ({
      severity: leftMs < CERTIFICATE_CRITICAL_MS ? 'critical' : 'warning',
      title: leftMs <= 0 ? `A certificate of ${name} has expired.` : `A certificate of ${name} expires soon.`,
      impact: isRenewed
        ? 'The other hosts reject new connections that use an expired certificate. Existing connections keep working.'
        : 'Browsers and API clients cannot connect to the public listener of this host while its certificate is expired.',
      evidence: `${file ?? 'the certificate'} is valid until ${formatTime(notAfter)}${leftMs > 0 ? ` (${pluralize(Math.floor(leftMs / DAY_MS), 'day')} left)` : ''}`,
      remedy: isRenewed
        ? 'Quorate retries the renewal every hour and whenever the system clock changes. No restart is needed. If the problem persists, check that this host has the CA key, and search its log for certificate renewal errors.'
        : 'Replace the files set in listeners.public.cert_file and key_file with a new certificate and key. They are reloaded within a minute, without a restart.',
      subject: name,
      ...(file === null && {
        title: `The uploaded certificate ${leftMs <= 0 ? 'has expired' : 'expires soon'}.`,
        impact: 'Browsers and API clients reject an expired certificate.',
        remedy: advice`Upload a new certificate with ${step('upload-certificate')}.`,
        subject: null,
      }),
    }),
  }),
  /** `name` is null for a failed ACME order, which concerns all replicas. */
  CERTIFICATE_FAILING: defineCheck<{
    readonly name: string | null;
    readonly problems: readonly { readonly message: string; readonly hint: Wording }[];
    readonly isExpiring: boolean;
  }>({
    guide: 'guides/tls-certificates#troubleshoot-acme',
    action: 'show-certificates',
    example: {
      name: 'quorate-1',
      problems: [
        { message: 'certbot is not installed', hint: 'Run "apt install certbot" on every control plane host.' },
      ],
      isExpiring: false,
    },
    find: (view) => {
      const { acme, tlsFilesProblem, nowMs } = view;
      const files = tlsFilesProblem === null ? [] : [{ message: tlsFilesProblem, hint: TLS_FILES_REMEDY }];
      const order = acme?.failure
        ? [{ message: `the last order on ${acme.failure.replica} failed: ${acme.failure.message}`, hint: ORDER_REMEDY }]
        : [];
      const isExpiring = !!acme?.notAfter && Date.parse(acme.notAfter) - nowMs < CERTIFICATE_CRITICAL_MS;
      return [
        { name: selfName(view), problems: [...files, ...(acme?.problems ?? [])], isExpiring: false },
        { name: null, problems: order, isExpiring },
      ].filter(({ problems }) => problems.length > 0);
    },
    describe: ({ name, problems, isExpiring }) => ({
      severity: isExpiring ? 'critical' : 'warning',
      title:
        name === null
          ? 'The ACME certificate cannot be ordered or renewed.'
          : `${name} cannot load or renew the dashboard's certificate.`,
      impact: `The previous certificate stays in use, or a certificate from the cluster CA if there was none. ${isExpiring ? 'It has less than a week left.' : 'It may expire, or browsers may not trust it.'}`,
      evidence: problems.map(({ message }) => message).join('; '),
      remedy: joinAdvice(problems.map(({ hint }) => hint)),
      subject: name,
    }),
  }),
  KEY_MISSING: defineCheck<{ readonly name: string; readonly keys: readonly (keyof typeof KEY_USES)[] }>({
    guide: 'guides/tls-certificates',
    example: { name: 'quorate-1', keys: ['cluster key'] },
    find: (view) => {
      const keys = [
        ...(view.hasCaKey ? [] : ['CA key' as const]),
        ...(view.hasClusterKey ? [] : ['cluster key' as const]),
      ];
      const isVoter = view.members.some(({ isSelf, role }) => isSelf && role === 'voter');
      return isVoter && keys.length > 0 ? [{ name: selfName(view), keys }] : [];
    },
    describe: ({ name, keys }) => ({
      severity: 'warning',
      title: `Voter ${name} does not have the ${keys.join(' and the ')}.`,
      impact: keys.map((key) => KEY_USES[key]).join(' '),
      evidence: `not downloaded from another voter yet: ${keys.join(', ')}`,
      remedy: `The host retries the download automatically while other voters are up. If the problem persists, check that it can reach their cluster port (8443).${keys.includes('cluster key') ? ' Alternatively, copy cluster.key from the recovery kit to the directory of the CA key and restart quorated.' : ''}`,
      subject: name,
    }),
  }),
  /**
   * `now` describes what the rotation is doing, or is null if that is unknown. `isHeld` is true if the rotation is
   * paused until a user resumes it.
   */
  CA_ROTATION_RUNNING: defineCheck<{
    readonly phase: string;
    readonly now: string | null;
    readonly isHeld: boolean;
    readonly sinceMs: number;
  }>({
    guide: 'guides/tls-certificates#rotate-the-ca',
    example: { phase: 'issue', now: null, isHeld: false, sinceMs: 1 },
    find: ({ caRotation, nowMs }) =>
      caRotation ? [{ ...caRotation, sinceMs: Math.max(0, nowMs - caRotation.phaseAtMs) }] : [],
    describe: ({ phase, now, isHeld, sinceMs }) => ({
      severity: sinceMs > (isHeld ? ROTATION_PAUSED_MS : ROTATION_SLOW_MS) ? 'warning' : 'info',
      title: isHeld ? 'The CA rotation is paused while the hosts trust both CAs.' : 'A CA rotation is in progress.',
      impact: isHeld
        ? 'The pause gives you time to install the new CA on clients. The rotation must be resumed manually, and no host can join until it finishes.'
        : 'Quorate restarts on one host at a time, and no host can join until the rotation finishes. The rotation continues automatically after an outage.',
      evidence: `in phase ${phase} for ${formatCoarseDuration(sinceMs)}${now === null ? '' : `: ${now}`}`,
      remedy: isHeld
        ? advice`Install both CAs on your clients (see ${step('show-certificates', null, '--ca')}), then run ${step('resume-task', 'ca.rotate')}.`
        : advice`Run ${step('show-task', 'ca.rotate')}. If the rotation is waiting for a host, start that host. If the host is permanently gone, remove it with ${step('remove-member')}.`,
    }),
  }),
};

const isCaInvalidSoon = ({ ca, nowMs }: HealthView): boolean =>
  ca.validFromMs > nowMs || ca.validToMs - nowMs <= CA_WARN_MS;
