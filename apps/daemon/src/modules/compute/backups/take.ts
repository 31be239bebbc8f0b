/** The work of `vm.backup` and `vm.backup-prove`. An attempt never goes on with what another has begun: it clears that away, and takes the disks anew. */

import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import type { TakeVmBackupInput } from '@quorate/core/api/vm-backups';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { SEED_BYTES } from '@quorate/core/compute/network-calls';
import { isInService } from '@quorate/core/compute/node';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { without } from '@quorate/core/versions/features';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { isRetryableVmJobError, MACHINES_RETRY } from '../vm-job';
import type { VmRow } from '../vms/store';
import type { BackupsDeps } from './deps';
import { changeRow, discard, endWork, findKept, rescue, tidy, unknownBackup } from './keep';
import { requireClusterKey, writeManifest } from './manifest';
import { bringDisks, inWords, nodeFor, type Place, putDisk, shelfAt, volumeIn } from './shelf';
import { backupFileOf, diskFileOf, manifestFileOf, type VmBackupProof, type VmBackupRow, withoutSeed } from './store';

const BACKUPS_MAX = 5_000;
const UNDO_MS = 4_000;
/** What says of a backup that it is not as it was. */
const DAMAGE = ['FILE_CORRUPT', 'SNAPSHOT_CORRUPT', 'SNAPSHOT_KEY_UNKNOWN', 'IMAGE_INVALID', 'NOT_FOUND'];

/** Of the nodes that are ready and have the pool, those with most room first. Throws NOT_FOUND. */
const byRoom = async (deps: BackupsDeps, name: string, signal: AbortSignal) => {
  const [nodes, pools] = await Promise.all([deps.nodes(signal), deps.pools.usable(signal)]);
  const pool = pools.find(({ place }) => place.name === name);
  if (pool === undefined)
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${name} does not exist`,
      hint: 'Run "quorate pool list" to list the storage pools.',
    });
  const sorted = pool.nodes.toSorted((a, b) => (b.freeBytes ?? 0) - (a.freeBytes ?? 0));
  return { pool, ready: sorted.flatMap(({ node }) => nodes.filter((one) => one.name === node && isInService(one))) };
};

/** Throws INVALID_INPUT, NOT_FOUND, CONFLICT, NODE_UNSCHEDULABLE. */
export const choosePlace = async (
  deps: BackupsDeps,
  { wish, vm }: { readonly wish: TakeVmBackupInput; readonly vm: VmRow },
  signal: AbortSignal,
): Promise<Place> => {
  const isNamed = wish.node !== undefined || wish.pool !== undefined;
  if (wish.to === 'object-store' && isNamed)
    throw new AppError('INVALID_INPUT', {
      message: 'a VM backup can be stored either in the object store or on a node, but not both',
    });
  const bucket = isNamed || wish.to === 'node' ? null : await deps.policy.bucket(signal);
  if (bucket !== null) return { kind: 'object-store', bucket: bucket.own.place };
  if (wish.to === 'object-store')
    throw new AppError('CONFLICT', {
      message: 'no object store is configured for this cluster',
      hint: 'Configure an object store with "quorate backup policy set".',
    });
  const { pool, ready } = await byRoom(deps, wish.pool ?? LOCAL_POOL, signal);
  const node =
    wish.node === undefined
      ? ready.find(({ name }) => name !== vm.node)?.name
      : pool.nodes.find((one) => one.node === wish.node)?.node;
  if (node !== undefined) return { kind: 'node', node, pool: pool.place };
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `${wish.node === undefined ? `no ready node other than ${vm.node} has` : `node ${wish.node} does not exist or does not have`} storage pool ${pool.place.name}`,
    hint: `Add a node or configure an object store. You can use --node ${vm.node} to store the backup on the VM's own node, but the backup is then lost if that node fails.`,
  });
};

