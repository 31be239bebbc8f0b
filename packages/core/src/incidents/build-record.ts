/** Builds the next state of an incident from its diagnosis. `plan.ts` decides whether it is written. */
import type { Member } from '../cluster/member';
import { buildHealthCheck } from '../health/catalog';
import type { HealthCheck } from '../health/health-check';
import { describePart, QUORUM_KEY, toPart } from '../health/parts';
import { type Account, describeDiagnosis } from './describe';
import { CONTACT_MARGIN_MS, type Diagnosis } from './diagnose';
import { addDowntime, type Downtime, describeDowntimes } from './downtime';
import type { PlanView } from './plan-view';
import { getLastContactMs } from './problems';
import {
  describeRestarts,
  type IncidentRecord,
  isAboutInfrastructure,
  isRecovered,
  isWithin,
  RELAPSE_MS,
} from './record';

const MAX = { vms: 500, parts: 600, checks: 20, actions: 4, firstEntries: 10, lastEntries: 30 };
/** A frozen process can be restarted before a check shows the problem. */
const EARLY_ACTION_MS = 15_000;
/** A problem whose incidents have ended twice within this time is expected to return again. */
const REPEAT_MS = 120_000;

/** Later, an equally good description of a failure is more likely to describe the recovery from it. */
const REFINE_MS = 10_000;

type Cause = Pick<IncidentRecord, 'scope' | 'summary'>;

export const listLostMembers = ({ members }: PlanView['status'], checks: readonly HealthCheck[]): Member[] =>
  members.filter(({ name }) => checks.some(({ code, subject }) => code === 'MEMBER_UNREACHABLE' && subject === name));

export const buildRecord = (view: PlanView, diagnosis: Diagnosis): IncidentRecord => {
  const { problems, incidents, downtime } = diagnosis;
  const [before] = incidents;
  const nowMs = Math.round(view.nowMs);
  const parts = updateParts(diagnosis, nowMs);
  const downtimes = downtime ? addDowntime(before?.downtimes, downtime) : before?.downtimes;
  const hasRelapsed = before !== undefined && isRecovered(before) && (problems.length > 0 || downtime !== undefined);
  const known = before ?? (downtime && describeDowntime(downtime));
  const past = known && { ...known, parts, downtimes, isRecurring: before?.isRecurring || hasRelapsed };
  const account = describeDiagnosis(diagnosis, { past, published: view.published, nowMs });
  const { description: current, checks } = account;
  const sinceMs = Math.round(findStartMs(view, diagnosis, checks));
  const cause = chooseCause(known, account, { sinceMs, isNew: isWithin(REFINE_MS, before?.openedMs ?? nowMs, nowMs) });
  const hosts = [...new Set([...(before?.scope.hosts ?? []), ...problems.flatMap((problem) => problem.hosts)])].sort();
  const restarts = listNewRestarts(view, diagnosis, sinceMs);
  const actions = listActions(view, diagnosis, { hosts, sinceMs });
  const changes = [
    ...(downtime && problems.length > 0 ? Object.values(describeDowntimes(addDowntime(undefined, downtime))) : []),
    ...(current.title === before?.current.title ? [] : [current.title]),
    ...actions.slice(actions.indexOf(before?.actions.at(-1) ?? '') + 1),
    ...describeRestarts(restarts),
    ...(current.effect === before?.current.effect ? [] : [current.effect]),
  ];
  const timeline = [
    ...(before?.timeline ?? []),
    ...(changes.length > 0 ? [{ atMs: nowMs, text: changes.join(' ') }] : []),
  ];
  timeline.splice(MAX.firstEntries, Math.max(0, timeline.length - MAX.firstEntries - MAX.lastEntries));

  return {
    v: 1,
    id: before?.id ?? view.createId(cause.scope.key),
    revision: 1,
    by: view.status.servedBy.name,
    scope: { ...cause.scope, hosts },
    current,
    isRecovering: account.cause === undefined,
    parts,
    isRecurring: past?.isRecurring ?? isRepeated(view, cause),
    ...(downtimes && { downtimes }),
    summary: cause.summary,
    vms: account.vms.slice(0, MAX.vms).map(({ vm: name, state }) => ({ name, state })),
    checks: checks.slice(0, MAX.checks),
    restarts: [...(before?.restarts ?? []), ...restarts],
    actions,
    lostMembers: [...new Set(incidents.flatMap(({ lostMembers }) => lostMembers))],
    timeline,
    sinceMs,
    openedMs: before?.openedMs ?? nowMs,
    updatedMs: nowMs,
    untilMs: null,
    isMerged: false,
    notified: before?.notified ?? {},
  };
};

