/** Splits the failing health checks and the outages of VMs into problems, each of which is about one part. */

import type { Member } from '../cluster/member';
import { buildHealthCheck, HEALTH_CHECKS, type HealthCheckCode, type PublishedFacts } from '../health/catalog';
import type { Cause, NextStep } from '../health/cause';
import type { HealthCheck } from '../health/health-check';
import type { NodeHealth } from '../health/health-view';
import { describePart, hasKind, type Part, type Placement, type Topology, toPart } from '../health/parts';
import { compareNatural } from '../text/natural-order';

/** A VM that should run and does not. `host` is where it failed, even if it is already starting on another host. */
export type VmOutage = {
  readonly vm: string;
  readonly host: string;
  readonly state: 'down' | 'stalled' | 'unknown';
  readonly ha: boolean;
  readonly pools: readonly string[];
};

/** What the daemon's modules report in addition to the facts of the health checks. */
export type IncidentFacts = Topology & {
  readonly outages: readonly VmOutage[];
  /** The recent failovers. `atMs` is the time at which the VM ran again. */
  readonly restarts: readonly Readonly<Record<'vm' | 'from' | 'node', string> & { atMs: number }>[];
};
export const NO_INCIDENT_FACTS: IncidentFacts = { outages: [], restarts: [], storageHosts: [], storagePools: [] };

export type Evidence = IncidentFacts & {
  /** The failing checks that are not advice. */
  readonly checks: readonly HealthCheck[];
  readonly published: Partial<PublishedFacts>;
  readonly nodes: readonly NodeHealth[];
  readonly members: readonly Pick<Member, 'name' | 'isSelf' | 'lastContactAt'>[];
  /** The name of the replica that has collected the evidence. */
  readonly self: string;
  readonly isLeader: boolean;
};

/** `item` is the problem's entry in the list of a published check. Other checks are complete. */
type Source = { readonly code: HealthCheckCode; readonly outage?: VmOutage | undefined } & (
  | { readonly check: HealthCheck }
  | { readonly item: unknown }
);

export type Problem = Source &
  Required<Pick<Placement, 'part' | 'needs' | 'isDirect' | 'isEffect' | 'graceMs'>> & {
    /** Identifies the cause that the problem is, unless another one explains it. */
    readonly key: string;
    readonly cause: Cause;
    readonly hosts: readonly string[];
    /** A lower rank is a better diagnosis. */
    readonly rank: number;
    readonly title: string | undefined;
    readonly nextStep: Pick<NextStep, 'action' | 'target'> & Partial<Pick<NextStep, 'text'>>;
    /** When this replica first saw the part fail, in Unix milliseconds. */
    readonly sinceMs: number;
    /** The earliest time at which the failure can have started. */
    readonly earliestMs: number;
  };

const GRACE_MS = 3_000;

/**
 * Returns the problems, the best diagnosis first.
 *
 * @param getSinceMs - Returns since when this replica has seen a part fail without interruption.
 */
export const listProblems = (evidence: Evidence, getSinceMs: (part: Part) => number): Problem[] => {
  const outages = new Map(listOutages(evidence).map((outage) => [toOutagePart(outage), outage]));
  const placed = evidence.checks.flatMap((check) => placeCheck(check, evidence));
  const checked = new Set(placed.map(([, { part }]) => part));
  for (const [part, item] of outages) if (!checked.has(part)) placed.push([{ code: 'VM_UNAVAILABLE', item }, { part }]);
  return placed
    .map(([source, placement]) => {
      const outage = outages.get(placement.part);
      const needs = [...(placement.needs ?? []), ...(outage === undefined ? [] : listNeeds(outage, evidence))];
      const sinceMs = getSinceMs(placement.part);
      const earliestMs = findLastContactMs(source, evidence) ?? sinceMs - describePart(placement.part).detectionMs;
      return { ...toProblem({ ...source, outage }, { ...placement, needs }), sinceMs, earliestMs };
    })
    .sort(compareProblems);
};

/** The order is stable, because every change of an incident's text is written. */
export const compareProblems = (a: Problem, b: Problem): number => a.rank - b.rank || compareNatural(a.part, b.part);

/** Returns the checks of the problems. A published check lists only the items of these problems. */
export const toChecks = (problems: readonly Problem[]): HealthCheck[] =>
  [...Map.groupBy(problems, (it) => ('check' in it ? it.check : it.code))].map(([key, same]) =>
    typeof key === 'string'
      ? buildHealthCheck(key, same.flatMap((it) => ('item' in it ? [it.item] : [])) as never)
      : key,
  );

