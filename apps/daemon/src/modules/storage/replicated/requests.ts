/** Validates the requests that erase disks, and starts their operation together with the change of the record. */

import { randomUUID } from 'node:crypto';
import {
  type AddStorageDisksInput,
  DEFAULT_STORAGE_POOL,
  type EnableStorageInput,
  type StoragePlan,
} from '@quorate/core/api/storage';
import type { Task } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';
import { advice, step } from '@quorate/core/steps/advice';
import type { CephState, Osd } from '@quorate/core/storage/ceph';
import { findRemovalRisk } from '@quorate/core/storage/removal';
import type { OperationKind } from '../../../platform/operations/service';
import { keys } from '../../../platform/store/keys';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { AddDisks } from './add-disks';
import { isTrusted, listNodes, notEnabledError, readMemberships, readRecord, type StorageDeps } from './deps';
import { type Observation, readCeph, unavailableError } from './observe';
import { ERASED_FINGERPRINT, getLiveRecord, planStorage } from './plan';
import { findLostPool, getLostFsid, listReportingNodes, requirePoolName } from './pool';
import { createStorageStore, type SelectedDisk, type StorageRecord } from './store';

type Prepared = Pick<AddDisks, 'disks' | 'replaces'> & { readonly record: StorageRecord };
type RequestDeps = StorageDeps & { readonly changes: OperationKind<AddDisks> };
type Checked = { readonly plan: StoragePlan; readonly addresses: ReadonlyMap<string, string> };

const MAX_LISTED_CHECKS = 5;

/**
 * Starts or resumes the set-up. Without disks, it resumes with the earlier selection, whose warnings were accepted.
 *
 * @throws AppError `CONFLICT` if the hosts already run Ceph, `STORAGE_CHECK_FAILED`, `OPERATION_IN_PROGRESS`, and like `planStorage`.
 */
export const enableStorage = (deps: RequestDeps, input: EnableStorageInput, mutation: AuditedMutationContext) => {
  const { audit, signal } = mutation;
  audit.change({ target: input.pool, after: { disks: input.disks, network: input.network ?? null } });
  return startChange(deps, mutation, async (observation) => {
    const before = getLiveRecord(observation);
    if (before?.setUp === null)
      throw new AppError('CONFLICT', {
        message: 'replicated storage is already enabled',
        hint: advice`Run ${step('add-storage-disk')} to add a disk, or ${step('enable-storage', null, '--attach')} if its pool is missing.`,
      });
    const isResumed = before !== null && input.disks.length === 0;
    const orphans = await planRestart(deps, { observation, isResumed }, signal);
    const earlier = before?.setUp?.generation === deps.generation ? before.setUp.disks : [];
    const selection = isResumed ? earlier : input.disks;
    // A set-up that starts again gets another ID, so that the lost host is not taken for a member if it returns.
    const kept = orphans === null ? before : null;
    const fsid = kept?.fsid ?? randomUUID();
    const lostFsid = getLostFsid(observation);
    const lostPool = (await findLostPool(deps, lostFsid, signal))?.place.name;
    const pool = input.pool === DEFAULT_STORAGE_POOL ? (before?.pool ?? lostPool ?? input.pool) : input.pool;
    await requireNoOtherCeph(deps, { before, selection, lostFsid }, signal);
    if (pool !== lostPool) await requirePoolName(deps, { fsid, pool }, signal);
    const request = {
      disks: selection,
      observation,
      network: input.network ?? (isResumed ? before.network : null) ?? undefined,
    };
    const { network, ...checked } = await planStorage(deps, request, signal);
    // The operation repairs the monitors of an interrupted set-up. Until then, Ceph cannot list the disks that it has.
    const isCountUnknown = observation?.ceph === null && !observation.isAbsent && isResumed;
    const checks = checked.plan.checks.filter(
      ({ id, host }) => !isCountUnknown || id !== 'hosts' || host !== undefined,
    );
    requirePassed({ ...checked.plan, checks }, input.acceptWarnings || isResumed);
    for (const orphan of orphans ?? []) {
      await deps.calls(orphan.host).call('abandonCeph', { fsid: orphan.fsid }, signal);
      await deps.refresh(orphan.host, signal);
    }
    const record = { v: 1 as const, hosts: [], acknowledgedVersion: null, ...kept, fsid, pool, network };
    const lostNetwork = getLostNetwork(observation?.record);
    const setUp = { generation: deps.generation, disks: selection, lostFsid, lostNetwork };
    return { record: { ...record, setUp }, disks: withAddresses(selection, checked), replaces: null };
  });
};

