/** Groups the problems by their cause, and finds the incident of each group. See DESIGN.md in the daemon's `alerts`. */

import { describePart, findAffected, hasKind, type Part, QUORUM_KEY, type Topology } from '../health/parts';
import type { Downtime } from './downtime';
import { compareProblems, type Problem } from './problems';
import { type IncidentRecord, isWithin, RELAPSE_MS } from './record';

/** One cause with everything that it explains. */
export type Diagnosis = {
  /** The best diagnosis first. The list is empty if no symptom remains. */
  readonly problems: readonly Problem[];
  /** The incidents that have this cause. The first one continues, and the others are duplicates. */
  readonly incidents: readonly IncidentRecord[];
  /** An outage of the control plane that no incident has recorded yet. */
  readonly downtime?: Downtime;
  /** Returns true if the part has failed, or runs on one that has. Parts that have just recovered count too. */
  readonly isAffected: (part: Part) => boolean;
};

type Input = {
  readonly problems: readonly Problem[];
  readonly incidents: readonly IncidentRecord[];
  readonly topology: Topology;
  /** The latest outage of the control plane, or null. */
  readonly downtime: Downtime | null;
  readonly nowMs: number;
};

type Group = {
  problems: Problem[];
  incidents: IncidentRecord[];
  downtime?: Downtime;
  /** Derived from the other fields. `update` discards it. */
  reach?: Reach | undefined;
};
/** `earliestMs` is the earliest time at which the cause can have started. `isFailing` ignores the parts that have recovered. */
type Reach = Record<'isAffected' | 'isFailing', (part: Part) => boolean> & { readonly earliestMs: number };

/** A part explains new symptoms for this long after it has recovered, because what runs on it needs time to return. */
export const AFTERMATH_MS = 60_000;
/** For this long, a better diagnosis takes over an incident. Later, it shows a new fault, which needs its own alert. */
const DIAGNOSIS_MS = 120_000;
/** A host can lose its storage, or hang, some seconds before its last response. */
export const CONTACT_MARGIN_MS = 15_000;
/** A shorter time without a leader is an election or a restart, unless a replica has reported it as a lost quorum. */
const MIN_DOWNTIME_MS = 15_000;

/** Returns one diagnosis for each cause and each open incident. Every problem is in exactly one. */
export const diagnose = (input: Input): Diagnosis[] => {
  const groups: Group[] = input.incidents
    .filter(({ untilMs }) => untilMs === null)
    .sort(byPrecedence)
    .map((incident) => ({ problems: [], incidents: [incident] }));
  const owners = new Map(
    groups.toReversed().flatMap((group) => listParts(group, (atMs) => atMs === null).map((part) => [part, group])),
  );
  const newProblems = input.problems.filter(({ part }) => !owners.has(part));
  for (const problem of input.problems) owners.get(problem.part)?.problems.push(problem);
  placeDowntime(groups, input);
  // Problems of the same rank do not explain each other, so thousands of VMs need only one update of the groups.
  for (const sameRank of Map.groupBy(newProblems, ({ rank }) => rank).values()) {
    for (const problem of sameRank) {
      const group = owners.get(problem.part) ?? findGroup(groups, problem, input) ?? addGroup(groups);
      group.problems.push(problem);
      owners.set(problem.part, group);
    }
    groups.forEach(update);
  }
  const diagnoses = mergeGroups(groups, input).map((group) => ({ ...group, ...getReach(group, input) }));
  // Without a quorum, only the state of the replicas is current.
  const lost = diagnoses.find(({ problems }) => problems[0]?.key === QUORUM_KEY);
  if (lost === undefined) return diagnoses;
  return [{ ...lost, problems: lost.problems.filter(({ part }) => hasKind(part, 'quorum', 'replica')) }];
};

const byPrecedence = (a: IncidentRecord, b: IncidentRecord): number =>
  Object.keys(b.notified).length - Object.keys(a.notified).length || a.openedMs - b.openedMs;

const listParts = ({ incidents }: Group, isWanted: (recoveredAtMs: number | null) => boolean): Part[] =>
  incidents.flatMap(({ parts = {} }) => Object.entries(parts).flatMap(([part, atMs]) => (isWanted(atMs) ? part : [])));

const addGroup = (groups: Group[]): Group => {
  const group = { problems: [], incidents: [] };
  groups.push(group);
  return group;
};

const update = (group: Group): void => {
  group.problems.sort(compareProblems);
  group.reach = undefined;
};

const getReach = (group: Group, { topology, nowMs }: Input): Reach => {
  if (group.reach !== undefined) return group.reach;
  const { problems, incidents, downtime } = group;
  const failing = problems.map(({ part }) => part);
  const recent = listParts(group, (atMs) => atMs === null || isWithin(AFTERMATH_MS, atMs, nowMs));
  // Each problem about the cause limits how early it can have started.
  const limits = problems.flatMap(({ key, earliestMs }) => (key === problems[0]?.key ? earliestMs : []));
  group.reach = {
    isFailing: findAffected(failing, topology),
    isAffected: findAffected([...failing, ...recent, ...(downtime ? ['quorum'] : [])], topology),
    earliestMs: Math.min(
      limits.length > 0 ? limits.reduce((a, b) => Math.max(a, b)) : nowMs,
      downtime?.sinceMs ?? nowMs,
      ...incidents.map(({ sinceMs }) => sinceMs),
    ),
  };
  return group.reach;
};

