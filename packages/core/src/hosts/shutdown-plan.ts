/** The decisions of a cluster shutdown. See DESIGN.md in the daemon's `modules/hosts/shutdown`. */

import { DEFAULT_PROJECT } from '../resources/metadata';
import { groupByProject } from '../vms/start-order';
import type { ProcessState } from '../vms/vm';
import { type ClusterShutdown, MAX_LISTED_VMS, type ShutdownPlan } from './shutdown';

/** A VM that has a process. */
export type RunningGuest = {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  readonly project: string;
  readonly startOrder: number;
  readonly state: ProcessState;
};

/** How long a guest is powered off again and again before it counts as failed. */
export const FORCE_STOP_MS = 15_000;
/** A replica takes over when the coordinator has written nothing for this long. */
const TAKE_OVER_MS = 8_000;
/** After this time without a write, no replica is left that would take over. */
const ABANDONED_MS = 20_000;
/** A shutdown whose last write is older than this powers nothing off, because the hosts may have booted since. */
const OUTDATED_MS = 120_000;

type Progress = Pick<ClusterShutdown, 'phase'> & { readonly coordinator: string; readonly updatedAtMs: number };
type Observer = {
  readonly name: string;
  /** True if this process was already running when the shutdown was requested. */
  readonly isWitness: boolean;
  /** How long this process has seen no write of the shutdown, by its monotonic clock. */
  readonly quietMs: number;
  readonly nowMs: number;
};

/** Returns true if the shutdown has not been written for so long that it must not continue. */
export const isOutdated = ({ updatedAtMs }: Pick<Progress, 'updatedAtMs'>, nowMs: number): boolean =>
  nowMs - updatedAtMs > OUTDATED_MS;

/** Decides what a replica does about a shutdown in one of the `stopping` phases. `end` starts the VMs again. */
export const decideShutdownRole = (
  shutdown: Progress,
  { name, isWitness, quietMs, nowMs }: Observer,
): 'wait' | 'coordinate' | 'power-off' | 'end' => {
  if (!isWitness || isOutdated(shutdown, nowMs) || quietMs > OUTDATED_MS)
    return quietMs > ABANDONED_MS ? 'end' : 'wait';
  if (shutdown.phase === 'stopping-replicas') return 'power-off';
  return shutdown.coordinator === name || quietMs > TAKE_OVER_MS ? 'coordinate' : 'wait';
};

type Group = NonNullable<ClusterShutdown['currentGroup']>;
type GuestFields = Pick<ClusterShutdown, 'currentGroup' | 'deadline' | 'forcedVms' | 'requestedAt'> & {
  readonly projectGroups?: (Group & { readonly project: string })[] | undefined;
};
type GuestStep =
  | { readonly kind: 'done'; readonly failedVms: string[] }
  | {
      readonly kind: 'stop';
      readonly guests: readonly RunningGuest[];
      /** The guests to power off. `guests` are those that get a shutdown request. */
      readonly forced: readonly RunningGuest[];
      readonly changes: Omit<GuestFields, 'deadline' | 'requestedAt'>;
    };

/**
 * Plans one round of the phase `stopping-vms`. The projects stop concurrently, each from its highest start order to its
 * lowest. Each group gets an equal share of its project's remaining time. During the first half of the phase, `default`
 * also waits for the later guests of other projects. The phase ends at most `FORCE_STOP_MS` after the deadline.
 */
export const planGuestStep = (shutdown: GuestFields, running: readonly RunningGuest[], nowMs: number): GuestStep => {
  const { currentGroup, forcedVms } = shutdown;
  const deadlineMs = Date.parse(shutdown.deadline);
  if (running.length === 0) {
    // A VM that is just starting or rebooting has no process for a moment, so a second round confirms the result.
    if (currentGroup === null) return { kind: 'done', failedVms: [] };
    return { kind: 'stop', guests: [], forced: [], changes: { currentGroup: null, forcedVms } };
  }
  if (nowMs > deadlineMs + FORCE_STOP_MS) return { kind: 'done', failedVms: listNames([], running) };
  const isFirstHalf = nowMs < (Date.parse(shutdown.requestedAt) + deadlineMs) / 2;
  const steps = [...groupByProject(running, (guest) => guest)].flatMap(([project, own]) => {
    const previous = currentGroup && (shutdown.projectGroups?.find((group) => group.project === project) ?? null);
    const next = chooseGroup({ currentGroup: previous, deadlineMs }, own, nowMs);
    const isLater = (guest: RunningGuest): boolean => guest.project !== project && guest.startOrder > next.startOrder;
    const group = project === DEFAULT_PROJECT && isFirstHalf && running.some(isLater) ? previous : next;
    if (group === null) return [];
    const due = own.filter(({ startOrder }) => nowMs >= deadlineMs || startOrder >= group.startOrder);
    return { group: { ...group, project }, due, isForced: nowMs >= Math.min(deadlineMs, Date.parse(group.deadline)) };
  });
  const guests = steps.flatMap(({ due, isForced }) => (isForced ? [] : due));
  const forced = steps.flatMap(({ due, isForced }) => (isForced ? due : []));
  const projectGroups = steps.map(({ group }) => group);
  const { startOrder, deadline } = projectGroups.reduce((a, b) => (b.startOrder > a.startOrder ? b : a));
  const changes = { currentGroup: { startOrder, deadline }, projectGroups, forcedVms: listNames(forcedVms, forced) };
  return { kind: 'stop', guests, forced, changes };
};

