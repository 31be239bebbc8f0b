/** Decides which incidents one replica opens, updates and ends. See DESIGN.md in the daemon's `alerts` directory. */

import { isUp, type Member } from '../cluster/member';
import { describePart, QUORUM_KEY } from '../health/parts';
import { findRestartingOperations } from '../health/safety';
import { buildRecord, listLostMembers } from './build-record';
import { hasLasted, isWaitStep } from './describe';
import type { Diagnosis } from './diagnose';
import type { PlanView, Status } from './plan-view';
import { getLastContactMs, type Problem, toChecks } from './problems';
import {
  getSettleMs,
  type IncidentRecord,
  type IncidentStep,
  isAboutInfrastructure,
  isRecovered,
  isWithin,
  type StepEvent,
} from './record';

const GRACE_MS = 3_000;
/** A normal election takes less time. */
const ELECTION_GRACE_MS = 5_000;
/** A replica that an operation restarts is back within this time. */
const RESTART_GRACE_MS = 60_000;
/** Replicas that start together find each other within this time. So does a check find the cause of several symptoms. */
const SEARCH_MS = 15_000;
/** The other replicas leave the reporter this much time, unless the problem is their own. */
const FOLLOWER_DELAY_MS = 10_000;
/** Keeps two replicas that both consider themselves the reporter from taking an incident back and forth in a loop. */
const TAKEOVER_MS = 5_000;
/** A replica that has just started lacks the facts of some checks, so it calls no earlier incident recovered. */
const WARM_UP_MS = { infrastructure: 10_000, other: 30_000 };

/** Returns the replica that tracks the incidents: the leader, or else the first voter that responds. */
export const chooseReporter = ({ members, leaderId, servedBy }: Status): string => {
  const voters = members.filter((member) => member.role === 'voter' && isUp(member));
  return (voters.find(({ id }) => id === leaderId) ?? voters[0] ?? servedBy).name;
};

/** Returns true if this replica ends the incident and sends its alerts. */
export const isResponsibleFor = ({ by }: IncidentRecord, status: Status): boolean => {
  const isOwnerUp = by === status.servedBy.name || status.members.some((member) => member.name === by && isUp(member));
  return (isOwnerUp ? by : chooseReporter(status)) === status.servedBy.name;
};

/** Returns the steps that this replica should record now. */
export const planSteps = (view: PlanView, diagnoses: readonly Diagnosis[]): IncidentStep[] => {
  const isReporter = chooseReporter(view.status) === view.status.servedBy.name;
  const duplicates = isReporter && view.hasLeader ? diagnoses.flatMap(({ incidents }) => incidents.slice(1)) : [];
  return [
    ...diagnoses
      .filter((diagnosis) => mayRecord(view, diagnosis, { isReporter, diagnoses }))
      .flatMap((diagnosis) => planUpdate(view, diagnosis)),
    ...duplicates.map((before) => toEnd(view, { ...before, isMerged: true }, view.nowMs)),
  ];
};

const planUpdate = (view: PlanView, diagnosis: Diagnosis): IncidentStep[] => {
  const [before] = diagnosis.incidents;
  const step = toStep(view, { before, record: buildRecord(view, diagnosis) });
  if (before === undefined || toComparable(before) !== toComparable(step.record)) return [step];
  if (!isRecovered(before)) return [];
  const recoveredAtMs = Math.max(before.sinceMs, ...Object.values(before.parts ?? {}).map((atMs) => atMs ?? 0));
  return isWithin(getSettleMs(before), recoveredAtMs, view.nowMs) ? [] : [toEnd(view, before, recoveredAtMs)];
};

const toEnd = (view: PlanView, before: IncidentRecord, untilMs: number): IncidentStep =>
  toStep(view, { before, record: { ...before, vms: [], checks: [], untilMs: Math.round(untilMs) } });