export const vmNotFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM ${name} does not exist`,
    hint: 'Run "quorate vm list" to list the VMs.',
    data: { name },
  });

/** Records what is about to be written where, so that it can be cleared away whoever dies. */
const begin = async (deps: BackupsDeps, wish: TakeVmBackupInput, { id, fence, signal }: JobRun) => {
  const { store } = deps;
  const [{ createdBy }, all] = await Promise.all([deps.queue.jobs.show(id, signal), store.all(signal)]);
  if (all.filter(({ value }) => !value.isUnauthenticated).length >= BACKUPS_MAX)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${BACKUPS_MAX} VM backups has been reached`,
      hint: 'Delete old backups with "quorate vm backup delete".',
    });
  for (;;) {
    const { vms, turn } = await deps.vms.look(signal);
    const vm = vms.find(({ value }) => value.spec.name === wish.vm)?.value;
    if (vm === undefined) throw vmNotFoundError(wish.vm);
    const { spec, node } = vm;
    const versions = deps.observer.feed.get().members.map(({ quorateVersion }) => ({ version: quorateVersion }));
    const seed =
      without(
        'seed-in-vm-backups',
        versions.filter(({ version }) => version !== null),
      ).length === 0
        ? spec.seed
        : null;
    const sources = [...spec.disks, ...(seed === null ? [] : [{ volume: seed, sizeBytes: SEED_BYTES }])];
    const volumes = sources.map(
      ({ volume }, at): Volume => ({
        ...volume,
        name: backupFileOf({ id, fence }, `taken${at}.qcow2`),
        format: 'qcow2',
      }),
    );
    const { cpus, memoryBytes, name } = spec;
    const row: VmBackupRow = {
      ...{
        v: 1,
        id,
        fence,
        phase: 'taking',
        takenAtMs: Math.round(deps.clock.now()),
        takenBy: createdBy,
        wasRunning: false,
        proof: null,
      },
      vm: {
        id: spec.id,
        name,
        cpus,
        memoryBytes,
        networks: spec.nics.map(({ network }) => network.name),
        hasSeed: spec.seed !== null,
        ...(seed !== null && { includesSeed: true }),
      },
      disks: sources.map(({ sizeBytes }) => ({ sizeBytes: 0, virtualBytes: sizeBytes, sha256: '', key: null })),
      place: await choosePlace(deps, { wish, vm }, signal),
      work: { jobId: id, scratch: { node, volumes } },
    };
    const txn = { compares: [store.unchanged(id, 0n), ...turn.compares], then: [store.put(id, row), ...turn.then] };
    if ((await commit(deps, txn, { signal })).ok) return { row, node, volumes, seed };
    if ((await store.get(id, signal)) !== null) throw overtaken();
  }
};

const overtaken = (): AppError =>
  new AppError('JOB_LEASE_LOST', { message: 'another job attempt has taken over this VM backup' });

/** It is a backup from the moment that its record says `kept`: by then all its files are on disk where they belong. */
const take = async (deps: BackupsDeps, wish: TakeVmBackupInput, run: JobRun): Promise<VmBackupRow> => {
  const { signal, progress: onProgress } = run;
  const { row, node, volumes, seed } = await begin(deps, wish, run);
  try {
    const { wasRunning, virtualBytes } = await deps.links.call(
      { node, call: backupCalls.take },
      { id: row.vm.id, volumes: [...withoutSeed(row, volumes)] },
      { signal, onProgress },
    );
    const seedCopy = volumes.at(-1);
    if (seed !== null && seedCopy !== undefined)
      await deps.links.call({ node, call: volumeCalls.copy }, { from: seed, to: seedCopy }, { signal });
    const disks: VmBackupRow['disks'] = [];
    for (const [index, volume] of volumes.entries()) {
      const bytes = await deps.pools.readVolume({ node, volume }, signal);
      const key = await putDisk(deps, { row, index, bytes }, run);
      disks.push({
        sizeBytes: bytes.sizeBytes,
        virtualBytes: virtualBytes[index] ?? SEED_BYTES,
        sha256: bytes.sha256(),
        key,
      });
    }
    const manifest = Buffer.from(
      writeManifest({ ...row, wasRunning, disks }, { key: requireClusterKey(deps), place: row.place }),
    );
    const sha256 = () => createHash('sha256').update(manifest).digest('hex');
    await shelfAt(deps, row.place).put(
      manifestFileOf(row),
      { sizeBytes: manifest.length, content: Readable.from([manifest]), sha256 },
      run,
    );
    const change = (now: VmBackupRow) =>
      now.phase === 'taking' ? ({ ...now, phase: 'kept', wasRunning, disks } as const) : undefined;
    const kept = await changeRow(deps, { row, change }, signal);
    if (kept === undefined) throw overtaken();
    deps.events.record({
      type: 'vm.backed-up',
      subject: row.vm.name,
      detail: `Created VM backup ${row.id} in ${inWords(row.place)}`,
    });
    return kept;
  } catch (error) {
    // Not if it was kept after all, by a write whose answer was lost.
    const undo = AbortSignal.timeout(UNDO_MS);
    await changeRow(
      deps,
      { row, change: (now) => (now.phase === 'kept' ? undefined : ({ ...now, phase: 'deleting' } as const)) },
      undo,
    )
      .then((marked) => marked && discard(deps, marked, undo))
      .catch(() => undefined);
    throw error;
  }
};

/** Tells as an event when a job gives up. */
const told = async <T>(
  { events }: BackupsDeps,
  { vm, run }: { readonly vm: string; readonly run: JobRun },
  work: () => Promise<T>,
): Promise<T> =>
  work().catch((thrown: unknown) => {
    const error = toAppError(thrown);
    if (!run.signal.aborted && (!isRetryableVmJobError(error) || run.attempt >= MACHINES_RETRY.attempts))
      events.record({ type: 'vm.backup-failed', subject: vm, detail: `The VM backup failed: ${error.message}` });
    throw error;
  });

