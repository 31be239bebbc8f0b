/** Lets Ceph follow the new addresses of hosts. See "Address changes" in DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { isAppError } from '@quorate/core/errors/app-error';
import type { CephCallInput, CephMembership } from '@quorate/core/storage/ceph';
import { type AddressedHost, chooseCephAddress, needsNewMonitorMap, planMonitorMap } from '@quorate/core/storage/moves';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { createVmsStore } from '../../resources/definitions/vm';
import { findClusterAddresses, listPeers, listReportedAddresses } from './addresses';
import { listNodes, readMemberships, readRecord, type StorageDeps } from './deps';
import type { StorageGuards } from './guards';
import type { StorageRecord } from './store';

const REPORT_ATTEMPTS = 10;
const REPORT_RETRY_MS = 2_000;

/** Returns the members of the record's Ceph cluster, each with the address that its daemons should have. */
export const listAddressedHosts = async (
  deps: StorageDeps,
  { record, memberships }: { record: StorageRecord; memberships: ReadonlyMap<string, CephMembership | null> },
  signal: AbortSignal,
): Promise<AddressedHost[]> => {
  const [nodes, records] = await Promise.all([listNodes(deps, signal), deps.readRecords(signal)]);
  const hosts: AddressedHost[] = [];
  for (const node of nodes) {
    const { name } = node;
    const membership = memberships.get(name);
    if (membership?.fsid !== record.fsid) continue;
    const current = membership.address;
    const reported = listReportedAddresses(records.get(name));
    const [clusterAddress] = await findClusterAddresses(deps, node, signal);
    const address = chooseCephAddress({ current, reported, clusterAddress, network: record.network });
    hosts.push({ name, membership, address });
  }
  return hosts;
};

/** Returns the storage network if a host is drained and Ceph works without it, so that its address may change. */
export const planMove = async (
  deps: StorageDeps,
  { host, guards }: { readonly host: ClusterHost; readonly guards: Pick<StorageGuards, 'findBlockers'> },
  signal: AbortSignal,
): Promise<Pick<StorageRecord, 'network'> | undefined> => {
  if (host.node?.state !== 'maintenance') return undefined;
  const [record, vms] = await Promise.all([readRecord(deps, signal), createVmsStore(deps.resources).read(signal)]);
  const hasVms = vms.find('node', host.name).some(({ value }) => value.desired === 'running');
  if (record?.value.setUp !== null || hasVms) return undefined;
  return (await guards.findBlockers(host.name, signal)).length === 0 ? { network: record.value.network } : undefined;
};

/** Calls `moveCeph`, and throws its errors. */
export const moveHost = async (
  deps: StorageDeps,
  { host, ...input }: Omit<CephCallInput<'moveCeph'>, 'fsid' | 'address'> & { readonly host: AddressedHost },
  signal: AbortSignal,
): Promise<void> => {
  const { name, address, membership } = host;
  await deps.calls(name).call('moveCeph', { ...input, fsid: membership.fsid, address }, signal);
  const detail = `Ceph moved from ${membership.address} to ${address}`;
  if (address !== membership.address) deps.events.record({ type: 'storage.address-changed', subject: name, detail });
  await deps.refresh(name, signal);
};

/**
 * Gives the monitors a new map if address changes have taken their quorum. Call this only if Ceph does not respond.
 *
 * @returns True if the monitors have a new map.
 * @throws The errors of the hosts. The call can then be repeated.
 */
export const restoreQuorum = async (deps: StorageDeps, record: StorageRecord, signal: AbortSignal) => {
  const { fsid, network } = record;
  const nodes = await listNodes(deps, signal);
  const online = nodes.flatMap(({ name, isOnline }) => (isOnline && record.hosts.includes(name) ? name : []));
  const memberships = await readMemberships(deps, online, signal);
  const members = await listAddressedHosts(deps, { record, memberships }, signal);
  const hosts = members.filter(({ membership }) => membership.hasMonitor);
  if (!needsNewMonitorMap(hosts)) return false;
  const read = async (host: AddressedHost) => {
    try {
      const { map } = await deps.calls(host.name).call('readCephMonitorMap', { fsid }, signal);
      return map === null ? [] : [{ ...host, stored: map }];
    } catch (error) {
      // A conflict means that a quorum exists. One broken monitor must not keep the others from forming one.
      if (signal.aborted || isAppError(error, 'CONFLICT')) throw error;
      deps.logger.warn({ host: host.name, err: error }, "cannot read the map of Ceph's monitor");
      return [];
    }
  };
  const stored = (await Promise.all(hosts.map(read))).flat();
  const map = planMonitorMap(stored);
  if (map === null) return false;
  const monitors = map.monitors.map(({ address }) => address);
  const peers = await listPeers(deps, { cephAddresses: members.map(({ address }) => address), network }, signal);
  const listed = stored.filter((host) => map.monitors.some(({ name }) => name === host.name));
  const outcomes = await Promise.allSettled(
    listed.map((host) => moveHost(deps, { host, map, monitors, peers }, signal)),
  );
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  return true;
};

/**
 * Calls `onChange` after it has stored the report of a node that has connected with new addresses. A node connects
 * again when its address changes, which is up to a minute before its next report is due.
 */
export const watchNodeAddresses = (
  deps: StorageDeps,
  { isActive, onChange }: { readonly isActive: () => boolean; readonly onChange: () => void },
): void => {
  const { signal } = deps;
  const pending = new Set<string>();
  const check = async (name: string): Promise<void> => {
    const report = await deps.calls(name).call('observe', {}, signal);
    const stored = (await deps.readRecords(signal)).get(name);
    if (isDeepStrictEqual(listReportedAddresses({ report }), listReportedAddresses(stored))) return;
    await deps.refresh(name, signal);
    onChange();
  };
  // The host of a replica is unreachable until that replica has announced its new address.
  const checkWithRetries = async (name: string): Promise<void> => {
    for (let attempt = 0; attempt < REPORT_ATTEMPTS && isActive(); attempt += 1) {
      try {
        return await check(name);
      } catch (error) {
        if (isAppError(error, 'HOST_NOT_MANAGED')) return onChange();
        await deps.clock.sleep(REPORT_RETRY_MS, signal);
      }
    }
  };
  deps.links.onConnected((name) => {
    if (pending.has(name)) return;
    pending.add(name);
    void checkWithRetries(name)
      .catch(() => undefined)
      .finally(() => pending.delete(name));
  });
};