const updateParts = ({ problems, incidents, downtime }: Diagnosis, nowMs: number): Record<string, number | null> => {
  const parts = new Map<string, number | null>();
  for (const { part } of problems) parts.set(part, null);
  if (downtime !== undefined && !parts.has(toPart('quorum'))) parts.set(toPart('quorum'), downtime.untilMs);
  for (const [part, atMs] of incidents.flatMap((incident) => Object.entries(incident.parts ?? {})))
    if (!parts.has(part) && isWithin(RELAPSE_MS, atMs ?? nowMs, nowMs)) parts.set(part, atMs ?? nowMs);
  const byRank = [...parts].sort(([a], [b]) => describePart(a).rank - describePart(b).rank);
  return Object.fromEntries(byRank.slice(0, MAX.parts));
};

/** An incident begins with its first symptom. A host fails, and a quorum is lost, with the last contact. */
const findStartMs = (view: PlanView, { problems, incidents, downtime }: Diagnosis, checks: readonly HealthCheck[]) => {
  const known = [...incidents, ...(downtime ? [downtime] : [])];
  if (known.length > 0) return Math.min(...known.map(({ sinceMs }) => sinceMs));
  const contacts = listLostMembers(view.status, checks).flatMap((member) => getLastContactMs(member) ?? []);
  const lastContactMs = contacts.length > 0 ? Math.max(...contacts) : view.nowMs;
  return problems.reduce((first, { sinceMs }) => Math.min(first, sinceMs), lastContactMs);
};

const describeDowntime = (downtime: Downtime): Cause => {
  const { code, subject, remedy: text } = buildHealthCheck('NO_QUORUM');
  const part = toPart('quorum');
  return {
    scope: { key: QUORUM_KEY, part, areas: [], hosts: [], pools: [] },
    summary: {
      ...describeDowntimes(addDowntime(undefined, downtime)),
      ...{ severity: 'critical', cause: { kind: 'cluster', name: 'cluster' }, code, subject, rank: 0, vmCount: 0 },
      nextStep: { text, action: 'show-help', target: code },
    },
  };
};

/** Keeps the best diagnosis and the worst effect. A fault that started later cannot be the cause. */
const chooseCause = (
  known: Cause | undefined,
  { description, cause: head, vms }: Account,
  { sinceMs, isNew }: { readonly sinceMs: number; readonly isNew: boolean },
): Cause => {
  const next = head && {
    scope: { key: head.key, part: head.part, areas: [], hosts: [], pools: [] },
    summary: { ...description, rank: head.rank, vmCount: vms.length },
  };
  const before = known ?? next;
  if (before === undefined) throw new TypeError('a new incident has a cause');
  const mayRefine = isNew || !isAboutInfrastructure(before) || head?.key !== before.scope.key;
  const isBetter =
    head !== undefined &&
    (before.scope.part === undefined || head.rank < before.summary.rank + Number(mayRefine)) &&
    (head.key === before.scope.key || head.earliestMs <= sinceMs + CONTACT_MARGIN_MS);
  const best = isBetter && next ? next : before;
  const { vmCount, effect, severity } = before.summary;
  const isWorse = vms.length > vmCount || (vms.length === vmCount && best === next);
  return {
    scope: best.scope,
    summary: {
      ...best.summary,
      ...(isWorse ? { effect: description.effect, vmCount: vms.length } : { effect, vmCount }),
      severity: severity === 'critical' ? severity : description.severity,
    },
  };
};

/** The infrastructure has a longer time to settle anyway. */
const isRepeated = ({ incidents, nowMs }: PlanView, cause: Cause): boolean =>
  !isAboutInfrastructure(cause) &&
  incidents.filter(({ scope, untilMs }) => scope.key === cause.scope.key && isWithin(REPEAT_MS, untilMs ?? 0, nowMs))
    .length > 1;

const listNewRestarts = (view: PlanView, { incidents: [before], isAffected }: Diagnosis, sinceMs: number) =>
  view.restarts
    .filter(
      ({ vm, from, atMs }) => atMs >= sinceMs && (isAffected(toPart('node', from)) || isAffected(toPart('vm', vm))),
    )
    .filter(({ vm }) => !before?.restarts.some((restart) => restart.vm === vm))
    .map(({ vm, node, atMs }) => ({ vm, node, afterMs: Math.round(atMs - sinceMs) }))
    .slice(0, MAX.vms - (before?.restarts.length ?? 0));

const listActions = (
  view: PlanView,
  { incidents: [before], problems, isAffected }: Diagnosis,
  { hosts, sinceMs }: { readonly hosts: readonly string[]; readonly sinceMs: number },
): string[] => {
  const storage = toPart('storage-members');
  const isAboutStorage = isAffected(storage) || problems.some(({ needs }) => needs.includes(storage));
  const texts = view.actions
    .filter(
      ({ host, atMs }) => atMs >= sinceMs - EARLY_ACTION_MS && (host === null ? isAboutStorage : hosts.includes(host)),
    )
    .map(({ text }) => text);
  // A repeated action moves to the end, because the last sentence must describe the present.
  return [...(before?.actions ?? []), ...texts]
    .filter((text, index, all) => all.lastIndexOf(text) === index)
    .slice(-MAX.actions);
};
