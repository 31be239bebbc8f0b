/** Decides which incidents one replica opens, updates and ends. See DESIGN.md in the daemon's `alerts` directory. */
import type { ClusterStatus } from '../api/cluster';
import { isUp, type Member } from '../cluster/member';
import { findRestartingOperations } from '../health/safety';
import { type Evidence, QUORUM_KEY } from './causes';
import type { Diagnosis } from './diagnose';
import {
  describeRestarts,
  type IncidentRecord,
  type IncidentStep,
  isWithin,
  SETTLE_MS,
  type StepEvent,
} from './record';

type Status = Pick<ClusterStatus, 'healthChecks' | 'leaderId' | 'members' | 'servedBy'>;

/** What one replica knows when it plans steps. */
export type PlanView = {
  readonly nowMs: number;
  readonly status: Status;
  /** Whether the local etcd member has a leader, so that writes are possible. */
  readonly hasLeader: boolean;
  /** How long this replica has been tracking incidents. */
  readonly uptimeMs: number;
  readonly incidents: readonly IncidentRecord[];
  readonly restarts: Evidence['restarts'];
  /** What Quorate has recently done to a host, or without one to the replicated storage, one sentence each. */
  readonly actions: readonly { readonly atMs: number; readonly text: string; readonly host: string | null }[];
  /** Returns for how long this replica has had a diagnosis with this key. */
  readonly getObservedMs: (key: string) => number;
  /** Returns an unused ID. Replicas that have the same records get the same ID for a key. */
  readonly createId: (key: string) => string;
};

const GRACE_MS = 3_000;
/** A normal election takes less time. */
const ELECTION_GRACE_MS = 5_000;
/** A replica that an operation restarts is back within this time. A shorter load peak is not an incident either. */
const LONG_GRACE_MS = 60_000;
/** A Ceph daemon that has crashed, has frozen or is restarted on request is also back within that time. */
const PASSING_CODES = [
  'REPLICAS_SLOW',
  'STORAGE_DISK_DOWN',
  'STORAGE_MONITOR_DOWN',
  'STORAGE_DEGRADED',
  'STORAGE_CEPH_WARNING',
];
/** The other replicas leave the reporter this much time, unless the problem is their own. */
const FOLLOWER_DELAY_MS = 10_000;
/** Keeps two replicas that both consider themselves the reporter from taking an incident back and forth in a loop. */
const TAKEOVER_MS = 5_000;
/** A replica that has just started lacks the facts of some checks, so it ends no incident. */
const WARM_UP_MS = 30_000;
const MAX = { vms: 500, checks: 20, actions: 4, firstEntries: 10, lastEntries: 30 };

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
  const continuing = new Set(diagnoses.map(({ incidents }) => incidents[0]));
  const duplicates = new Set(diagnoses.flatMap(({ incidents }) => incidents.slice(1)));
  const mayEnd = (incident: IncidentRecord): boolean =>
    incident.untilMs === null &&
    !continuing.has(incident) &&
    view.hasLeader &&
    (duplicates.has(incident)
      ? chooseReporter(view.status) === view.status.servedBy.name
      : isResponsibleFor(incident, view.status) && (view.uptimeMs >= WARM_UP_MS || incident.scope.key === QUORUM_KEY));
  return [
    ...diagnoses.flatMap((diagnosis) => planUpdate(view, diagnosis)),
    ...view.incidents.filter(mayEnd).map((before) => {
      const record = { ...before, vms: [], untilMs: Math.round(view.nowMs), isMerged: duplicates.has(before) };
      return toStep(view, { before, record });
    }),
  ];
};

const planUpdate = (view: PlanView, diagnosis: Diagnosis): IncidentStep[] => {
  const { status, nowMs } = view;
  const [before] = diagnosis.incidents;
  const isReporter = chooseReporter(status) === status.servedBy.name;
  if (before?.untilMs === null) {
    const isOwner = before.by === status.servedBy.name;
    if (!isOwner && (!isReporter || isWithin(TAKEOVER_MS, before.updatedMs, nowMs))) return [];
  } else if (!(before !== undefined && isReporter) && !mayOpen(view, diagnosis, isReporter)) return [];
  const step = toStep(view, { before, record: buildRecord(view, diagnosis), checks: diagnosis.checks });
  return before !== undefined && toComparable(before) === toComparable(step.record) ? [] : [step];
};

/** The details of a check can change all the time, and are not worth a write. */
const toComparable = ({ by, current, checks, vms, restarts, actions, lostMembers, untilMs }: IncidentRecord): string =>
  JSON.stringify([
    [by, untilMs, current.severity, current.title, current.effect, current.nextStep.action, current.nextStep.target],
    [checks.map(({ code, subject }) => [code, subject]), vms, restarts.length, actions, lostMembers],
  ]);

const mayOpen = (view: PlanView, diagnosis: Diagnosis, isReporter: boolean): boolean => {
  const { scope, checks } = diagnosis;
  const { nowMs, status } = view;
  const observedMs = view.getObservedMs(scope.key);
  const graceMs = getGraceMs(view, diagnosis);
  if (isReporter || scope.key === QUORUM_KEY) return observedMs >= graceMs;
  // The reporter has ended an incident with this check, and this replica's facts may be older than that.
  const isOutdated = view.incidents.some(
    (incident) =>
      incident.untilMs !== null &&
      incident.untilMs > nowMs - observedMs &&
      isWithin(LONG_GRACE_MS, incident.untilMs, nowMs) &&
      incident.checks.some(({ code, subject }) => code === checks[0]?.code && subject === checks[0].subject),
  );
  const delayMs = checks[0]?.subject === status.servedBy.name ? GRACE_MS : FOLLOWER_DELAY_MS;
  return !isOutdated && observedMs >= graceMs + delayMs;
};

