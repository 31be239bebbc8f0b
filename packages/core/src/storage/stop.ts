/** Decides what replicated storage can do without some of its hosts, for host operations and failure predictions. */

import { votesNeeded } from '../cluster/quorum';
import { describeBypass } from './bypass';
import { type CephState, COPIES, type Osd } from './ceph';

/** The storage pool that refers to the Ceph cluster that Quorate runs. `state` is null if Ceph does not respond. */
export type ReplicatedPool = { readonly name: string; readonly state: CephState | null };

type Link = { readonly from: string; readonly to: string };

const isDown = ({ hasStarted, isUp }: Osd): boolean => hasStarted && !isUp;
const countHosts = (osds: readonly Osd[]): number => new Set(osds.map(({ host }) => host)).size;

/** Returns null while Ceph's statistics are missing or incomplete. */
const getKnownData = ({ data }: CephState): CephState['data'] => (data?.unknown === 0 ? data : null);

const keepsQuorum = ({ monitors }: CephState, without: readonly string[]): boolean =>
  monitors.filter(({ name, isInQuorum }) => isInQuorum && !without.includes(name)).length >=
  votesNeeded(monitors.length);

/** Lists Ceph's daemons on a host by their names in Ceph, such as "mon.n1" and "osd.2", except removed disks. */
export const listDaemons = ({ monitors, osds }: CephState, host: string): { name: string; isUp: boolean }[] => [
  ...monitors.filter(({ name }) => name === host).map(({ isInQuorum }) => ({ name: `mon.${host}`, isUp: isInQuorum })),
  ...osds
    .filter((osd) => osd.host === host && (osd.isUp || !osd.isRemoving))
    .map(({ id, isUp }) => ({ name: `osd.${id}`, isUp })),
];

/**
 * Returns one sentence for each reason why a host must not stop now. A host whose daemons are all down can stop. If the
 * list is empty and the host has an OSD that is up, the caller must also ask Ceph with `checkCephStop`.
 */
export const findStopBlockers = (state: CephState, host: string): string[] => {
  // No VM can use the storage before the pool exists.
  if (state.pool === null) return [];
  const monitorBlockers = keepsQuorum(state, [host])
    ? []
    : [`Ceph's monitors would lose their quorum without ${host}, and the VMs in replicated storage would hang.`];
  const hasWorkingDisk = state.osds.some((osd) => osd.host === host && osd.isUp);
  const dataBlocker = hasWorkingDisk ? findDataBlocker(state, host) : null;
  return dataBlocker === null ? monitorBlockers : [...monitorBlockers, dataBlocker];
};

/** Returns the bypassed link if the data at its ends could not be served without these hosts. */
const findNeededLink = (state: CephState, without: readonly string[]): string | null => {
  const { bypass, osds } = state;
  if (bypass?.kind !== 'link' || bypass.hosts.some((end) => without.includes(end))) return null;
  const hasDisks = (name: string): boolean => osds.some(({ host }) => host === name);
  return bypass.hosts.every(hasDisks) && without.some(hasDisks) ? describeBypass(bypass, state) : null;
};

const findDataBlocker = (state: CephState, host: string): string | null => {
  const link = findNeededLink(state, [host]);
  if (link !== null) return `Replicated storage needs ${host} while it does not use ${link}.`;
  const data = getKnownData(state);
  if (data === null) return 'The state of the data in replicated storage is unknown.';
  const isClean = data.clean === data.placementGroups;
  // Ceph's statistics are some seconds old, so a disk that still has its place counts even if they look clean.
  const missing = state.osds.filter((osd) => isDown(osd) && (!isClean || (osd.isIn && !osd.isRemoving)));
  const remote = missing.find((osd) => osd.host !== host);
  if (remote !== undefined)
    return `A disk of replicated storage is down on ${remote.host ?? 'another host'}, so some data has fewer than three copies.`;
  // A host must be able to stop for the replacement of its own failed disk.
  if (isClean || missing.length > 0) return null;
  return 'Replicated storage is still copying data.';
};

/** Says what Ceph is still doing after a host has returned, or returns null if waiting would gain nothing. */
export const describePendingRecovery = (state: CephState | null): string | null => {
  if (state === null) return 'Ceph does not respond';
  if (state.pool === null) return null;
  const data = getKnownData(state);
  if (data === null) return 'the state of the data is unknown';
  if (data.clean === data.placementGroups) return null;
  const needsNewDisk =
    state.osds.some((osd) => isDown(osd) && osd.isIn) || countHosts(state.osds.filter(({ isUp }) => isUp)) < COPIES;
  if (needsNewDisk && data.recovering === 0 && data.inactive === 0) return null;
  return `${Math.floor((100 * data.clean) / data.placementGroups)}% of the data has all copies in place`;
};

/**
 * Predicts whether the pool's VMs hang if these hosts fail at the same time, in addition to what is down now.
 *
 * @returns A clause with the reason, or null if all data stays available.
 */
