/**
 * The job `storage-pool.scan` for a directory of the replica that runs the job. It reports which files were added,
 * changed or removed since the previous scan, and hashes only files whose size or modification time has changed. The
 * inventory stays in the replica's data directory, and the job's result contains counters and the first paths.
 */

import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import { abortOnHang, isolateDirectory } from '@quorate/kit/isolated-directories';
import { open, realpath } from '@quorate/kit/isolated-fs';
import { z } from 'zod';
import { type DeclaredJobKind, defineJobKind, type JobResult, type JobRun } from '../../../jobs/job-kind';
import {
  type ChangeKind,
  type CompareDeps,
  compareEntry,
  emptyTally,
  finishComparison,
} from './storage-pool-scan-compare';
import { type InventoryReader, readInventory, writeInventory } from './storage-pool-scan-inventory';
import { getErrorCode, walkTree } from './storage-pool-scan-walk';

const KIND = 'storage-pool.scan';
const TIMEOUT_MS = 6 * 3_600_000;
/**
 * The maximum number of paths of each kind in the result. Their total size is also limited, because a result holds 64
 * KiB.
 */
const MAX_REPORTED_PATHS = 100;
const MAX_REPORTED_BYTES = 12_000;
const PROGRESS_EVERY_ENTRIES = 200;

const PoolScanSchema = z.strictObject({
  pool: z
    .string()
    .max(4_096)
    .regex(/^\/[^\0]*$/, 'must be the name of a storage pool or the absolute path of a directory'),
});

/**
 * `pools` lists the absolute paths that this replica's configuration allows. `directory` is where inventories are
 * stored.
 */
type ScanDeps = {
  readonly pools: readonly string[];
  readonly directory: string;
  readonly clock: Pick<Clock, 'monotonic'>;
};

/** Declares the job kind that scans a directory of this replica. */
export const storagePoolScanKind = (deps: ScanDeps): DeclaredJobKind =>
  defineJobKind({
    kind: KIND,
    schema: PoolScanSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    run: async ({ pool }, run) => {
      // This error is not final, because another replica may allow the directory.
      if (!deps.pools.includes(pool))
        throw new AppError('FORBIDDEN', {
          message: `this replica does not allow scanning ${pool}`,
          hint: "Add the directory to workers.pools in the replica's configuration.",
        });
      isolateDirectory(pool, {
        dataDir: dirname(deps.directory),
        toError: (reason) => new AppError('POOL_UNUSABLE', { message: `the file system of ${pool} ${reason}` }),
      });
      return abortOnHang([pool], run.signal, (signal) => scan(deps, { pool, run: { ...run, signal } }));
    },
  });

/**
 * Merges the two declarations of `storage-pool.scan` into one job kind. A payload with a pool name scans that pool on
 * its nodes, and a payload with a path scans a directory of the replica. The directory scan must come first in `kinds`.
 */
export const withDirectoryScans = (kinds: readonly DeclaredJobKind[]): readonly DeclaredJobKind[] => {
  const [byPath, byName] = kinds.filter(({ kind }) => kind === KIND);
  if (byPath === undefined || byName === undefined) return kinds;
  const selectKind = (payload: unknown): DeclaredJobKind => (byName.problem(payload) === null ? byName : byPath);
  const merged: DeclaredJobKind = {
    ...byPath,
    problem: (payload) => selectKind(payload).problem(payload),
    run: (payload, run) => selectKind(payload).run(payload, run),
  };
  return [...kinds.filter(({ kind }) => kind !== KIND), merged];
};

/** Returns the path of a scanned directory's inventory file. */
export const inventoryPath = (directory: string, pool: string): string =>
  join(directory, `${createHash('sha256').update(pool).digest('hex')}.jsonl`);

const scan = async (
  { directory, clock }: ScanDeps,
  { pool, run }: { readonly pool: string; readonly run: JobRun },
): Promise<JobResult> => {
  const startedAt = clock.monotonic();
  const root = await resolveRoot(pool);
  const path = inventoryPath(directory, pool);
  const last = await readInventory(path, pool);
  const next = await writeInventory(path, { pool, attemptId: `${run.id}-${run.attempt}` });
  try {
    const isFirst = last.fractionRead() === null;
    const { report, reported } = createPathReporter(run);
    const compare: CompareDeps = { root, last, next, tally: emptyTally(), report, signal: run.signal };
    await scanAll(compare, { run, last });
    if (!last.isIntact())
      run.log(
        'the inventory from the previous scan is partly corrupt, so some existing files are reported as added',
        'err',
      );
    await next.finish();
    const { tally } = compare;
    run.log(
      `scanned ${pluralize(tally.files, 'file')} (${formatBytes(tally.bytes)}): ${tally.added} added, ${tally.changed} changed, ${tally.removed} removed`,
      'note',
    );
    return { pool, isFirst, ...tally, first: reported, tookMs: Math.round(clock.monotonic() - startedAt) };
  } finally {
    last.close();
    await next.close();
  }
};

type ScanState = { readonly run: JobRun; readonly last: InventoryReader };

const scanAll = async (compare: CompareDeps, { run, last }: ScanState): Promise<void> => {
  const { tally, root } = compare;
  let entryCount = 0;
  for await (const entry of walkTree(root, run.signal)) {
    await compareEntry(compare, entry);
    entryCount += 1;
    if (entryCount % PROGRESS_EVERY_ENTRIES !== 1) continue;
    const fraction = last.fractionRead();
    run.progress({
      percent: fraction === null ? null : Math.min(99, Math.floor(fraction * 100)),
      message: `${pluralize(tally.files, 'file')} scanned, ${tally.hashedFiles} hashed`,
    });
  }
  await finishComparison(compare);
};

/**
 * Resolves the directory to scan. It may be a symbolic link, because the administrator configured it. Links below it
 * are not followed.
 */
const resolveRoot = async (pool: string): Promise<string> => {
  try {
    const root = await realpath(pool);
    await (await open(root, constants.O_RDONLY | constants.O_DIRECTORY)).close();
    return root;
  } catch (error) {
    const reason = getErrorCode(error);
    throw new AppError(reason === 'ENOENT' ? 'NOT_FOUND' : 'FILE_PERMISSION_DENIED', {
      message: `cannot read storage pool ${pool}: ${reason}`,
      hint: 'Make sure that the directory exists, is mounted, and is readable by the user that runs quorated.',
      cause: error,
    });
  }
};

const createPathReporter = (run: JobRun) => {
  const reported: Record<ChangeKind, string[]> = { added: [], changed: [], removed: [], unreadable: [] };
  const bytes: Record<ChangeKind, number> = { added: 0, changed: 0, removed: 0, unreadable: 0 };
  return {
    reported,
    report: (kind: ChangeKind, path: string, reason?: string): void => {
      // Measure the JSON form, in which an escaped character can take six bytes.
      const size = Buffer.byteLength(JSON.stringify(path)) + 1;
      if (reported[kind].length >= MAX_REPORTED_PATHS || bytes[kind] + size > MAX_REPORTED_BYTES) return;
      reported[kind].push(path);
      bytes[kind] += size;
      if (reason !== undefined) run.log(`${path}: ${reason}`, 'err');
    },
  };
};