/** Throws as `choosePlace` and `proveBackup` do, and POOL_FULL. One that fails its proof is kept all the same. */
export const takeBackup = (deps: BackupsDeps, wish: TakeVmBackupInput, run: JobRun) =>
  told(deps, { vm: wish.vm, run }, async () => {
    const { id, signal } = run;
    const found = (await deps.store.get(id, signal))?.value;
    const before = found && (await rescue(deps, found, signal));
    if (before !== undefined && before.phase !== 'kept') {
      if (BigInt(before.fence) > BigInt(run.fence)) throw overtaken();
      if (before.work?.jobId !== id) throw unknownBackup(id);
      const marked = await changeRow(
        deps,
        { row: before, change: (now) => (now.phase === 'kept' ? undefined : ({ ...now, phase: 'deleting' } as const)) },
        signal,
      );
      if (marked === undefined)
        throw new AppError('CONFLICT', {
          message: 'the previous attempt to create this VM backup had not finished',
          data: { isFinal: false },
        });
      await discard(deps, marked, signal);
    }
    const row = before?.phase === 'kept' ? before : await take(deps, wish, run);
    if (row.work?.jobId === id) await endWork(deps, row, signal);
    if (row.isUnauthenticated)
      throw new AppError('BACKUP_UNAUTHENTICATED', {
        message: `a previous attempt created VM backup ${id}, but its manifest does not have a valid signature`,
        hint: `Create a new backup with "quorate vm backup create ${wish.vm}".`,
      });
    try {
      return { id, proof: wish.verify ? await prove(deps, id, run) : null };
    } finally {
      if (!signal.aborted) await tidy(deps, row, run);
    }
  });

/** Throws NOT_FOUND, BACKUP_VERIFICATION_FAILED, and QEMU_MISSING or NODE_UNSCHEDULABLE where no proof can be made. */
export const proveBackup = async (deps: BackupsDeps, id: string, run: JobRun) =>
  told(deps, { vm: (await findKept(deps, id, run.signal)).vm.name, run }, async () => ({
    id,
    proof: await prove(deps, id, run),
  }));

/** Where it lies; one of the object store is fetched, so that it is that copy which is proven. */
const benchFor = async (deps: BackupsDeps, row: VmBackupRow, { fence, signal }: JobRun) => {
  const { place, disks } = row;
  if (place.kind === 'node') {
    const node = await nodeFor(deps, place, signal);
    if (node !== null) return { node, volumes: disks.map((_, at) => volumeIn(place, diskFileOf(row, at))) };
    throw new AppError('NODE_UNSCHEDULABLE', { message: `${inWords(place)} is no longer part of this cluster` });
  }
  const { pool, ready } = await byRoom(deps, LOCAL_POOL, signal);
  const node = ready.find(({ qemuVersion }) => qemuVersion !== null)?.name;
  if (node === undefined)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: 'cannot run a boot test of the VM backup, because no node with QEMU is ready',
    });
  return {
    node,
    volumes: disks.map(
      (_, at): Volume => ({
        pool: pool.place,
        name: backupFileOf({ id: row.id, fence }, `proof${at}.qcow2`),
        format: 'qcow2',
      }),
    ),
  };
};

const prove = async (deps: BackupsDeps, id: string, run: JobRun): Promise<string> => {
  const { signal, progress: onProgress } = run;
  const before = await findKept(deps, id, signal);
  const busy = new AppError('CONFLICT', {
    message: `VM backup ${id} is in use by another job`,
    data: { isFinal: false },
  });
  if (before.work !== null) {
    if (before.work.jobId !== run.id && !(await deps.queue.maker.isOver(before.work.jobId, signal))) throw busy;
    await endWork(deps, before, signal);
  }
  const bench = await benchFor(deps, before, run);
  const work = { jobId: run.id, scratch: before.place.kind === 'node' ? null : bench };
  const row = await changeRow(
    deps,
    { row: before, change: (now) => (now.work === null ? { ...now, work } : undefined) },
    signal,
  );
  if (row === undefined) throw busy;
  const look = async (): Promise<Omit<VmBackupProof, 'at'>> => {
    const error = work.scratch && (await bringDisks(deps, { row, ...bench }, run).then(() => null, toAppError));
    if (error !== null)
      return DAMAGE.includes(error.code)
        ? { isGood: false, words: error.message, consoleText: '' }
        : Promise.reject(error);
    const disks = bench.volumes.map((volume, at) => ({ volume, sha256: row.disks[at]?.sha256 ?? '' }));
    return deps.links.call(
      { node: bench.node, call: backupCalls.prove },
      {
        cpus: row.vm.cpus,
        memoryBytes: row.vm.memoryBytes,
        disks: [...withoutSeed(row, disks)],
        seed: row.vm.includesSeed ? disks.at(-1) : undefined,
      },
      { signal, onProgress },
    );
  };
  try {
    const proof = { ...(await look()), at: new Date(deps.clock.now()).toISOString() };
    await changeRow(deps, { row, change: (now) => ({ ...now, proof }) }, signal);
    if (proof.isGood) return proof.words;
    throw new AppError('BACKUP_VERIFICATION_FAILED', {
      message: `backup ${id} of VM ${row.vm.name} failed verification: ${proof.words}`,
    });
  } finally {
    await endWork(deps, row, AbortSignal.timeout(UNDO_MS)).catch(() => undefined);
  }
};