const getLostNetwork = (record: StorageRecord | undefined): string | undefined =>
  (record?.setUp ? record.setUp.lostNetwork : record?.network) ?? undefined;

/** @throws AppError `STORAGE_NOT_ENABLED`, `STORAGE_AT_RISK`, and like `enableStorage`. */
export const addStorageDisks = (deps: RequestDeps, input: AddStorageDisksInput, mutation: AuditedMutationContext) => {
  const { audit, signal } = mutation;
  audit.change({ target: 'storage', after: { disks: input.disks, replaces: input.replaces ?? null } });
  return startChange(deps, mutation, async (observation) => {
    if (input.disks.length === 0) throw new AppError('INVALID_INPUT', { message: 'select at least one disk to add' });
    const record = getLiveRecord(observation);
    if (record === null) throw notEnabledError();
    if (record.setUp !== null)
      throw new AppError('STORAGE_NOT_ENABLED', { message: 'the set-up of replicated storage has not finished' });
    const checked = await planStorage(deps, { disks: input.disks, observation }, signal);
    requirePassed(checked.plan, input.acceptWarnings);
    const old = input.replaces === undefined ? null : requireReplaceable(observation, input.replaces, checked.plan);
    return { record, disks: withAddresses(input.disks, checked), replaces: old?.uuid ?? null };
  });
};

/** Returns the OSD that the disks of the plan can replace. Throws `NOT_FOUND` or `STORAGE_AT_RISK`. */
export const requireReplaceable = (observation: Observation | null, osd: number, { disks }: StoragePlan): Osd => {
  const state = observation?.ceph?.state;
  if (state === undefined) throw unavailableError();
  const old = findOsd(state, osd);
  const risk = findRemovalRisk(state, { uuids: [old.uuid], added: disks });
  if (risk === null) return old;
  throw new AppError('STORAGE_AT_RISK', {
    message: `OSD ${osd} cannot be replaced with these disks, because ${risk}`,
    hint: 'Nothing was changed. Select a disk of at least the same size, in the same host or in a new one.',
  });
};

/** Throws `NOT_FOUND`. */
export const findOsd = ({ osds }: CephState, id: number): Osd => {
  const osd = osds.find((candidate) => candidate.id === id);
  if (osd !== undefined) return osd;
  throw new AppError('NOT_FOUND', {
    message: `replicated storage has no OSD ${id}`,
    hint: advice`Run ${step('show-storage')} to see the disks.`,
  });
};

/** `prepare` does not run for a retry, because the operation may have changed the hosts. */
const startChange = async (
  deps: RequestDeps,
  mutation: AuditedMutationContext,
  prepare: (observation: Observation | null) => Promise<Prepared>,
): Promise<Task> => {
  const signal = deps.gate.pass(mutation.signal);
  const operation = await deps.changes.start({ mutation }, async (taskId) => {
    const stored = await readRecord(deps, signal);
    const observation = stored && { record: stored.value, ...(await readCeph(deps, stored.value, signal)) };
    const { record, disks, replaces } = await prepare(observation);
    const key = keys.hostStorage;
    const isSetUp = record.setUp !== null;
    return {
      title: isSetUp ? 'set-up of replicated storage' : 'addition of disks to replicated storage',
      data: { fsid: record.fsid, disks, replaces, isSetUp, addedCount: 0 },
      also: {
        compares: [{ kind: 'mod-revision', key, equals: stored?.modRevision ?? 0n }],
        then: [{ kind: 'put', key, value: createStorageStore(deps.etcd).codec.encode({ ...record, taskId }) }],
      },
    };
  });
  return deps.changes.toTask(operation);
};

/** Like `findOrphans`, but also throws `CONFIRMATION_REQUIRED` if a set-up that must start again names no disks. */
const planRestart = async (
  deps: StorageDeps,
  { observation, isResumed }: { readonly observation: Observation | null; readonly isResumed: boolean },
  signal: AbortSignal,
) => {
  if (!observation?.record.setUp || observation.ceph !== null) return null;
  const orphans = await findOrphans(deps, observation.record, signal);
  if (orphans === null || !isResumed) return orphans;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: "the set-up must start again, because too few of Ceph's monitors are left",
    hint: advice`Select and confirm the disks again. Run ${step('enable-storage', null, '--dry-run')}, and pass each disk with --disk.`,
  });
};