export const predictOutage = (state: CephState | null, failedHosts: readonly string[]): string | null => {
  if (state === null) return 'replicated storage does not respond';
  if (!keepsQuorum(state, failedHosts)) return 'the monitors of replicated storage would have no quorum';
  return predictDataOutage(state, failedHosts);
};

/**
 * Returns those of `hosts` without which the pool's VMs would hang now.
 *
 * @param stall - Present while guests are stalled, which Ceph may not notice. The hosts with a faulty link then count as
 *   failed. If there are none, the cause is unknown, and every host with a disk counts as needed.
 */
export const listCriticalHosts = (
  state: CephState | null,
  hosts: readonly string[],
  stall?: { readonly faultyHosts: readonly string[] },
): string[] =>
  hosts.filter(
    (name) =>
      predictOutage(state, [name, ...(stall?.faultyHosts ?? [])]) !== null ||
      (stall?.faultyHosts.length === 0 && state?.osds.some(({ host, isUp }) => host === name && isUp)),
  );

/**
 * Returns a clause that says why a daemon of a host, such as `osd.2`, must not restart now, or null if it may. A manager
 * and a daemon that is down can always restart.
 */
export const findRestartRisk = (
  state: CephState,
  { host, daemon }: { readonly host: string; readonly daemon: string },
): string | null => {
  if (!listDaemons(state, host).some(({ name, isUp }) => name === daemon && isUp)) return null;
  if (daemon.startsWith('osd.')) return predictDataOutage(state, [host]);
  return keepsQuorum(state, [host]) ? null : "Ceph's monitors would lose their quorum";
};

const predictDataOutage = (state: CephState, failedHosts: readonly string[]): string | null => {
  const link = findNeededLink(state, failedHosts);
  if (link !== null) return `replicated storage would hang without ${link}`;
  const { data, osds } = state;
  const mayBeDegraded = data === null || data.degraded > 0;
  const missing = osds.filter((osd) => isDown(osd) && (mayBeDegraded || (osd.isIn && !osd.isRemoving)));
  const failing = osds.filter(({ host, isUp }) => isUp && host !== null && failedHosts.includes(host));
  const losesTwoHosts = countHosts([...missing, ...failing]) >= 2;
  // While Ceph updates the copies of a host that has returned, any other host can have one of the last two.
  const isCatchingUp = missing.length === 0 && (data?.degraded ?? 0) > 0;
  const isUnavailable = failing.length > 0 ? losesTwoHosts || isCatchingUp : losesTwoHosts && data?.inactive !== 0;
  return isUnavailable ? 'some data in replicated storage would have fewer than two copies' : null;
};

/**
 * Like `predictOutage`, but also for hosts that cannot reach each other. Ceph gives up a host that no other storage host
 * reaches. It keeps using a host that some still reach. Quorate can bypass one such link, if all storage hosts work.
 *
 * @returns `isCutOff` says whether a host reaches no other storage host. `findProblem` returns why the VMs on a host
 *   hang, or null. That the host itself is down or cut off is no such reason, because its HA VMs can fail over.
 */
export const predictPartition = (
  state: CephState | null,
  { failedHosts, links }: { readonly failedHosts: readonly string[]; readonly links: readonly Link[] },
) => {
  const isCut = (a: string, b: string): boolean =>
    links.some(({ from, to }) => (from === a && to === b) || (from === b && to === a));
  const diskHosts = (state?.osds ?? []).flatMap(({ host, isUp }) => (isUp && host !== null ? host : []));
  const monitorHosts = (state?.monitors ?? []).flatMap(({ name, isInQuorum }) => (isInQuorum ? name : []));
  const running = [...new Set([...diskHosts, ...monitorHosts])].filter((host) => !failedHosts.includes(host));
  const isCutOff = (host: string): boolean => {
    const others = running.filter((other) => other !== host);
    return others.length > 0 && others.every((other) => isCut(host, other));
  };
  const lost = [...failedHosts, ...running.filter(isCutOff)];
  const serving = running.filter((host) => diskHosts.includes(host) && !lost.includes(host));
  const cutPairs = new Set(links.map(({ from, to }) => [from, to].sort().join(' ')));
  const isBypassed = cutPairs.size === 1 && serving.length >= COPIES && diskHosts.every((it) => serving.includes(it));
  const findCutLink = (host: string): string | null => {
    const other = isBypassed ? undefined : serving.find((candidate) => isCut(host, candidate));
    return other === undefined ? null : `replicated storage would hang without the link between ${host} and ${other}`;
  };
  const outage = predictOutage(state, lost) ?? serving.map(findCutLink).find((problem) => problem !== null);
  const findProblem = (host: string): string | null =>
    outage ?? (lost.includes(host) || isCutOff(host) ? null : findCutLink(host));
  return { isCutOff, findProblem };
};
