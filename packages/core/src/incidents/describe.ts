/** Puts a diagnosis into words: its cause, its effect and the next step. */

import type { Cause, NextStep } from '../health/cause';
import { withConfirmOffStep } from '../health/checks/vms';
import { formatList } from '../health/format-list';
import type { HealthCheck } from '../health/health-check';
import { hasKind } from '../health/parts';
import { stepsOf, withSteps } from '../steps/advice';
import { capitalize, formatElapsed, pluralize } from '../text/format';
import { AFTERMATH_MS, type Diagnosis } from './diagnose';
import { describeDowntimes } from './downtime';
import { type Evidence, type Problem, toChecks, type VmOutage } from './problems';
import { type Description, getSettleMs, type IncidentRecord, isAboutInfrastructure, isWithin } from './record';

/** What is known about an incident so far. It is undefined for a new one. */
type Past = Pick<IncidentRecord, 'scope' | 'summary' | 'parts' | 'downtimes' | 'isRecurring'> | undefined;

export type Account = {
  readonly description: Description;
  /** The problem that the title describes, if it is good enough to be the cause of the incident. */
  readonly cause: Problem | undefined;
  readonly vms: readonly VmOutage[];
  /** The first check is the one that the title describes. */
  readonly checks: readonly HealthCheck[];
};

const WAIT_TEXT = 'Wait a minute. The cause is gone, and the rest usually recovers automatically.';

export const isWaitStep = ({ text }: NextStep): boolean => text === WAIT_TEXT;

/** Returns true if the problem has lasted long enough to be called a cause. */
export const hasLasted = ({ sinceMs, graceMs }: Problem, nowMs: number): boolean => nowMs - sinceMs >= graceMs;

type Context = Pick<Evidence, 'published'> & { readonly past: Past; readonly nowMs: number };

/** Describes a diagnosis that has problems, or whose incident exists. */
export const describeDiagnosis = ({ problems }: Diagnosis, { past, published, nowMs }: Context): Account => {
  const lasting = problems.find((it) => hasLasted(it, nowMs) || (it.part === past?.scope.part && it.isDirect));
  const head = lasting ?? problems[0];
  if (head === undefined) return { description: describeRecovery(past), cause: undefined, vms: [], checks: [] };
  const checks = toChecks([head, ...problems.filter((problem) => problem !== head)]);
  const [check] = checks as [HealthCheck];
  const vms = [...new Set(problems.flatMap(({ outage }) => outage ?? []))];
  const own = describeHead(head, check, vms);
  const former = past !== undefined && isLeftover(head, lasting, past) ? past : undefined;
  const { cause, code, subject } = former?.summary ?? own;
  const recoveredAtMs = former?.parts?.[former.scope.part ?? ''] ?? nowMs;
  const mayPass = former !== undefined && head.cause.kind !== 'vm' && isWithin(AFTERMATH_MS, recoveredAtMs, nowMs);
  const isOnHost = head.hosts.length > 0 || (former?.scope.hosts.length ?? 0) > 0;
  // The failure of a host, a link or a disk is as severe as its effect.
  const decisive = isOnHost ? toChecks(problems.filter(isAboutAllData)) : checks;
  return {
    description: {
      severity: vms.length > 0 || decisive.some(({ severity }) => severity === 'critical') ? 'critical' : 'warning',
      cause,
      code,
      subject,
      title:
        former === undefined || former.scope.key === head.key
          ? own.title
          : `${own.title} This follows ${nameFailure(cause)}.`,
      effect: describeEffect({ head, check, problems, vms, isOnHost }),
      nextStep: findFailoverStep(vms, published) ?? (mayPass ? toQuietStep(WAIT_TEXT, former) : own.nextStep),
    },
    cause: former === undefined ? head : undefined,
    vms,
    checks,
  };
};

/** Returns true if a failure of the cluster's infrastructure is over, and the problem is only what it has left behind. */
const isLeftover = (head: Problem, lasting: Problem | undefined, past: NonNullable<Past>): boolean =>
  past.scope.part !== head.part &&
  isAboutInfrastructure(past) &&
  (lasting === undefined || (head.rank > past.summary.rank && !head.isDirect));

const isAboutAllData = ({ part }: Problem): boolean => hasKind(part, 'storage', 'storage-full', 'storage-lost');

const describeHead = (head: Problem, check: HealthCheck, vms: readonly VmOutage[]) => {
  const { text = check.remedy, ...link } = head.nextStep;
  const isAboutVms = head.cause.kind === 'vm' && vms.length > 1;
  return {
    cause: isAboutVms ? { ...head.cause, name: formatList(vms.map(({ vm }) => vm)) } : head.cause,
    code: check.code,
    subject: check.subject,
    title: head.title ?? check.title,
    nextStep: { text, ...link, ...stepsOf(withSteps(text, check.steps)) },
  };
};

