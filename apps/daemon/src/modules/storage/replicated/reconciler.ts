/** The leader's iteration, which observes the replicated storage and applies the planned changes. See DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { AddressedHost } from '@quorate/core/storage/moves';
import { trackAdmissions } from '@quorate/core/storage/peers';
import {
  listDaemonAddresses,
  planStorageChanges,
  type ReconcileView,
  type StorageChange,
} from '@quorate/core/storage/reconcile';
import { createOperationStore } from '../../../platform/operations/store';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { findHostOutOfService } from '../../nodes/host-service/operation';
import type { KnownPool } from '../pools/deps';
import { readNodeAddresses, toPeers } from './addresses';
import {
  findOpenChange,
  isLeader,
  isTrusted,
  listNodes,
  readMemberships,
  readRecord,
  type StorageDeps,
  updateRecord,
} from './deps';
import { listAddressedHosts, moveHost, restoreQuorum } from './moves';
import { type Ceph, type CephObserver, changeCeph } from './observe';
import { addPoolNode, findStoragePool, setPoolMonitors } from './pool';
import type { StorageRecord } from './store';

/** What this replica has done as the leader. Losing it only repeats idempotent calls. */
type Memory = {
  /** The lists that each host has last received, as JSON. */
  readonly configured: Map<string, string>;
  /** The nodes that have the client, with the time since which they are alive. A node that returns may be a new host. */
  readonly clients: Map<string, string>;
  readonly retryAtMs: Map<string, number>;
};
type Round = {
  readonly ceph: Ceph;
  readonly hosts: readonly AddressedHost[];
  readonly lists: { readonly peers: string[]; readonly monitors: string[]; readonly revoked: string[] };
  readonly memory: Memory;
  readonly nodes: readonly ClusterHost[];
  readonly pool: KnownPool | undefined;
  readonly record: StorageRecord;
  readonly signal: AbortSignal;
};

/** A host admits a former peer while it is connected, so the same lists are sent again after this time. */
const RECONFIGURE_MS = 300_000;
const RETRY_MS = 60_000;
const RESTORE_PAUSE_MS = 30_000;
const SLOW_FAILURE_FACTOR = 4;
/** A change that has no visible effect must not make the loop spin. */
const REPEAT_MS = 10_000;
/** A host remembers a failed run of apt by its ID, so the ID changes after this time. */
const INSTALL_RETRY_MS = 3_600_000;
/** These changes do not affect the safety of any other change, so a round continues after them. */
const INDEPENDENT: readonly StorageChange['kind'][] = ['configure', 'installClient', 'addPoolNode'];

/** Returns the iteration. It resolves to true if it has changed something, and should then run again. */
export const createReconciler = (deps: StorageDeps, observer: CephObserver) => {
  const { clock, gate } = deps;
  const memory: Memory = { configured: new Map(), clients: new Map(), retryAtMs: new Map() };
  let finishedTaskId: string | undefined;
  let reconfigureAtMs = 0;
  let restoreAtMs = 0;
  return async (signal: AbortSignal): Promise<boolean> => {
    const record = isLeader(deps) && gate.isOpen() ? (await readRecord(deps, signal))?.value : undefined;
    const taskId = record?.taskId;
    if (record === undefined || taskId !== finishedTaskId || clock.monotonic() >= reconfigureAtMs) {
      memory.configured.clear();
      reconfigureAtMs = clock.monotonic() + RECONFIGURE_MS;
    }
    if (record === undefined) return false;
    if (taskId !== finishedTaskId) {
      if ((await findOpenChange(deps, signal)) !== null) return false;
      finishedTaskId = taskId;
      observer.invalidate();
    }
    const ceph = (await observer.readRecent(signal))?.ceph;
    if (ceph === null && record.setUp === null && clock.monotonic() >= restoreAtMs) {
      // An attempt restarts the monitors, which then need time for their election.
      const isRestored = await restoreQuorum(deps, record, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        deps.logger.warn({ err: error }, "cannot give Ceph's monitors their new addresses");
        return false;
      });
      restoreAtMs = clock.monotonic() + RESTORE_PAUSE_MS;
      if (isRestored) observer.invalidate();
      return isRestored;
    }
    if (ceph?.fsid !== record.fsid) return false;
    const { round, view } = await observeRound(deps, { ceph, memory, record }, signal);
    const hasChanged = await applyChanges(deps, planStorageChanges(view), round);
    if (hasChanged) observer.invalidate();
    return hasChanged;
  };
};