const dependsOn = (isFailed: Reach['isFailing'], { part, needs }: Pick<Problem, 'part' | 'needs'>): boolean =>
  isFailed(part) || needs.some(isFailed);

const mayFollow = (earliestMs: number, { part, sinceMs }: Pick<Problem, 'part' | 'sinceMs'>): boolean =>
  sinceMs >= earliestMs - (describePart(part).isInfrastructure || hasKind(part, 'stall') ? CONTACT_MARGIN_MS : 0);

/** Returns true if the incident's cause lasts at `atMs`, or has ended so recently that its return is the same outage. */
const isSameOutage = ({ scope, parts }: IncidentRecord, atMs: number): boolean => {
  const recoveredAtMs = scope.part === undefined ? null : parts?.[scope.part];
  return recoveredAtMs === null || (recoveredAtMs !== undefined && atMs - recoveredAtMs < RELAPSE_MS);
};

const isYoung = ({ incidents }: Group, nowMs: number): boolean =>
  incidents.every(({ openedMs }) => isWithin(DIAGNOSIS_MS, openedMs, nowMs));

/** Returns the group of a problem that no incident has yet. */
const findGroup = (groups: readonly Group[], problem: Problem, input: Input): Group | undefined => {
  const { key, isDirect } = problem;
  const hasSameCause = ({ problems, incidents }: Group): boolean =>
    problems[0]?.key === key || incidents.some((it) => it.scope.key === key && isSameOutage(it, input.nowMs));
  // Of several explanations, the best is one that still lasts, and then the latest.
  const [explaining] = groups
    .map((group) => ({ group, ...getReach(group, input) }))
    .filter(({ isAffected, earliestMs }) => mayFollow(earliestMs, problem) && dependsOn(isAffected, problem))
    .sort(
      (a, b) =>
        Number(dependsOn(b.isFailing, problem)) - Number(dependsOn(a.isFailing, problem)) ||
        b.earliestMs - a.earliestMs,
    );
  const same = groups.find(hasSameCause);
  const found = isDirect ? (same ?? explaining?.group) : (explaining?.group ?? same);
  if (found !== undefined || problem.cause.kind !== 'vm') return found;
  // VMs that fail together without a known cause probably have the same one.
  const isAboutVms = ({ problems, incidents }: Group) =>
    (incidents[0]?.summary ?? problems[0])?.cause.kind === 'vm' && problems.length > 0;
  return groups.find((group) => isAboutVms(group) && isYoung(group, input.nowMs));
};

/** Gives a new outage of the control plane to the incident that has seen it begin, or else to a new group. */
const placeDowntime = (groups: Group[], { downtime, incidents, nowMs }: Input): void => {
  if (downtime === null || !isWithin(AFTERMATH_MS, downtime.untilMs, nowMs)) return;
  if (incidents.some((incident) => hasRecorded(incident, downtime))) return;
  const group = groups.find(
    ({ incidents: [it] }) => it !== undefined && isAboutCluster(it) && isSameOutage(it, downtime.sinceMs),
  );
  const regainedAtMs = group?.incidents[0]?.parts?.['quorum'];
  const wasReported = regainedAtMs === null || (regainedAtMs ?? 0) > downtime.sinceMs;
  if (wasReported || downtime.untilMs - downtime.sinceMs >= MIN_DOWNTIME_MS)
    (group ?? addGroup(groups)).downtime = downtime;
};

const isAboutCluster = ({ scope }: IncidentRecord): boolean => scope.key.startsWith('cluster/');

/** Returns true if the incident already covers this outage of the control plane. */
export const hasRecorded = (incident: IncidentRecord, { sinceMs, untilMs }: Downtime): boolean => {
  const endMs = incident.downtimes?.untilMs ?? (isAboutCluster(incident) ? incident.untilMs : null);
  return endMs !== null && endMs > sinceMs && incident.sinceMs < untilMs;
};

/** Adds each young group to a better diagnosis that explains it. A lost quorum stays apart, because it is written later. */
const mergeGroups = (groups: readonly Group[], input: Input): Group[] => {
  const getRank = ({ problems, incidents }: Group): number =>
    Math.min(problems[0]?.rank ?? Number.MAX_SAFE_INTEGER, ...incidents.map(({ summary }) => summary.rank));
  const merged: Group[] = [];
  for (const group of groups.toSorted((a, b) => getRank(a) - getRank(b))) {
    const [incident] = group.incidents;
    const [best] = group.problems;
    const part = incident?.scope.part;
    const cause = part === undefined || best?.rank === getRank(group) ? best : { part, needs: [] };
    const sinceMs = incident?.sinceMs ?? best?.sinceMs;
    const explainsGroup = (other: Group): boolean => {
      if (cause === undefined || sinceMs === undefined || getRank(other) >= getRank(group)) return false;
      const { isFailing, earliestMs } = getReach(other, input);
      const mayTakeOver = incident === undefined || other.problems[0]?.key !== QUORUM_KEY;
      return mayTakeOver && mayFollow(earliestMs, { ...cause, sinceMs }) && dependsOn(isFailing, cause);
    };
    const better = isYoung(group, input.nowMs) ? merged.find(explainsGroup) : undefined;
    if (better === undefined) merged.push(group);
    else {
      better.incidents = [...better.incidents, ...group.incidents].sort(byPrecedence);
      better.problems = [...better.problems, ...group.problems];
      update(better);
    }
  }
  return merged;
};
