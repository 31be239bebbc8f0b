/** Describes the replicated storage for the API. */

import type { ReplicatedStorageFacts } from '@quorate/core/health/checks/replicated-storage';
import { advice, step, stepsOf } from '@quorate/core/steps/advice';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import {
  type CephView,
  describeCeph,
  describeProblems,
  markStale,
  markStalled,
  NO_STORAGE_PROBLEMS,
} from '@quorate/core/storage/status';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { listStalledVms } from '../../resources/definitions/stalled-vms';
import { createVmsStore } from '../../resources/definitions/vm';
import { isTrusted, listNodes, type StorageDeps } from './deps';
import type { Observation } from './observe';
import { findLostPool, findStoragePool, getLostFsid } from './pool';

type Problem = StorageStatus['problems'][number];

export const DISABLED_STORAGE: StorageStatus = {
  ...{ state: 'disabled', pool: null, network: null, health: null, problems: [] },
  ...{ capacity: null, recovery: null, hosts: [], release: null, taskId: null },
};

const ATTACH = advice`Run ${step('enable-storage', null, '--attach')}. It changes nothing in Ceph.`;
const DETACHED: Problem = {
  severity: 'warning',
  message: 'Hosts run replicated storage, but the cluster has no record of it or no storage pool for it.',
  remedy: String(ATTACH),
  ...stepsOf(ATTACH),
};
const SUSPENDED: Problem = {
  severity: 'warning',
  message: 'This cluster is suspended, so it does not contact Ceph.',
  remedy: 'Activate the cluster only if it has replaced the original cluster.',
};

/** Returns the input of the status and of the health checks. */
export const toCephView = (
  { clock }: StorageDeps,
  { ceph, record }: Observation,
  nodes: readonly ClusterHost[],
): CephView => ({
  state: ceph?.state ?? null,
  hosts: ceph === null ? nodes.filter(({ name }) => record.hosts.includes(name)) : nodes,
  acknowledged: record.acknowledgedVersion,
  nowMs: clock.now(),
});

export const describeStorage = async (
  deps: StorageDeps,
  observation: Observation | null,
  signal: AbortSignal,
): Promise<StorageStatus> => {
  const described = await describeState(deps, observation, signal);
  const status = await withWaitingClients(deps, observation?.isStale ? markStale(described) : described, signal);
  const [loss] = status.state === 'detached' || !deps.gate.isOpen() ? [] : await findLoss(deps, observation, signal);
  if (loss === undefined) return status;
  const problems = [...describeProblems({ ...NO_STORAGE_PROBLEMS, STORAGE_LOST: [loss] }), ...status.problems];
  if (status.state !== 'disabled') return { ...status, problems };
  return { ...status, state: 'lost', pool: loss.pool, network: observation?.record.network ?? null, problems };
};

const withWaitingClients = async (deps: StorageDeps, status: StorageStatus, signal: AbortSignal) => {
  const { pool, state } = status;
  if (state !== 'enabled' || pool === null) return status;
  const [hosts, vms] = await Promise.all([listNodes(deps, signal), createVmsStore(deps.resources).read(signal)]);
  const alive = hosts.filter(({ node }) => node?.isAlive);
  return markStalled(status, {
    vms: listStalledVms(vms, { pool, nodes: alive.map(({ name }) => name) }).map(({ name }) => name),
    nodes: alive.filter((host) => isTrusted(host) && host.node?.lostPools?.includes(pool)).map(({ name }) => name),
  });
};

const describeState = async (
  deps: StorageDeps,
  observation: Observation | null,
  signal: AbortSignal,
): Promise<StorageStatus> => {
  const nodes = await listNodes(deps, signal);
  if (observation === null || observation.isAbsent) return describeWithoutCeph(deps, { observation, nodes }, signal);
  const { record } = observation;
  const described = describeCeph(toCephView(deps, observation, nodes));
  const problems = deps.gate.isOpen() ? described.problems : [SUSPENDED];
  const status = { ...described, problems, pool: record.pool, network: record.network, taskId: record.taskId ?? null };
  if (record.setUp !== null) return { ...status, state: 'incomplete' };
  const pool = await findStoragePool(deps, record.fsid, signal);
  if (pool === undefined) return { ...status, state: 'detached', problems: [DETACHED, ...problems] };
  const missing = nodes
    .filter((host) => isTrusted(host) || record.hosts.includes(host.name))
    .filter(({ name, node }) => node?.isAlive && !pool.nodes.includes(name));
  return { ...status, state: 'enabled', pool: pool.place.name, problems: [...problems, ...describeMissing(missing)] };
};

/** Returns the facts of `STORAGE_DETACHED` and `STORAGE_LOST`. A cluster without Ceph reads only the hosts' reports. */
export const findPoolProblems = async (
  deps: StorageDeps,
  observation: Observation | null,
  signal: AbortSignal,
): Promise<Partial<ReplicatedStorageFacts>> => {
  if (observation === null && ![...(await deps.readRecords(signal)).values()].some(({ report }) => report?.ceph))
    return {};
  const { state, hosts } = await describeState(deps, observation, signal);
  if (state === 'detached') return { STORAGE_DETACHED: [{ hosts: hosts.map(({ name }) => name) }] };
  return { STORAGE_LOST: await findLoss(deps, observation, signal) };
};

/** Hosts that have left the cluster can still serve the pool. Daemons whose files are gone do not survive a restart. */
const findLoss = async (deps: StorageDeps, observation: Observation | null, signal: AbortSignal) => {
  const fsid = getLostFsid(observation);
  if (observation === null || fsid === undefined) return [];
  const hasHost = (await listNodes(deps, signal)).some(({ name }) => observation.record.hosts.includes(name));
  const pool = await (hasHost && !observation.record.setUp ? findStoragePool : findLostPool)(deps, fsid, signal);
  return pool === undefined ? [] : [{ pool: pool.place.name }];
};

const describeMissing = (nodes: readonly ClusterHost[]): Problem[] =>
  nodes.length === 0
    ? []
    : [
        {
          severity: 'warning',
          message: `These hosts cannot run the pool's VMs yet: ${nodes.map(({ name }) => name).join(', ')}.`,
          remedy:
            "Quorate adds these hosts automatically. If this persists, check that the host can install Ceph's client and reach the storage hosts. The leader's log has the error.",
        },
      ];

/** The hosts' reports only select the state that is shown. They are never a source of Ceph's state. */
const describeWithoutCeph = async (
  deps: StorageDeps,
  { observation, nodes }: { readonly observation: Observation | null; readonly nodes: readonly ClusterHost[] },
  signal: AbortSignal,
): Promise<StorageStatus> => {
  const record = observation?.record;
  const reports = await deps.readRecords(signal);
  const members = nodes.filter((host) => {
    const fsid = reports.get(host.name)?.report?.ceph?.fsid;
    const isOutdated = fsid === record?.fsid && record?.hosts.includes(host.name);
    return fsid !== undefined && !isOutdated && (!record?.setUp || isTrusted(host));
  });
  const hosts = members.map(({ name, isOnline }) => ({ name, isOnline, monitor: null, disks: [] }));
  if (hosts.length > 0)
    return { ...DISABLED_STORAGE, state: 'detached', health: 'unknown', problems: [DETACHED], hosts };
  if (!record?.setUp) return DISABLED_STORAGE;
  const { pool, network, taskId } = record;
  return { ...DISABLED_STORAGE, state: 'incomplete', pool, network, taskId: taskId ?? null };
};