const getGraceMs = ({ status, hasLeader }: PlanView, { scope, description, checks, vms }: Diagnosis): number => {
  const { code } = description;
  if (!hasLeader && scope.key !== QUORUM_KEY) return ELECTION_GRACE_MS;
  if (vms.length > 0) return code === 'HOST_DOWN' ? 0 : GRACE_MS;
  if (description.severity === 'warning' && PASSING_CODES.includes(code)) return LONG_GRACE_MS;
  // A host that joins or returns starts its agent last.
  if (code === 'NODE_NOT_READY') return SETTLE_MS;
  if (scope.key !== QUORUM_KEY && description.cause.kind !== 'host') return GRACE_MS;
  if (findRestartingOperations(status.healthChecks).length > 0) return LONG_GRACE_MS;
  const lost = listLostMembers(status, checks);
  // Replicas that start together need time to find each other. Other members are unreachable after three seconds.
  if (lost.some(({ lastContactAt }) => lastContactAt === null)) return SETTLE_MS;
  return lost.some(({ isSelf }) => isSelf) ? GRACE_MS : 0;
};

const listLostMembers = ({ members }: Status, checks: Diagnosis['checks']): Member[] =>
  members.filter(({ name }) => checks.some(({ code, subject }) => code === 'MEMBER_UNREACHABLE' && subject === name));

const getLastContactMs = ({ lastContactAt, isSelf }: Member): number | null =>
  lastContactAt === null || isSelf ? null : Date.parse(lastContactAt);

const buildRecord = (view: PlanView, diagnosis: Diagnosis): IncidentRecord => {
  const { scope, description: current, isRecovering, checks, incidents } = diagnosis;
  const [before] = incidents;
  const nowMs = Math.round(view.nowMs);
  // A quorum is lost with the last of the members.
  const contacts = listLostMembers(view.status, checks).flatMap((member) => getLastContactMs(member) ?? []);
  const observedSinceMs = contacts.length > 0 ? Math.max(...contacts) : nowMs - view.getObservedMs(scope.key);
  const sinceMs = Math.round(before?.sinceMs ?? observedSinceMs);

  const isAffected = ({ vm, from }: PlanView['restarts'][number]): boolean =>
    scope.hosts.includes(from) || incidents.some(({ vms }) => vms.some(({ name }) => name === vm));
  const restarts = view.restarts
    .filter((restart) => restart.atMs >= sinceMs && isAffected(restart))
    .filter(({ vm }) => !before?.restarts.some((restart) => restart.vm === vm))
    .map(({ vm, node, atMs }) => ({ vm, node, afterMs: Math.round(atMs - sinceMs) }))
    .slice(0, MAX.vms - (before?.restarts.length ?? 0));
  // A frozen daemon can be restarted before Ceph's state shows the problem.
  const actions = view.actions
    .filter(({ host }) => (host === null ? scope.areas.includes('storage') : scope.hosts.includes(host)))
    .filter(({ atMs }) => atMs >= sinceMs - SETTLE_MS)
    .map(({ text }) => text);
  // A repeated action moves to the end, because the last sentence must describe the present.
  const allActions = [...(before?.actions ?? []), ...actions]
    .filter((text, index, all) => all.lastIndexOf(text) === index)
    .slice(-MAX.actions);
  const changes = [
    ...(current.title === before?.current.title ? [] : [current.title]),
    ...allActions.slice(allActions.indexOf(before?.actions.at(-1) ?? '') + 1),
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
    id: before?.id ?? view.createId(scope.key),
    revision: 1,
    by: view.status.servedBy.name,
    scope,
    current,
    isRecovering,
    summary: summarize(diagnosis),
    vms: diagnosis.vms.slice(0, MAX.vms).map(({ vm: name, state }) => ({ name, state })),
    checks: checks.slice(0, MAX.checks),
    restarts: [...(before?.restarts ?? []), ...restarts],
    actions: allActions,
    lostMembers: before?.lostMembers ?? [],
    timeline,
    sinceMs,
    openedMs: before?.openedMs ?? nowMs,
    updatedMs: nowMs,
    untilMs: null,
    isMerged: false,
    notified: before?.notified ?? {},
  };
};

const summarize = ({ description, rank, vms, isRecovering, incidents }: Diagnosis): IncidentRecord['summary'] => {
  const current = { ...description, rank, vmCount: vms.length };
  const before = incidents[0]?.summary ?? current;
  const best = !isRecovering && rank <= before.rank ? current : before;
  const isWorse = vms.length > before.vmCount || (vms.length === before.vmCount && best === current);
  const { effect, vmCount } = isWorse ? current : before;
  return { ...best, effect, vmCount, severity: before.severity === 'critical' ? 'critical' : current.severity };
};

type Change = {
  readonly before: IncidentRecord | undefined;
  readonly record: IncidentRecord;
  readonly checks?: Diagnosis['checks'];
};

/** Completes the record, and adds the events for the members and the quorum that were lost or have returned. */
const toStep = (view: PlanView, { before, record, checks = [] }: Change): IncidentStep & { kind: 'put' } => {
  const { status, incidents } = view;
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
      .filter((member) => !isTrackedAt(member, getLastContactMs(member) ?? atMs - SETTLE_MS))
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
    incident?.scope.key === QUORUM_KEY && incident.untilMs === null && !incident.isRecovering;
  if (isQuorumLost(record) && !isQuorumLost(before))
    events.push({
      type: 'quorum.lost',
      subject: 'cluster',
      detail: checks[0]?.evidence ?? '',
      atMs: before ? atMs : record.sinceMs,
    });
  if (isQuorumLost(before) && !isQuorumLost(record))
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