/** Returns true if a change may have taken effect, which includes one that has failed. */
const applyChanges = async (deps: StorageDeps, changes: readonly StorageChange[], round: Round): Promise<boolean> => {
  const { clock, logger } = deps;
  const { memory, record, signal } = round;
  for (const [key, atMs] of memory.retryAtMs) if (atMs <= clock.monotonic()) memory.retryAtMs.delete(key);
  let hasChanged = false;
  for (const change of changes) {
    // New lists must not wait for the delay after the previous ones.
    const key = JSON.stringify(change.kind === 'configure' ? [change, round.lists] : change);
    if (memory.retryAtMs.has(key)) continue;
    // A request stores its operation in the record before that operation can run.
    if ((await readRecord(deps, signal))?.value.taskId !== record.taskId) break;
    const isIndependent = INDEPENDENT.includes(change.kind);
    const startedAtMs = clock.monotonic();
    try {
      if (!(await applyChange(deps, change, round))) continue;
      memory.retryAtMs.set(key, clock.monotonic() + REPEAT_MS);
      logger[isIndependent ? 'debug' : 'info']({ change }, 'changed the replicated storage');
    } catch (error) {
      signal.throwIfAborted();
      // Changes that fail slowly must leave time for the others.
      const delayMs = Math.max(RETRY_MS, SLOW_FAILURE_FACTOR * (clock.monotonic() - startedAtMs));
      memory.retryAtMs.set(key, clock.monotonic() + delayMs);
      logger.warn({ change, err: error }, 'a change of the replicated storage has failed');
    }
    hasChanged = true;
    if (!isIndependent) break;
  }
  return hasChanged;
};

const observeRound = async (
  deps: StorageDeps,
  { ceph, memory, record }: Pick<Round, 'ceph' | 'memory' | 'record'>,
  signal: AbortSignal,
): Promise<{ round: Round; view: ReconcileView }> => {
  const nodes = await listNodes(deps, signal);
  const online = nodes.flatMap(({ name, isOnline }) => (isOnline && record.hosts.includes(name) ? name : []));
  const [responses, pool, maintenanceHost] = await Promise.all([
    readMemberships(deps, online, signal),
    findStoragePool(deps, record.fsid, signal),
    findMaintenanceHost(deps, signal),
  ]);
  const memberships = new Map(
    [...responses].map(([host, found]) => [host, found?.fsid === record.fsid ? found : null]),
  );
  const monitors = ceph.state.monitors.map(({ address }) => address).sort();
  const hosts = await listAddressedHosts(deps, { record, memberships }, signal);
  const moving = hosts.filter(({ address, membership }) => address !== membership.address);
  const cephAddresses = [...listDaemonAddresses(ceph.state), ...hosts.map(({ address }) => address)];
  const nodeAddresses = await readNodeAddresses(deps, { cephAddresses, network: record.network }, signal);
  const { admitted, deletedNodes, revoked } = trackAdmissions(record.admitted ?? [], nodeAddresses);
  if (!isDeepStrictEqual(admitted, record.admitted))
    await updateRecord(deps, { fsid: record.fsid, edit: () => ({ admitted }) }, signal);
  const lists = { monitors, peers: toPeers(cephAddresses, nodeAddresses), revoked };
  for (const [host, sent] of memory.configured)
    if (!memberships.get(host) || sent !== JSON.stringify(lists)) memory.configured.delete(host);
  const view: ReconcileView = {
    ...{
      state: ceph.state,
      isComplete: record.setUp === null,
      recordedHosts: record.hosts,
      memberships,
      maintenanceHost,
    },
    deletedNodes,
    newAddresses: new Map(moving.map(({ name, address }) => [name, address])),
    configuredHosts: new Set(memory.configured.keys()),
    nodes: nodes.map(({ name, node }) => ({
      name,
      isAlive: node?.isAlive === true,
      hasClient: Boolean(memberships.get(name)) || memory.clients.get(name) === node?.since,
    })),
    trustedNodes: nodes.filter(isTrusted).map(({ name }) => name),
    pool: pool === undefined ? null : { monitors: pool.ceph?.monitors ?? [], nodes: pool.nodes },
  };
  return { view, round: { ceph, hosts, lists, memory, nodes, pool, record, signal } };
};