/**
 * Decides whether a set-up whose Ceph does not respond must start again. It must if no recorded node has an OSD, and the
 * remaining monitors cannot form a quorum.
 *
 * @returns The hosts that have the files of that Ceph cluster, or null if the set-up can resume.
 * @throws AppError `HOST_SERVICE_UNREACHABLE` if the decision depends on a node that does not respond, and the errors of
 * `readCephMonitorMap`.
 */
const findOrphans = async (deps: StorageDeps, { fsid, hosts }: StorageRecord, signal: AbortSignal) => {
  if (hosts.length === 0) return null;
  const nodes = (await listNodes(deps, signal)).flatMap(({ name }) => (hosts.includes(name) ? name : []));
  const memberships = await readMemberships(deps, nodes, signal);
  const members = [...memberships].flatMap(([host, found]) => (found?.fsid === fsid ? { host, ...found } : []));
  if (members.some(({ osds }) => osds.length > 0)) return null;
  const monitorHosts = members.flatMap(({ host, hasMonitor }) => (hasMonitor ? host : []));
  const stored = await Promise.all(
    monitorHosts.map((host) => deps.calls(host).call('readCephMonitorMap', { fsid }, signal)),
  );
  const [newest] = stored.flatMap(({ map }) => map ?? []).sort((a, b) => b.epoch - a.epoch);
  const listed = newest?.monitors ?? [];
  if (listed.filter(({ name }) => monitorHosts.includes(name)).length > listed.length / 2) return null;
  const silent = nodes.find((name) => !memberships.has(name));
  if (silent === undefined) return members;
  throw new AppError('HOST_SERVICE_UNREACHABLE', {
    message: `host ${silent} does not respond, and Ceph may need its monitor`,
    hint: advice`Start the host. If it is lost, run ${step('replace-host', silent)} or ${step('remove-host', silent, '--force')}, and select the disks again.`,
  });
};

type SetUp = {
  readonly before: StorageRecord | null;
  readonly selection: readonly SelectedDisk[];
  readonly lostFsid: string | undefined;
};

/** A restored cluster can have no record, or an older one, of a Ceph cluster that its hosts run. */
const requireNoOtherCeph = async (deps: StorageDeps, { before, selection, lostFsid }: SetUp, signal: AbortSignal) => {
  const survivors = await listReportingNodes(deps, lostFsid, signal);
  const hosts = (await listNodes(deps, signal)).filter(
    (host) => isTrusted(host) || survivors.includes(host.name) || selection.some((disk) => disk.host === host.name),
  );
  const online = hosts.flatMap(({ name, isOnline }) => (isOnline ? name : []));
  const [memberships, reports] = await Promise.all([readMemberships(deps, online, signal), deps.readRecords(signal)]);
  for (const { name } of hosts) {
    const fsid = (memberships.has(name) ? memberships.get(name) : reports.get(name)?.report?.ceph)?.fsid;
    if (fsid !== undefined && (fsid !== before?.fsid || !before.hosts.includes(name)))
      throw new AppError('CONFLICT', {
        message: `${name} already belongs to the Ceph cluster ${fsid}`,
        hint: advice`Run ${step('enable-storage', null, '--attach')} to use that cluster. It changes nothing in Ceph.`,
      });
  }
};

const requirePassed = ({ checks }: StoragePlan, acceptWarnings: boolean): void => {
  const failures = checks.filter(({ verdict }) => verdict === 'fail');
  const problems = failures.length > 0 ? failures : listBlockingChecks(checks, acceptWarnings);
  if (problems.length === 0) return;
  const messages = problems.slice(0, MAX_LISTED_CHECKS).map(({ detail }) => detail);
  throw new AppError('STORAGE_CHECK_FAILED', {
    message: `the checks have ${failures.length > 0 ? 'failed' : 'warnings'}: ${messages.join(' ')}`,
    ...(failures.length === 0 && { hint: 'Nothing was changed. Fix the causes, or pass --accept-warnings.' }),
  });
};

/** The host compares the fingerprint again directly before the erase. This check only fails earlier. */
const withAddresses = (selection: readonly SelectedDisk[], { plan, addresses }: Checked): AddDisks['disks'] =>
  selection.flatMap(({ host, id, fingerprint }) => {
    const disk = plan.disks.find((candidate) => candidate.host === host && candidate.id === id);
    if (disk === undefined) return [];
    if (disk.fingerprint !== fingerprint && disk.fingerprint !== ERASED_FINGERPRINT)
      throw new AppError('STORAGE_CHECK_FAILED', {
        message: `disk ${id} of ${host} has changed since it was selected`,
        hint: 'Nothing was changed. Review the disk, and select it again.',
      });
    return [{ host, id, fingerprint, address: addresses.get(host) ?? '' }];
  });