type EffectInput = Pick<Account, 'vms'> &
  Pick<Diagnosis, 'problems'> & { readonly head: Problem; readonly check: HealthCheck; readonly isOnHost: boolean };

const describeEffect = ({ head, check, problems, vms, isOnHost }: EffectInput): string => {
  const effects = toChecks(problems.filter(({ isEffect, code }) => isEffect && code !== head.code));
  const titles = effects.map(({ title }) => title);
  // The title of `VM_UNAVAILABLE` already counts the VMs.
  if (check.code === 'VM_UNAVAILABLE')
    return [vms.length === 1 ? check.impact : `${check.evidence}.`, ...titles].join(' ');
  if (vms.length > 0) return [...describeOutages(vms), ...titles].join(' ');
  // Until its lease expires, nothing is known about the VMs of a host that does not respond.
  const isKnown = isOnHost && check.code !== 'MEMBER_UNREACHABLE';
  return [isKnown ? 'No VM is down.' : check.impact, ...titles].join(' ');
};

/** Describes an incident of which no symptom remains. */
const describeRecovery = (past: Past): Description => {
  if (past === undefined) throw new TypeError('a diagnosis without problems has an incident');
  const { summary, downtimes } = past;
  const downtime = downtimes && describeDowntimes(downtimes);
  const text = `Nothing. The incident ends if no symptom returns within ${formatElapsed(getSettleMs(past))}.`;
  return {
    severity: 'warning',
    cause: summary.cause,
    code: summary.code,
    subject: summary.subject,
    title: isAboutInfrastructure(past)
      ? `${capitalize(nameCause(summary.cause))} has recovered.`
      : `Resolved: ${summary.title}`,
    effect: downtime ? `${downtime.title} ${downtime.effect}` : 'No symptom remains.',
    nextStep: toQuietStep(text, past),
  };
};

/** Returns a step that leads to the cause, but suggests no repair. */
const toQuietStep = (text: string, { summary: { nextStep } }: NonNullable<Past>): NextStep => {
  if (nextStep.action === 'replace-disk') return { text, action: 'show-storage', target: null };
  return { text, action: nextStep.action === 'replace-host' ? 'show-host' : nextStep.action, target: nextStep.target };
};

/** A failover that waits for the old guest is more urgent than the repair of the cause. */
const findFailoverStep = (vms: readonly VmOutage[], published: Evidence['published']): NextStep | undefined => {
  const names = new Set(vms.map(({ vm }) => vm));
  const waiting = published.VM_HA_RESTART_FAILED?.find(({ vm, oldHost }) => oldHost !== undefined && names.has(vm));
  if (waiting?.oldHost === undefined) return undefined;
  const text = withConfirmOffStep(waiting.reason, waiting.oldHost);
  return { text: String(text), ...stepsOf(text), action: 'show-host', target: waiting.oldHost };
};

const nameCause = ({ kind, name }: Cause): string => {
  if (kind === 'cluster') return 'the control plane';
  if (kind === 'link') return `the link ${name.includes(' and ') ? 'between' : 'of'} ${name}`;
  if (kind === 'pool') return name === 'replicated storage' ? name : `storage pool ${name}`;
  return kind === 'disk' && !name.includes(' on ') ? `the ${name}` : `${kind} ${name}`;
};

const nameFailure = (cause: Cause): string =>
  `the ${cause.kind === 'cluster' ? 'outage' : 'failure'} of ${nameCause(cause)}`;

/** The kinds of outages, with those that need an operator first. A kind without `ha` covers all VMs. */
const OUTAGE_KINDS: readonly (Pick<VmOutage, 'state'> & { ha?: boolean; one: string; many: string })[] = [
  { state: 'down', ha: false, one: 'VM without HA is down', many: 'VMs without HA are down' },
  { state: 'down', ha: true, one: 'VM is down until HA restarts it', many: 'VMs are down until HA restarts them' },
  { state: 'stalled', one: 'VM is stalled', many: 'VMs are stalled' },
  { state: 'unknown', one: 'VM cannot be reached, and may be down', many: 'VMs cannot be reached, and may be down' },
];

/** Returns sentences such as "2 VMs without HA are down: db, mail." */
const describeOutages = (outages: readonly VmOutage[]): string[] =>
  OUTAGE_KINDS.flatMap(({ state, ha, one, many }) => {
    const vms = outages
      .filter((outage) => outage.state === state && outage.ha === (ha ?? outage.ha))
      .sort((a, b) => Number(a.ha) - Number(b.ha));
    return vms.length === 0 ? [] : `${pluralize(vms.length, one, many)}: ${formatList(vms.map(({ vm }) => vm))}.`;
  });
