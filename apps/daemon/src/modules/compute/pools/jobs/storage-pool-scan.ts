/**
 * `storage-pool.scan`: what lies in a directory of the replica it runs on, and what is different from the last scan there. Only files whose size or
 * time has changed are read. The inventory stays in the data directory of the replica; the job's result has figures and the first paths.
 */
import { createHash } from 'node:crypto';
import { opendir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';
import { anyKind, type DeclaredJobKind, type JobResult, type JobRun } from '../../../jobs/job-kind';
import { type CompareDeps, compareRest, compareSeen, emptyTally, type Told } from './storage-pool-scan-compare';
import { type InventoryReader, readInventory, writeInventory } from './storage-pool-scan-inventory';
import { reasonOf, walkTree } from './storage-pool-scan-walk';

const KIND = 'storage-pool.scan';
const TIMEOUT_MS = 6 * 3_600_000;
/** Paths of each sort in the result; fewer when they are long: a result holds 64 KiB. */
const TOLD_MAX = 100;
const TOLD_BYTES = 12_000;
const TELL_EVERY = 200;

const PoolScanSchema = z.strictObject({
  pool: z
    .string()
    .max(4_096)
    .regex(/^\/[^\0]*$/, 'must be the name of a storage pool or the absolute path of a directory'),
});

/** `pools` are full paths, as the configuration of this replica names them; `directory` is where inventories are kept. */
type ScanDeps = {
  readonly pools: readonly string[];
  readonly directory: string;
  readonly clock: Pick<Clock, 'monotonic'>;
};

export const storagePoolScanKind = (deps: ScanDeps): DeclaredJobKind =>
  anyKind({
    kind: KIND,
    schema: PoolScanSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    run: async ({ pool }, run) => {
      // Another replica may allow it: so this is not final.
      if (!deps.pools.includes(pool))
        throw new AppError('FORBIDDEN', {
          message: `this replica does not allow scanning ${pool}`,
          hint: "Add the directory to workers.pools in the replica's configuration.",
        });
      return scan(deps, { pool, run });
    },
  });

/** One kind for both: a pool is named by the path of a directory of the replica, or by its name, and is then scanned on its nodes by the room that has those. */
export const withDirectoryScans = (kinds: readonly DeclaredJobKind[]): readonly DeclaredJobKind[] => {
  const [byPath, byName] = kinds.filter(({ kind }) => kind === KIND);
  if (byPath === undefined || byName === undefined) return kinds;
  const kindOf = (payload: unknown): DeclaredJobKind => (byName.problem(payload) === null ? byName : byPath);
  const both: DeclaredJobKind = {
    ...byPath,
    problem: (payload) => kindOf(payload).problem(payload),
    run: (payload, run) => kindOf(payload).run(payload, run),
  };
  return [...kinds.filter(({ kind }) => kind !== KIND), both];
};

/** Where the inventory of a pool is kept. */
export const inventoryPath = (directory: string, pool: string): string =>
  join(directory, `${createHash('sha256').update(pool).digest('hex')}.jsonl`);

const scan = async (
  { directory, clock }: ScanDeps,
  { pool, run }: { readonly pool: string; readonly run: JobRun },
): Promise<JobResult> => {
  const startedAt = clock.monotonic();
  const root = await rootOf(pool);
  const path = inventoryPath(directory, pool);
  const last = await readInventory(path, pool);
  const next = await writeInventory(path, { pool, by: `${run.id}-${run.attempt}` });
  try {
    const isFirst = last.share() === null;
    const { tell, told } = createTelling(run);
    const compare: CompareDeps = { root, last, next, tally: emptyTally(), tell, signal: run.signal };
    await scanAll(compare, { run, last });
    if (!last.isSound())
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
    return { pool, isFirst, ...tally, first: told, tookMs: Math.round(clock.monotonic() - startedAt) };
  } finally {
    last.close();
    await next.close();
  }
};

type Scanning = { readonly run: JobRun; readonly last: InventoryReader };

const scanAll = async (compare: CompareDeps, { run, last }: Scanning): Promise<void> => {
  const { tally, root } = compare;
  let seen = 0;
  for await (const one of walkTree(root, run.signal)) {
    await compareSeen(compare, one);
    seen += 1;
    if (seen % TELL_EVERY !== 1) continue;
    const share = last.share();
    run.progress({
      percent: share === null ? null : Math.min(99, Math.floor(share * 100)),
      words: `${pluralize(tally.files, 'file')} scanned, ${tally.hashedFiles} hashed`,
    });
  }
  await compareRest(compare);
};

/** The pool itself may be named by a link: whoever wrote the configuration chose it. Below it none is followed. */
const rootOf = async (pool: string): Promise<string> => {
  try {
    const root = await realpath(pool);
    await (await opendir(root)).close();
    return root;
  } catch (error) {
    const reason = reasonOf(error);
    throw new AppError(reason === 'ENOENT' ? 'NOT_FOUND' : 'FILE_PERMISSION_DENIED', {
      message: `cannot read storage pool ${pool}: ${reason}`,
      hint: 'Make sure that the directory exists, is mounted, and is readable by the user that runs quorated.',
      cause: error,
    });
  }
};

const createTelling = (run: JobRun) => {
  const told: Record<Told, string[]> = { added: [], changed: [], removed: [], unreadable: [] };
  const bytes: Record<Told, number> = { added: 0, changed: 0, removed: 0, unreadable: 0 };
  return {
    told,
    tell: (what: Told, path: string, reason?: string): void => {
      // As it will be written: JSON makes six characters of some.
      const size = Buffer.byteLength(JSON.stringify(path)) + 1;
      if (told[what].length >= TOLD_MAX || bytes[what] + size > TOLD_BYTES) return;
      told[what].push(path);
      bytes[what] += size;
      if (reason !== undefined) run.log(`${path}: ${reason}`, 'err');
    },
  };
};
