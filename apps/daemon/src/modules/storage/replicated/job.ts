/** The job `host.storage`, which sets up replicated storage or adds disks. It keeps no state of its own. See DESIGN.md. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { UpdateAction } from '@quorate/core/hosts/updates';
import { z } from 'zod';
import type { CommittingRun, UndoRun } from '../../jobs/job-kind';
import { defineVmJobKind } from '../../resources/vm-job';
import { listNodes, readMemberships, readRecord, type StorageDeps, updateRecord } from './deps';
import { joinHosts } from './join';
import { type Ceph, changeCeph, requireCeph } from './observe';
import { registerPool, reuseLostPool } from './pool';
import { createStorageStore, SelectedDiskSchema, type StorageRecord } from './store';

export const STORAGE_JOB = 'host.storage';
const JOB_TIMEOUT_MS = 6 * 3_600_000;
const POLL_MS = 2_000;
const INSTALL_TIMEOUT_MS = 3_600_000;
/** The loop continues the installation on a node that takes longer. */
const CLIENT_TIMEOUT_MS = 300_000;
const CLEAN_TIMEOUT_MS = 300_000;

const PayloadSchema = z.object({
  fsid: z.uuid(),
  /** The generation of the cluster in which the disks were selected. */
  generation: z.number(),
  /** `address` is the host's address for Ceph. */
  disks: z.array(SelectedDiskSchema.extend({ address: z.ipv4() })),
  /** The UUID of the OSD to remove afterward. Ceph reuses the numbers of OSDs. */
  replaces: z.uuid().nullable(),
  by: z.string(),
});
export type StoragePayload = z.infer<typeof PayloadSchema>;
type Work = StoragePayload & { readonly record: StorageRecord };

export const toLockHolder = (id: string, by: string) => ({
  id,
  by,
  purpose: 'change of replicated storage',
  isJob: true,
});

export const createStorageJobKind = (deps: StorageDeps) =>
  defineVmJobKind({
    kind: STORAGE_JOB,
    schema: PayloadSchema,
    timeoutMs: JOB_TIMEOUT_MS,
    run: async (payload, run) => {
      // A dead host must not keep the host lock forever, and another request resumes the work.
      run.allowFailure('keep');
      await runJob(deps, payload, run);
      return null;
    },
    undo: (_, run) => forgetCanceledSetUp(deps, run),
  });

/** A failed set-up keeps its record, so that the status shows the job. Lost storage is reported as lost again. */
const forgetCanceledSetUp = async (deps: StorageDeps, { id, cause, signal }: UndoRun): Promise<void> => {
  if (cause !== 'canceled') return;
  await createStorageStore(deps.etcd).modify(
    '',
    (stored) => {
      if (stored?.job?.id !== id || stored.hosts.length > 0) return null;
      const { lostFsid: fsid, lostNetwork: network = null } = stored.setUp ?? {};
      return { value: fsid ? { ...stored, fsid, network, setUp: null } : null };
    },
    { signal },
  );
};

const runJob = async (deps: StorageDeps, payload: StoragePayload, run: CommittingRun): Promise<void> => {
  const { fsid, disks, by } = payload;
  const { signal } = run;
  const before = (await readRecord(deps, signal))?.value;
  if (payload.generation !== deps.generation || before?.fsid !== fsid || before.job?.id !== run.id)
    throw new AppError('CONFLICT', {
      message: 'the job is obsolete, because the cluster was restored or its storage was changed after the request',
      hint: 'Run "quorate storage status", and repeat the request if necessary.',
    });
  await deps.lock.acquire(toLockHolder(run.id, by), signal);
  const selected = [...new Set(disks.map(({ host }) => host))];
  if (!run.isCommitted()) await installPackages(deps, { selected, withClients: before.setUp !== null }, run);
  await run.commit();
  const edit = ({ hosts }: StorageRecord) => ({ hosts: [...new Set([...hosts, ...selected])].sort() });
  const work = { ...payload, record: await updateRecord(deps, { fsid, edit }, signal) };
  await joinHosts(deps, work, run);
  await createOsds(deps, work, run);
  const ceph = await requireCeph(deps, work.record, signal);
  await removeReplacedOsds(deps, { ...work, ceph }, signal);
  run.progress({ percent: 80, message: 'configuring the pool' });
  await changeCeph(deps, { ceph, change: { kind: 'createPool' } }, signal);
  if (work.record.setUp !== null) await finishSetUp(deps, work, run);
};