const placeCheck = (check: HealthCheck, evidence: Evidence): [Source, Placement][] => {
  const { code, subject } = check;
  // The outages are more complete than this check's list.
  if (code === 'VM_UNAVAILABLE') return [];
  const { about, aboutItem } = HEALTH_CHECKS[code];
  const items: readonly unknown[] | undefined = evidence.published[code as keyof PublishedFacts];
  if (aboutItem !== undefined && items !== undefined)
    return items.map((item) => [{ code, item }, aboutItem(item as never, items as never)]);
  const placement = about?.(check) ?? { part: toPart('other', code, subject) };
  return [[{ code, check }, isOwnView(placement, check, evidence) ? toOwnView(placement, check, evidence) : placement]];
};

/** Only the lease of a node shows that a host is down. Otherwise, a follower may have lost only its own link to it. */
const isOwnView = ({ part, isDirect }: Placement, { subject }: HealthCheck, { isLeader, self, nodes }: Evidence) =>
  !isLeader &&
  subject !== self &&
  (hasKind(part, 'host') ? nodes.every(({ name }) => name !== subject) : hasKind(part, 'replica') && !isDirect);

const toOwnView = ({ graceMs = GRACE_MS }: Placement, { subject }: HealthCheck, { self }: Evidence): Placement => ({
  part: toPart('replica', subject),
  graceMs,
  title: `${self} cannot reach the host ${subject}.`,
});

export const getLastContactMs = ({ lastContactAt, isSelf }: Evidence['members'][number]): number | null =>
  lastContactAt === null || isSelf ? null : Date.parse(lastContactAt);

const findLastContactMs = (source: Source, { members }: Evidence): number | null => {
  if (source.code !== 'MEMBER_UNREACHABLE' || !('check' in source)) return null;
  const member = members.find(({ name }) => name === source.check.subject);
  return member === undefined ? null : getLastContactMs(member);
};

const toProblem = (source: Source, placement: Placement) => {
  const { part, needs = [], isDirect = false, isEffect = false, graceMs = GRACE_MS, title } = placement;
  const { rank, identity } = describePart(part);
  const subject = 'check' in source ? source.check.subject : null;
  const cause = placement.cause ?? identity?.cause ?? { kind: 'cluster', name: subject ?? 'cluster' };
  const key = identity ? (identity.key ?? `${cause.kind}/${cause.name}`) : `check/${source.code}/${subject ?? ''}`;
  const { action = 'show-help', target = source.code } = identity ?? {};
  return {
    ...source,
    ...{ part, needs, isDirect, isEffect, graceMs, title, key, cause },
    hosts: identity?.hosts ?? [],
    rank: 2 * rank + Number(!isDirect),
    nextStep: { action, target, ...placement.nextStep },
  };
};

const toOutagePart = ({ vm, state }: VmOutage): Part => toPart(state === 'stalled' ? 'stall' : 'vm', vm);

/** A guest waits for every copy of its data, but it stops only if its own host loses the pool. */
const listNeeds = ({ vm, host, state, pools }: VmOutage, { storagePools }: Topology): Part[] => [
  toPart('node', host),
  ...pools.flatMap((pool) => [toPart('pool', pool), toPart('pool', pool, host)]),
  ...(pools.some((pool) => storagePools.includes(pool))
    ? [toPart('ceph', host), ...(state === 'stalled' ? [toPart('storage-members')] : [])]
    : []),
  toPart('stall', vm),
];

/** The last report of a VM on a silent node is outdated. The VM is down if its host is, and may otherwise still run. */
const listOutages = ({ outages, nodes, checks }: Evidence): VmOutage[] => {
  const silent = new Map(
    nodes.flatMap(({ name: host, vms }) => {
      const isDown = checks.some(({ code, subject }) => code === 'HOST_DOWN' && subject === host);
      const state = isDown ? 'down' : 'unknown';
      return vms.map(({ name: vm, ha }): [string, VmOutage] => [vm, { vm, host, state, ha, pools: [] }]);
    }),
  );
  const known = outages.filter(({ state, vm }) => state === 'down' || !silent.has(vm));
  for (const { vm } of known) silent.delete(vm);
  return [...known, ...silent.values()];
};
