/** Decides when a silent host is power-cycled through its BMC. See DESIGN.md in the daemon's `hosts/fencing`. */

import { isUp, type Member } from '../cluster/member';
import { votesNeeded } from '../cluster/quorum';
import type { ProbingNode } from '../nodes/network-faults';
import { isTrustedNode } from '../nodes/node-trust';
import { HOUR_MS } from '../units';

export const FENCING_KIND = 'host.fence';
const SILENCE_MS = 300_000;
/** After a longer time between two observations, the host may have been rebooted in between. */
const MAX_GAP_MS = 120_000;
/** More hung hosts have a common cause. The engine keeps more ended operations than this, so none is overlooked. */
const MAX_CYCLES_PER_HOUR = 3;

/** What the leader knows about a host that runs VMs. */
export type FencingView = {
  readonly name: string;
  /** The cluster time, in Unix milliseconds. */
  readonly nowMs: number;
  /** True if an administrator has enabled automatic power cycles for the host. */
  readonly isAutomatic: boolean;
  readonly isDrained: boolean;
  /** True if the host has announced a reboot or a shutdown, and has not started again. */
  readonly isShuttingDown: boolean;
  /** True during the hold after a restore, and while HA is suspended. */
  readonly isOnHold: boolean;
  /** True if the host has HA claims without a lease. Ceph then still hears the host, or no takeover has worked. */
  readonly hasClaims: boolean;
  readonly members: readonly Pick<Member, 'maintenance' | 'name' | 'phase' | 'role'>[];
  readonly nodes: readonly ProbingNode[];
  /** Null without replicated storage. `runningHosts` is null if Ceph does not respond. */
  readonly ceph: { readonly hosts: readonly string[]; readonly runningHosts: readonly string[] | null } | null;
  /** The open and the recent operations. `endedAtMs` is null for an open one. */
  readonly operations: readonly {
    readonly kind: string;
    readonly group: string;
    readonly subject: { readonly type: string; readonly name: string } | null;
    readonly endedAtMs: number | null;
  }[];
};

/**
 * Returns true if the control plane or the storage hears the host. Pings count only for a host without Ceph daemons,
 * because the kernel of a hung host can still reply.
 */
export const isHostHeard = ({ name, members, nodes, ceph }: FencingView): boolean => {
  if (nodes.some((node) => node.name === name && node.isAlive)) return true;
  if (members.some((member) => member.name === name && isUp(member))) return true;
  if (ceph?.hosts.includes(name)) return ceph.runningHosts?.includes(name) === true;
  const getsReplies = ({ probedHosts, linkFaults = [] }: ProbingNode): boolean =>
    probedHosts?.management.includes(name) === true &&
    !linkFaults.some(({ host, network, fault }) => host === name && network === 'management' && fault === 'down');
  return nodes.some((node) => node.isAlive && isTrustedNode(node) && getsReplies(node));
};

/** The host's etcd member can still vote while its daemon hangs, so a working quorum is not enough. */
const lacksQuorumWithout = ({ name, members }: FencingView): boolean => {
  const voters = members.filter(({ role }) => role === 'voter');
  return voters.filter((voter) => voter.name !== name && voter.phase === 'ready').length < votesNeeded(voters.length);
};

const isInMaintenance = ({ name, isDrained, members }: FencingView): boolean =>
  isDrained || members.some((member) => member.name === name && member.maintenance !== null);

/** An operation on this host also counts shortly after its end, because it may have started a boot. */
const isInOperation = ({ name, nowMs, operations }: FencingView): boolean =>
  operations.some(({ kind, group, subject, endedAtMs }) => {
    const isOnHost = subject?.type === 'host' && subject.name === name;
    if (endedAtMs !== null) return isOnHost && Math.abs(nowMs - endedAtMs) < MAX_GAP_MS;
    return isOnHost || kind === FENCING_KIND || group === 'hosts' || group === 'shutdown';
  });

const isRateLimited = ({ name, nowMs, operations }: FencingView): boolean => {
  const cycles = operations.filter(
    ({ kind, endedAtMs }) => kind === FENCING_KIND && Math.abs(nowMs - (endedAtMs ?? nowMs)) < HOUR_MS,
  );
  return cycles.length >= MAX_CYCLES_PER_HOUR || cycles.some(({ subject }) => subject?.name === name);
};

/** Returns why the host must not be power-cycled, as the end of a sentence with "because", or null if it may be. */
export const findFencingBlocker = (view: FencingView): string | null => {
  if (!view.isAutomatic) return 'automatic power cycles are disabled for the host';
  if (isHostHeard(view)) return 'the host responds';
  if (view.hasClaims || view.ceph?.runningHosts === null) return 'the host may still use the storage';
  if (lacksQuorumWithout(view)) return 'the other hosts have no quorum';
  if (view.isOnHold) return 'the cluster is on hold, or HA is suspended';
  if (isInMaintenance(view)) return 'the host is in maintenance';
  if (view.isShuttingDown) return 'the host is shutting down';
  if (isInOperation(view)) return 'another operation is in progress';
  if (isRateLimited(view)) return 'the limit of power cycles for one hour is reached';
  return null;
};

/** An observation of a host that is on and has no blocker. `atMs` is monotonic. `contact` changes with each contact. */
type Observation = { readonly atMs: number; readonly contact: string };
/** An unbroken series of such observations. */
export type Silence = Observation & { readonly sinceMs: number; readonly isDue: boolean };

/** Adds an observation to the series, or starts a new series. The power cycle is due after five minutes. */
export const extendSilence = (before: Silence | undefined, { atMs, contact }: Observation): Silence => {
  const isUnbroken = before?.contact === contact && atMs - before.atMs <= MAX_GAP_MS;
  const sinceMs = isUnbroken ? before.sinceMs : atMs;
  return { atMs, contact, sinceMs, isDue: atMs - sinceMs >= SILENCE_MS };
};
