/** Recreates the record and the storage pool from the Ceph cluster that the hosts run. It changes nothing in Ceph. */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { listRunningHosts } from '@quorate/core/storage/reconcile';
import { createObstacleError } from '../../../platform/operations/start';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findSeparateNetwork } from './addresses';
import { findOpenChange, isTrusted, listNodes, readMemberships, readRecord, type StorageDeps } from './deps';
import { requireCeph } from './observe';
import { findStoragePool, registerPool, requirePoolName } from './pool';
import { createStorageStore, type StorageRecord } from './store';

/** @throws AppError `NOT_FOUND`, `CONFLICT`, `OPERATION_IN_PROGRESS`, `STORAGE_UNAVAILABLE`, and the errors of the pool's test. */
export const attachStorage = async (
  deps: StorageDeps,
  name: string,
  mutation: AuditedMutationContext,
): Promise<void> => {
  const { actor, audit, signal } = mutation;
  const stored = await readRecord(deps, deps.gate.pass(signal));
  const change = await findOpenChange(deps, signal);
  if (change !== null) throw createObstacleError(change);
  const { fsid, members } = await findCluster(deps, stored?.value, signal);
  audit.change({ target: name, after: { fsid } });
  const sources = members.map(({ host }) => host.name);
  const ceph = await requireCeph(deps, { fsid, hosts: sources }, signal);
  const before = stored?.value.fsid === fsid ? stored.value : null;
  const existing = await findStoragePool(deps, fsid, signal);
  if (existing !== undefined && before?.setUp === null && before.hosts.includes(ceph.source)) return;
  await requirePoolName(deps, { fsid, pool: name }, signal);
  const source = members.find(({ host }) => host.name === ceph.source);
  const record: StorageRecord = {
    ...{ v: 1, fsid, acknowledgedVersion: null, ...before },
    pool: existing?.place.name ?? name,
    network: before?.network ?? (source ? await findSeparateNetwork(deps, source, signal) : null),
    hosts: [...new Set([...sources, ...listRunningHosts(ceph.state)])].sort(),
    setUp: ceph.state.pool === null ? { generation: deps.generation, disks: [] } : null,
  };
  if (
    !(await createStorageStore(deps.etcd).replace(
      '',
      { value: record, expected: stored?.modRevision ?? 0n },
      { signal },
    ))
  )
    throw new AppError('CONFLICT', { message: 'the replicated storage was changed by another request' });
  if (record.setUp === null) await registerPool(deps, { ceph, name, by: actor.name }, signal);
  const detail = `${actor.name} attached the Ceph cluster ${fsid}`;
  deps.events.record({ type: 'storage.attached', subject: record.pool, detail });
};

/** Asks only trusted and recorded hosts. Any other node could pose as Ceph, and would receive the disks of new VMs. */
const findCluster = async (deps: StorageDeps, record: StorageRecord | undefined, signal: AbortSignal) => {
  const isRecorded = (name: string): boolean => record?.hosts.includes(name) === true;
  const hosts = (await listNodes(deps, signal)).filter((host) => isTrusted(host) || isRecorded(host.name));
  const memberships = await readMemberships(
    deps,
    hosts.map(({ name }) => name),
    signal,
  );
  const all = hosts.flatMap((host) => {
    const membership = memberships.get(host.name);
    return membership && (isTrusted(host) || membership.fsid === record?.fsid) ? [{ host, ...membership }] : [];
  });
  const current = all.filter(({ fsid }) => fsid === record?.fsid);
  const members = current.length > 0 ? current : all;
  const [fsid, ...others] = new Set(members.map((member) => member.fsid));
  const silent = hosts.find(({ name }) => isRecorded(name) && !memberships.has(name));
  if (current.length === 0 && silent !== undefined)
    throw new AppError('HOST_SERVICE_UNREACHABLE', { message: `storage host ${silent.name} does not respond` });
  if (fsid === undefined)
    throw new AppError('NOT_FOUND', {
      message: 'no trusted host that responds runs replicated storage',
      hint: advice`Start the storage hosts. If none is a control plane host, trust one of them with ${step('trust-host')}.`,
    });
  if (others.length > 0)
    throw new AppError('CONFLICT', {
      message: `the hosts belong to different Ceph clusters: ${members.map((member) => `${member.host.name} to ${member.fsid}`).join(', ')}`,
      hint: 'Remove the hosts of the other Ceph clusters from this cluster.',
    });
  return { fsid, members };
};
