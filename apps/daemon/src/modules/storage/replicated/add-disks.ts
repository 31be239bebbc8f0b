/** The operation `storage.add-disks`, which sets up replicated storage, or adds and replaces disks. See DESIGN.md. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { UpdateAction } from '@quorate/core/hosts/updates';
import { shellCommand } from '@quorate/core/steps/advice';
import * as z from 'zod';
import type { Operation, OperationDefinition, Outcome, StepContext } from '../../../platform/operations/definition';
import { ADD_DISKS_KIND, listNodes, readMemberships, readRecord, type StorageDeps, updateRecord } from './deps';
import { joinHosts } from './join';
import { type Ceph, changeCeph, requireCeph } from './observe';
import { registerPool, reuseLostPool } from './pool';
import { createStorageStore, SelectedDiskSchema, type StorageRecord } from './store';

/** A dead host must not block other operations for long, and another request resumes the work. */
const STEP_TIMEOUT_MS = 180_000;
const INSTALL_TIMEOUT_MS = 3_600_000;
/** The loop continues the installation on a node that takes longer. */
const CLIENT_TIMEOUT_MS = 300_000;
const CLEAN_TIMEOUT_MS = 300_000;

// @stored operations/storage.add-disks
export const AddDisksSchema = z.object({
  fsid: z.uuid(),
  /** `address` is the host's address for Ceph. */
  disks: z.array(SelectedDiskSchema.extend({ address: z.ipv4() })),
  /** The UUID of the OSD to remove afterward. Ceph reuses the numbers of OSDs. */
  replaces: z.uuid().nullable(),
  isSetUp: z.boolean(),
  /** The number of `disks` that are OSDs now. */
  addedCount: z.number().int(),
});
export type AddDisks = z.infer<typeof AddDisksSchema>;

type Work = AddDisks & { readonly record: StorageRecord };
type StorageStep = (
  deps: StorageDeps,
  operation: Operation<AddDisks>,
  context: StepContext<AddDisks>,
) => Promise<Outcome<AddDisks>>;

export const defineAddDisks = (deps: StorageDeps): OperationDefinition<AddDisks> => {
  const withoutReturn = (title: string, step: StorageStep) =>
    ({ title, cancel: 'never', timeoutMs: STEP_TIMEOUT_MS, run: step.bind(null, deps) }) as const;
  return {
    kind: ADD_DISKS_KIND,
    group: 'hosts',
    access: { role: 'admin', scope: 'cluster', requiresUnscopedToken: true },
    schema: AddDisksSchema,
    steps: {
      install: {
        title: "installing Ceph's packages",
        timeoutMs: STEP_TIMEOUT_MS,
        run: installPackages.bind(null, deps),
      },
      join: withoutReturn('connecting the hosts to Ceph', joinSelectedHosts),
      disks: withoutReturn('adding the disks', createOsds),
      pool: withoutReturn('configuring the pool', configurePool),
      register: {
        ...withoutReturn('creating the storage pool', finishSetUp),
        timeoutMs: CLEAN_TIMEOUT_MS + STEP_TIMEOUT_MS,
      },
      'clean-up': { title: 'cleaning up', run: forgetCanceledSetUp.bind(null, deps) },
    },
    undo: { step: 'clean-up' },
    describe: ({ data }) => ({ steps: ['install', 'join', 'disks', 'pool', ...(data.isSetUp ? ['register'] : [])] }),
  };
};

const listSelectedHosts = ({ disks }: AddDisks): string[] => [...new Set(disks.map(({ host }) => host))];

/** Throws `CONFLICT` if the record belongs to another Ceph cluster. */
const readWork = async (deps: StorageDeps, data: AddDisks, signal: AbortSignal): Promise<Work> => {
  const record = (await readRecord(deps, signal))?.value;
  if (record?.fsid === data.fsid) return { ...data, record };
  throw new AppError('CONFLICT', { message: 'the replicated storage was changed by another request' });
};

/** A failed set-up keeps its record, so that the status shows it. Lost storage is reported as lost again. */
const forgetCanceledSetUp: StorageStep = async (deps, { id, isCanceled }, { signal }) => {
  const forget = (stored: StorageRecord | null) => {
    if (stored?.taskId !== id || stored.hosts.length > 0) return null;
    const { lostFsid: fsid, lostNetwork: network = null } = stored.setUp ?? {};
    return { value: fsid ? { ...stored, fsid, network, setUp: null } : null };
  };
  if (isCanceled) await createStorageStore(deps.etcd).modify('', forget, { signal });
  return { kind: 'finish' };
};