/** The host of a failed operation may never return, so Ceph must be free to restore its copies. */
const findMaintenanceHost = async (deps: StorageDeps, signal: AbortSignal): Promise<string | null> =>
  findHostOutOfService(await createOperationStore(deps).listOpen({ signal }));

/** Returns false if the change has to wait. */
const applyChange = async (deps: StorageDeps, change: StorageChange, round: Round): Promise<boolean> => {
  const { calls, events } = deps;
  const { ceph, lists, memory, pool, signal } = round;
  const { fsid } = ceph;
  switch (change.kind) {
    case 'setMaintenance':
      return changeCeph(deps, { ceph, change }, signal);
    case 'tune':
      return changeCeph(deps, { ceph, change: { kind: 'tune' } }, signal);
    case 'finishRemoval': {
      if (!(await changeCeph(deps, { ceph, change }, signal))) return false;
      const osd = ceph.state.osds.find(({ uuid }) => uuid === change.uuid);
      const detail = `OSD ${osd?.id} on disk ${osd?.diskId} was deleted, and the disk was not erased`;
      events.record({ type: 'storage.disk-removed', subject: osd?.host ?? 'unknown', detail });
      return true;
    }
    case 'removeMonitor':
      if (!(await changeCeph(deps, { ceph, change: { kind: 'removeMonitor', name: change.host } }, signal)))
        return false;
      events.record({ type: 'storage.monitor-removed', subject: change.host, detail: 'Monitors follow the disks' });
      return true;
    case 'addMonitor':
      await calls(change.host).call('addCephMonitor', { fsid }, signal);
      events.record({ type: 'storage.monitor-added', subject: change.host, detail: 'The monitor is in the quorum' });
      await deps.refresh(change.host, signal);
      return true;
    case 'cleanUp':
      await calls(change.host).call('cleanUpCeph', { fsid, mayLeave: change.mayLeave }, signal);
      await deps.refresh(change.host, signal);
      return true;
    case 'configure':
      await calls(change.host).call('configureCeph', { fsid, ...lists }, signal);
      memory.configured.set(change.host, JSON.stringify(lists));
      return true;
    case 'move': {
      const host = round.hosts.find(({ name }) => name === change.host);
      if (host === undefined) return false;
      const monitors = ceph.state.monitors.map(({ name, address }) => (name === host.name ? host.address : address));
      await moveHost(deps, { host, monitors, peers: lists.peers }, signal);
      return true;
    }
    case 'recordHosts':
      return recordHosts(deps, change.hosts, round);
    case 'installClient':
      return installClient(deps, change.host, round);
    case 'addPoolNode':
      if (pool !== undefined) await addPoolNode(deps, { name: pool.place.name, node: change.host }, signal);
      return true;
    case 'setPoolMonitors':
      if (pool !== undefined) await setPoolMonitors(deps, { ceph, pool }, signal);
      return true;
  }
};

/** An operation that has started since the observation adds its own hosts, which must stay. */
const recordHosts = async (
  deps: StorageDeps,
  hosts: readonly string[],
  { record, signal }: Round,
): Promise<boolean> => {
  const edit = ({ taskId }: StorageRecord) => (taskId === record.taskId ? { hosts: [...hosts] } : {});
  await updateRecord(deps, { fsid: record.fsid, edit }, signal);
  return true;
};

/** A node without the host service may have the client anyway, which the pool's test shows. */
const installClient = async (deps: StorageDeps, host: string, { memory, nodes, signal }: Round): Promise<boolean> => {
  const id = `ceph-client-${Math.floor(deps.clock.now() / INSTALL_RETRY_MS)}`;
  const run = await deps
    .calls(host)
    .call('runUpdate', { id, action: 'install-ceph-client' }, signal)
    .catch((error: unknown) => (isAppError(error, 'HOST_NOT_MANAGED') ? null : Promise.reject(error)));
  if (run?.state === 'failed')
    throw new AppError('HOST_COMMAND_FAILED', { message: `apt has failed: ${run.log.trim().split('\n').at(-1)}` });
  if (run !== null && run.state !== 'succeeded') return false;
  memory.clients.set(host, nodes.find(({ name }) => name === host)?.node?.since ?? '');
  return true;
};