/** The details of a check can change all the time, and are not worth a write. */
const toComparable = (record: IncidentRecord): string => {
  const { by, current, checks, vms, restarts, actions, lostMembers, parts = {}, downtimes, scope } = record;
  const failing = Object.keys(parts).filter((part) => parts[part] === null);
  return JSON.stringify([
    [by, scope.key, current.severity, current.title, current.effect, current.nextStep.action, current.nextStep.target],
    [checks.map(({ code, subject }) => [code, subject]), vms, restarts.length, actions, lostMembers],
    [failing.sort(), downtimes, isWaitStep(current.nextStep)],
  ]);
};

type Others = { readonly isReporter: boolean; readonly diagnoses: readonly Diagnosis[] };

const mayRecord = (view: PlanView, diagnosis: Diagnosis, others: Others): boolean => {
  const { status, nowMs, hasLeader, uptimeMs } = view;
  const [before] = diagnosis.incidents;
  // A replica that has reported the lost quorum itself gets the time to write its more detailed record.
  if (before === undefined && diagnosis.downtime !== undefined)
    return others.isReporter && hasLeader && nowMs - diagnosis.downtime.untilMs >= GRACE_MS;
  if (before === undefined) return mayOpen(view, diagnosis, others);
  if (diagnosis.problems.length > 0 || diagnosis.downtime !== undefined)
    return before.by === status.servedBy.name || (others.isReporter && !isWithin(TAKEOVER_MS, before.updatedMs, nowMs));
  const warmUpMs = isAboutInfrastructure(before) ? WARM_UP_MS.infrastructure : WARM_UP_MS.other;
  const isWarm = uptimeMs >= warmUpMs || isWithin(uptimeMs, before.openedMs, nowMs);
  return hasLeader && isResponsibleFor(before, status) && isWarm;
};

const mayOpen = (view: PlanView, diagnosis: Diagnosis, { isReporter, diagnoses }: Others): boolean => {
  const { nowMs, status, incidents } = view;
  const self = status.servedBy.name;
  const head = diagnosis.problems.find((problem) => hasLasted(problem, nowMs));
  if (head === undefined) return false;
  const observedMs = nowMs - head.sinceMs;
  const graceMs = Math.max(head.graceMs, getGraceMs(view, diagnosis, head));
  if (head.key === QUORUM_KEY) return observedMs >= graceMs;
  if (observedMs < SEARCH_MS && diagnoses.some((other) => maySoonExplain(other, head, nowMs))) return false;
  if (isReporter) return observedMs >= graceMs;
  const isOwn = 'check' in head && head.check.subject === self;
  // What a replica sees of the others is outdated while it has a fault itself, or if the reporter has seen a recovery.
  const isOutdated = incidents.some(({ parts = {}, untilMs, scope }) => {
    const recoveredAtMs = parts[head.part] ?? Number.NEGATIVE_INFINITY;
    const isAboutSelf = !isOwn && untilMs === null && scope.hosts.includes(self) && observedMs < RESTART_GRACE_MS;
    return isAboutSelf || (recoveredAtMs > head.sinceMs && isWithin(RESTART_GRACE_MS, recoveredAtMs, nowMs));
  });
  return !isOutdated && observedMs >= graceMs + (isOwn ? GRACE_MS : FOLLOWER_DELAY_MS);
};

/** Returns true if the problem and a new fault are both only symptoms so far, and may turn out to have one cause. */
const maySoonExplain = ({ problems, incidents: [incident] }: Diagnosis, head: Problem, nowMs: number): boolean => {
  const [best] = problems;
  const isSymptom = ({ isDirect, needs, part }: Problem): boolean =>
    !isDirect && (needs.length > 0 || describePart(part).isInfrastructure);
  if (best === undefined || problems.includes(head) || !isSymptom(best) || !isSymptom(head)) return false;
  return (
    (incident !== undefined || best.rank < head.rank) && nowMs - (incident?.sinceMs ?? best.sinceMs) < 2 * SEARCH_MS
  );
};