const installPackages: StorageStep = async (deps, { id, startedAtMs, stepAtMs, data }, { signal }) => {
  const elapsedMs = deps.clock.now() - startedAtMs;
  const run = (host: string, action: UpdateAction) =>
    deps.calls(host).call('runUpdate', { id: `${id}-${action}`, action }, signal);
  const selected = listSelectedHosts(data);
  const pending: string[] = [];
  for (const [host, { state, log }] of await Promise.all(
    selected.map(async (name) => [name, await run(name, 'install-ceph')] as const),
  )) {
    const message = `apt failed to install Ceph on ${host}: ${log.trim().split('\n').at(-1)}`;
    if (state === 'failed') return { kind: 'fail', code: 'HOST_COMMAND_FAILED', message, log };
    if (state !== 'succeeded') pending.push(host);
  }
  if (pending.length > 0 && elapsedMs > INSTALL_TIMEOUT_MS)
    return {
      kind: 'fail',
      code: 'HOST_COMMAND_FAILED',
      message: `apt has not finished installing Ceph on ${pending[0]}`,
    };
  const notes: string[] = [];
  const installClient = async (host: string): Promise<void> => {
    const state = await run(host, 'install-ceph-client').then(
      (result) => result.state,
      (error: unknown) => (isAppError(error, 'HOST_NOT_MANAGED') ? 'unmanaged' : 'failed'),
    );
    if (state === 'succeeded' || state === 'unmanaged') return;
    if (state !== 'failed' && elapsedMs < CLIENT_TIMEOUT_MS) pending.push(host);
    else notes.push(`Ceph's client was not installed on ${host}. Quorate retries later.`);
  };
  const others = data.isSetUp
    ? (await listNodes(deps, signal)).filter(({ name, isOnline }) => isOnline && !selected.includes(name))
    : [];
  await Promise.all(others.map(({ name }) => installClient(name)));
  if (pending.length === 0) return { kind: 'next', notes };
  // The step's timeout only limits the wait for a host that does not respond.
  const hasProgressed = deps.clock.now() - stepAtMs > STEP_TIMEOUT_MS / 3;
  return { kind: 'wait', detail: `waiting for apt on ${pending.sort().join(', ')}`, hasProgressed };
};

const joinSelectedHosts: StorageStep = async (deps, { data }, { save, signal }) => {
  const edit = ({ hosts }: StorageRecord) => ({ hosts: [...new Set([...hosts, ...listSelectedHosts(data)])].sort() });
  const record = await updateRecord(deps, { fsid: data.fsid, edit }, signal);
  await joinHosts(deps, { ...data, record }, { signal, report: save });
  return { kind: 'next' };
};

const createOsds: StorageStep = async (deps, { data: { fsid, disks, addedCount } }, { save, signal }) => {
  const disk = disks[addedCount];
  if (disk === undefined) return { kind: 'next' };
  const { host, id, fingerprint } = disk;
  await save(`disk ${id} of ${host}`);
  const { membership } = await deps.calls(host).call('readCephMembership', {}, signal);
  const osd = await deps.calls(host).call('createOsd', { fsid, disk: { id, fingerprint } }, signal);
  if (!membership?.osds.some(({ uuid, isComplete }) => uuid === osd.uuid && isComplete))
    deps.events.record({ type: 'storage.disk-added', subject: host, detail: `Disk ${id} is OSD ${osd.id}` });
  // The scheduler reserves the memory that the report names.
  await deps.refresh(host, signal);
  return { kind: 'continue', step: 'disks', changes: { addedCount: addedCount + 1 } };
};

const configurePool: StorageStep = async (deps, { data }, { signal }) => {
  const work = await readWork(deps, data, signal);
  const ceph = await requireCeph(deps, work.record, signal);
  await removeReplacedOsds(deps, { ...work, ceph }, signal);
  await changeCeph(deps, { ceph, change: { kind: 'createPool' } }, signal);
  return { kind: data.isSetUp ? 'next' : 'finish' };
};

/**
 * Marks the replaced OSD, those that a selected host has lost with its system disk, and those that an earlier attempt of
 * the set-up has left unfinished. The loop deletes them once Ceph no longer needs them.
 */
const removeReplacedOsds = async (deps: StorageDeps, work: Work & { readonly ceph: Ceph }, signal: AbortSignal) => {
  const { ceph, disks, record, replaces } = work;
  const memberships = await readMemberships(
    deps,
    disks.map(({ host }) => host),
    signal,
  );
  for (const { uuid, host, hasStarted, isUp, isRemoving } of ceph.state.osds) {
    const isLost = host !== null && !isUp && memberships.get(host)?.osds.every((osd) => osd.uuid !== uuid) === true;
    const isAbandoned = record.setUp !== null && host !== null && !hasStarted;
    if (!isRemoving && (uuid === replaces || isLost || isAbandoned))
      await changeCeph(deps, { ceph, change: { kind: 'startRemoval', uuid } }, signal);
  }
};

/** A pool that works is accepted at the deadline, because a resumed set-up can have data that takes long to copy. */
const finishSetUp: StorageStep = async (deps, { data, startedBy: by, stepAtMs }, { signal }) => {
  const { fsid, record } = await readWork(deps, data, signal);
  if (record.setUp === null) return { kind: 'next' };
  const ceph = await requireCeph(deps, record, signal);
  const groups = ceph.state.data;
  const isActive = groups !== null && groups.placementGroups > 0 && groups.inactive + groups.unknown === 0;
  const isLate = deps.clock.now() - stepAtMs > CLEAN_TIMEOUT_MS;
  if (!isLate && !(isActive && groups.clean === groups.placementGroups))
    return { kind: 'wait', detail: 'waiting until the pool is ready' };
  if (!isActive) {
    const hint = `Fix the problems that ${shellCommand('storage status')} shows, and run ${shellCommand('storage enable')} to resume.`;
    return { kind: 'fail', code: 'STORAGE_UNAVAILABLE', message: "Ceph's pool has not become ready", hint };
  }
  await reuseLostPool(deps, { ceph, name: record.pool, lostFsid: record.setUp.lostFsid }, signal);
  const pool = await registerPool(deps, { ceph, name: record.pool, by }, signal);
  await updateRecord(deps, { fsid, edit: () => ({ pool, setUp: null }) }, signal);
  deps.events.record({ type: 'storage.enabled', subject: pool, detail: `${by} set up the Ceph cluster ${fsid}` });
  return { kind: 'next' };
};