const installPackages = async (
  deps: StorageDeps,
  { selected, withClients }: { readonly selected: readonly string[]; readonly withClients: boolean },
  run: CommittingRun,
): Promise<void> => {
  const { clock } = deps;
  const finished = new AbortController();
  const signal = AbortSignal.any([run.signal, finished.signal]);
  const install = async (host: string, action: UpdateAction, timeoutMs: number): Promise<void> => {
    const id = `${run.id.toLowerCase().replace(/[^a-z0-9]/g, '')}-${action}`;
    for (
      const untilMs = clock.monotonic() + timeoutMs;
      clock.monotonic() < untilMs;
      await clock.sleep(POLL_MS, signal)
    ) {
      const { state, log } = await deps.calls(host).call('runUpdate', { id, action }, signal);
      if (state === 'succeeded') return;
      if (state !== 'failed') continue;
      run.log(log, 'err');
      const lastLine = log.trim().split('\n').at(-1);
      throw new AppError('HOST_COMMAND_FAILED', { message: `apt failed to install Ceph on ${host}: ${lastLine}` });
    }
    throw new AppError('HOST_COMMAND_FAILED', { message: `apt has not finished installing Ceph on ${host}` });
  };
  const installClient = (host: string): Promise<void> =>
    install(host, 'install-ceph-client', CLIENT_TIMEOUT_MS).catch((error: unknown) => {
      if (!signal.aborted && !isAppError(error, 'HOST_NOT_MANAGED'))
        run.log(`Ceph's client was not installed on ${host}. Quorate retries later.`, 'note');
    });
  const others = withClients ? (await listNodes(deps, signal)).filter(({ name }) => !selected.includes(name)) : [];
  run.progress({ percent: 0, message: "installing Ceph's packages" });
  await Promise.all([
    ...selected.map((host) => install(host, 'install-ceph', INSTALL_TIMEOUT_MS)),
    ...others.flatMap(({ name, isOnline }) => (isOnline ? installClient(name) : [])),
  ]).finally(() => finished.abort());
};

const createOsds = async (deps: StorageDeps, { fsid, disks }: Work, { progress, signal }: CommittingRun) => {
  for (const [index, { host, id, fingerprint }] of disks.entries()) {
    progress({ percent: 50 + Math.floor((30 * index) / disks.length), message: `adding disk ${id} of ${host}` });
    const { membership } = await deps.calls(host).call('readCephMembership', {}, signal);
    const osd = await deps.calls(host).call('createOsd', { fsid, disk: { id, fingerprint } }, signal);
    if (!membership?.osds.some(({ uuid, isComplete }) => uuid === osd.uuid && isComplete))
      deps.events.record({ type: 'storage.disk-added', subject: host, detail: `Disk ${id} is OSD ${osd.id}` });
    // The scheduler reserves the memory that the report names.
    await deps.refresh(host, signal);
  }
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

const finishSetUp = async (deps: StorageDeps, { fsid, record, by }: Work, { progress, signal }: CommittingRun) => {
  progress({ percent: 85, message: 'waiting until the pool is ready' });
  const ceph = await waitUntilClean(deps, record, signal);
  progress({ percent: 95, message: `creating storage pool ${record.pool}` });
  await reuseLostPool(deps, { ceph, name: record.pool, lostFsid: record.setUp?.lostFsid }, signal);
  const pool = await registerPool(deps, { ceph, name: record.pool, by }, signal);
  await updateRecord(deps, { fsid, edit: () => ({ pool, setUp: null }) }, signal);
  deps.events.record({ type: 'storage.enabled', subject: pool, detail: `${by} set up the Ceph cluster ${fsid}` });
};

/** A pool that works is accepted at the deadline, because a resumed set-up can have data that takes long to copy. */
const waitUntilClean = async (deps: StorageDeps, record: StorageRecord, signal: AbortSignal): Promise<Ceph> => {
  const { clock } = deps;
  for (const untilMs = clock.monotonic() + CLEAN_TIMEOUT_MS; ; await clock.sleep(POLL_MS, signal)) {
    const ceph = await requireCeph(deps, record, signal);
    const { data } = ceph.state;
    const isActive = data !== null && data.placementGroups > 0 && data.inactive + data.unknown === 0;
    const isLate = clock.monotonic() > untilMs;
    if (isActive && (isLate || data.clean === data.placementGroups)) return ceph;
    if (isLate)
      throw new AppError('STORAGE_UNAVAILABLE', {
        message: "Ceph's pool has not become ready",
        hint: 'Fix the problems that "quorate storage status" shows, and run "quorate storage enable" to resume.',
        data: { isFinal: true },
      });
  }
};