const chooseGroup = (
  { currentGroup, deadlineMs }: Pick<GuestFields, 'currentGroup'> & { readonly deadlineMs: number },
  running: readonly RunningGuest[],
  nowMs: number,
): Group => {
  const orders = [...new Set(running.map(({ startOrder }) => startOrder))];
  const later = orders.filter((order) => currentGroup === null || order < currentGroup.startOrder);
  if (currentGroup !== null) {
    const hasTime = nowMs <= Date.parse(currentGroup.deadline) + FORCE_STOP_MS;
    if (later.length === 0 || (hasTime && orders.includes(currentGroup.startOrder))) return currentGroup;
  }
  const shareMs = Math.max(0, deadlineMs - nowMs) / later.length;
  return { startOrder: Math.max(...later), deadline: new Date(nowMs + shareMs).toISOString() };
};

const listNames = (names: readonly string[], guests: readonly RunningGuest[]): string[] =>
  [...new Set([...names, ...guests.map(({ name }) => name)])].slice(0, MAX_LISTED_VMS);

/** Lists the steps of a plan in their order, for the CLI and the dashboard. */
export const listShutdownSteps = ({ groups, hosts }: ShutdownPlan): string[] => {
  const guestSteps = groups.map(({ startOrder, count, vms }) => {
    const more = count > vms.length ? ` and ${count - vms.length} more` : '';
    return `Shut down the guests with start order ${startOrder}: ${vms.join(', ')}${more}`;
  });
  const hostSteps = [false, true].flatMap((isReplica) => {
    const selected = hosts.filter((host) => host.isReplica === isReplica && host.isOnline && host.problem === null);
    const names = selected.map(({ name }) => name).join(', ');
    return names === '' ? [] : [`Power off the ${isReplica ? 'replicas' : 'nodes'}: ${names}`];
  });
  return [...guestSteps, ...hostSteps];
};

const OUTCOME_TEXTS = {
  'powered-on': 'The cluster was powered on again.',
  canceled: 'The shutdown was canceled.',
  interrupted: 'The control plane hosts stopped before the shutdown was complete.',
  failed: 'The shutdown failed, because a guest or a control plane host could not be powered off.',
} satisfies Record<NonNullable<ClusterShutdown['outcome']>, string>;

/** Describes the progress of a shutdown in whole sentences, for the CLI, the dashboard and events. */
export const describeShutdown = (shutdown: ClusterShutdown): string => {
  const { phase, currentGroup, remainingVms, awaitedNodes, outcome } = shutdown;
  if (phase === 'stopping-nodes') return 'Powering off the hosts.';
  if (phase === 'stopping-replicas') return 'Powering off the control plane hosts. The cluster stops responding now.';
  if (phase === 'finished' && outcome === null) return 'The shutdown was interrupted.';
  if (outcome === null)
    return currentGroup === null
      ? 'Shutting down the guests.'
      : `Shutting down the guests with start order ${currentGroup.startOrder}. VMs still running: ${remainingVms}.`;
  if (phase === 'finished') return OUTCOME_TEXTS[outcome];
  const waiting = awaitedNodes.length === 0 ? '' : ` Waiting for these hosts: ${awaitedNodes.join(', ')}.`;
  return `${OUTCOME_TEXTS[outcome]} The VMs are starting in their order.${waiting}`;
};

/** Lists what has gone wrong in a shutdown, one sentence per item. */
export const listShutdownProblems = ({ forcedVms, failedVms, failedHosts }: ClusterShutdown): string[] => [
  ...(forcedVms.length === 0 ? [] : [`These guests did not shut down in time: ${forcedVms.join(', ')}.`]),
  ...(failedVms.length === 0 ? [] : [`These VMs could not be powered off: ${failedVms.join(', ')}.`]),
  ...failedHosts.map(({ name, error }) => `Host ${name} did not confirm its power-off: ${error}.`),
];