const getGraceMs = ({ status, hasLeader }: PlanView, { problems }: Diagnosis, head: Problem): number => {
  if (!hasLeader && head.key !== QUORUM_KEY) return ELECTION_GRACE_MS;
  const isAboutReplicas = head.key === QUORUM_KEY || head.cause.kind === 'host';
  if (!isAboutReplicas || problems.some(({ outage }) => outage !== undefined)) return 0;
  if (findRestartingOperations(status.healthChecks).length > 0) return RESTART_GRACE_MS;
  const lost = listLostMembers(status, toChecks(problems));
  // Other members are unreachable after three seconds.
  if (lost.some(({ lastContactAt }) => lastContactAt === null)) return SEARCH_MS;
  return lost.some(({ isSelf }) => isSelf) ? GRACE_MS : 0;
};

type Change = {
  readonly before: IncidentRecord | undefined;
  readonly record: IncidentRecord;
};

/** Completes the record, and adds the events for the members and the quorum that were lost or have returned. */
const toStep = (view: PlanView, { before, record }: Change): IncidentStep & { kind: 'put' } => {
  const { status, incidents } = view;
  const { checks } = record;
  const atMs = Math.round(view.nowMs);
  const detail = `Resolved after ${Math.max(1, Math.round((atMs - record.sinceMs) / 1_000))} s`;
  const tracked = status.members.filter(({ name, role }) => role !== 'learner' && record.lostMembers.includes(name));
  const isTrackedAt = ({ name }: Member, sinceMs: number): boolean =>
    incidents.some(({ lostMembers, untilMs }) => lostMembers.includes(name) && (untilMs === null || untilMs > sinceMs));
  const lost = listLostMembers(status, checks).filter(
    (member) => !member.isSelf && !tracked.includes(member) && !isTrackedAt(member, Number.POSITIVE_INFINITY),
  );
  const events: StepEvent[] = [
    ...lost
      .filter((member) => !isTrackedAt(member, getLastContactMs(member) ?? atMs - SEARCH_MS))
      .map((member) => ({
        type: 'member.lost' as const,
        subject: member.name,
        detail:
          checks.find(({ code, subject }) => code === 'MEMBER_UNREACHABLE' && subject === member.name)?.evidence ?? '',
        atMs: getLastContactMs(member) ?? atMs,
      })),
    ...tracked.filter(isUp).map(({ name }) => ({ type: 'member.returned' as const, subject: name, detail, atMs })),
  ];
  const isQuorumLost = (incident?: IncidentRecord): boolean =>
    incident?.checks.some(({ code }) => code === 'NO_QUORUM') === true;
  const { downtimes } = record;
  const isFoundLater = before === undefined && downtimes !== undefined;
  if (isFoundLater || (isQuorumLost(record) && !isQuorumLost(before)))
    events.push({
      type: 'quorum.lost',
      subject: 'cluster',
      detail: isFoundLater ? downtimes.reason : (checks[0]?.evidence ?? ''),
      atMs: before ? atMs : record.sinceMs,
    });
  if (isFoundLater || (isQuorumLost(before) && !isQuorumLost(record)))
    events.push({ type: 'quorum.regained', subject: 'cluster', detail, atMs });
  const lostMembers = [...tracked.filter((member) => !isUp(member)), ...lost].map(({ name }) => name).sort();
  const revision = (before?.revision ?? 0) + 1;
  return {
    id: record.id,
    kind: 'put',
    record: { ...record, revision, by: status.servedBy.name, updatedMs: atMs, lostMembers },
    formerOwner: before?.by,
    events,
  };
};

/**
 * Selects the steps to write once there is a leader again. Only the loss of the quorum is recorded, because the other
 * facts were outdated. If only this replica was partitioned, the incident is kept just to resolve its alerts.
 */
export const filterStepsWithoutLeader = (steps: readonly IncidentStep[], wasPartitioned: boolean): IncidentStep[] =>
  steps.flatMap((step): IncidentStep[] => {
    if (step.kind === 'notify') return [step];
    if (step.record.scope.key !== QUORUM_KEY) return [];
    if (!wasPartitioned) return [step];
    return steps.some(({ kind, id }) => kind === 'notify' && id === step.id) ? [{ ...step, events: [] }] : [];
  });
