/** Verifies a backup of 0.3.2. A backup in a pool is tested in place, and a backup in the object store is downloaded. */
import { LOCAL_POOL } from '@quorate/core/api/pools';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { isInService } from '@quorate/core/compute/node';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import type { BackupsDeps } from './deps';
import { removeLegacyScratch, restoreLegacyDisks } from './legacy';
import { getPool, listNodesOfPool, noAccessError } from './locations';
import { CLEANUP_TIMEOUT_MS, updateBackupRecord } from './maintenance';
import { type LegacyBackupRecord, legacyFileName, type VmBackupRecord } from './store';

const CORRUPTION_CODES = ['FILE_CORRUPT', 'SNAPSHOT_CORRUPT', 'SNAPSHOT_KEY_UNKNOWN', 'IMAGE_INVALID', 'NOT_FOUND'];

/** Checks and boots a backup that the job has marked as in use. Throws `NODE_UNSCHEDULABLE` or `CONFLICT`. */
export const runLegacyBootTest = async (deps: BackupsDeps, record: LegacyBackupRecord, run: JobRun) => {
  const { signal, progress: onProgress } = run;
  const { place, vm } = record;
  const node =
    place.kind === 'node'
      ? (await listNodesOfPool(deps, place, signal))[0]
      : (await deps.nodes(signal)).find((entry) => isInService(entry) && entry.qemuVersion !== null)?.name;
  if (node === undefined) throw noAccessError(place);
  const pool = place.kind === 'node' ? place.pool : (await getPool(deps, LOCAL_POOL, signal)).place;
  const fence = place.kind === 'node' ? record.fence : run.fence;
  const disks = record.disks.map(({ sha256 }, index) => {
    const volume: Volume = { pool, name: legacyFileName({ id: record.id, fence }, index), format: 'qcow2' };
    return { volume, sha256 };
  });
  const boot = async () => {
    const input = { cpus: vm.cpus, memoryBytes: vm.memoryBytes, disks };
    const { isGood, outcome, words, consoleText } = await deps.links.call({ node, call: backupCalls.prove }, input, {
      signal,
      onProgress,
    });
    return { outcome: outcome ?? (isGood ? 'passed' : 'failed'), message: words, consoleText } as const;
  };
  if (place.kind === 'node') return boot();

  // The record names the temporary volumes, so that they are deleted even after a crash.
  if (record.work?.jobId === run.id) await removeLegacyScratch(deps, record, signal);
  const scratch = { node, volumes: disks.map(({ volume }) => volume) };
  const change = (current: VmBackupRecord) =>
    current.work?.jobId === run.id ? { ...current, work: { jobId: run.id, scratch } } : undefined;
  const marked = await updateBackupRecord(deps, { record, change }, signal);
  if (marked === undefined)
    throw new AppError('CONFLICT', {
      message: `VM backup ${record.id} is in use by another job`,
      data: { isFinal: false },
    });
  try {
    const error = await restoreLegacyDisks(deps, { record, ...scratch }, run).then(() => null, toAppError);
    if (error === null) return await boot();
    if (!CORRUPTION_CODES.includes(error.code)) throw error;
    return { outcome: 'failed', message: error.message, consoleText: '' } as const;
  } finally {
    await removeLegacyScratch(deps, marked, signal.aborted ? AbortSignal.timeout(CLEANUP_TIMEOUT_MS) : signal);
  }
};
