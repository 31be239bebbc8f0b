/**
 * Copies of what other replicas have taken, so that one lost host loses no backup: pulled newest first, compared with what was recorded when they were
 * taken, and verified here by restoring them. What is interrupted begins anew; a file has its name only when it is whole.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import type { Snapshot } from '@quorate/core/api/backups';
import { type CopySource, planCopies } from '@quorate/core/backup/plan-copies';
import type { Retention } from '@quorate/core/backup/retention';
import { manifestNameOf } from '@quorate/core/backup/snapshot-name';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { type Clock, systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { MountGuard } from './policy-here';
import { listSnapshots, roomIn, temporaryNameOf, toDirFailure } from './snapshot-dir';
import type { BackupsStore } from './store';
import { placeSnapshot, writeSnapshotFile } from './write-snapshot';

export type PullDeps = MountGuard & {
  readonly store: Pick<BackupsStore, 'find' | 'deletions' | 'change'>;
  /** All that the cluster knows of, newest first. */
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
  /** The file as that replica has it. */
  readonly fetch: (from: string, name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Has this replica's copy verified. */
  readonly verify: (name: string, signal: AbortSignal) => Promise<unknown>;
  /** Copies that are in place, and whose verification could not be asked for yet: kept from one pull to the next. */
  readonly owed?: Set<string>;
  readonly dir: string;
  readonly replica: string;
  readonly retention: Retention;
  /** 0: as fast as it goes. */
  readonly bytesPerSecond: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Logger;
};

/** Pulls what is missing. One that fails does not keep the others; then it throws what the first one failed of. */
export const pullCopies = async (deps: PullDeps, signal: AbortSignal): Promise<void> => {
  const unwanted = await unwantedNames(deps, signal);
  const snapshots = await deps.snapshots(signal);
  const present = await listSnapshots(deps.dir);
  const sources = planCopies(snapshots, {
    self: deps.replica,
    retention: deps.retention,
    present,
    unwanted,
    nowMs: deps.clock.now(),
  });
  for (const name of deps.owed ?? []) {
    if (present.includes(name)) await deps.verify(name, signal);
    deps.owed?.delete(name);
  }
  const failures: unknown[] = [];
  for (const source of sources) {
    try {
      await pullOne(deps, source, signal);
    } catch (error) {
      signal.throwIfAborted();
      deps.logger.warn(
        { name: source.name, from: source.from, chain: errorChain(error) },
        'failed to copy a backup from another replica',
      );
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
};

const unwantedNames = async ({ store }: PullDeps, signal: AbortSignal): Promise<Set<string>> =>
  new Set((await store.deletions(signal)).map(({ name }) => name));

/** One file from wherever it is; it has its name here only when it is the one that was recorded. */
export const pullOne = async (deps: PullDeps, source: CopySource, signal: AbortSignal): Promise<void> => {
  const { dir, replica } = deps;
  await deps.requireMounted(dir);
  await roomIn(dir, source.sizeBytes);
  const temporary = join(dir, temporaryNameOf(source.name, replica));
  const limit = createRateLimit(deps.bytesPerSecond, deps.clock);
  const rest = createRest(signal);
  try {
    const pace = async (bytes: number): Promise<void> => void (await Promise.all([limit(bytes, signal), rest()]));
    const file = await writeSnapshotFile(temporary, deps.fetch(source.from, source.name, signal), pace);
    if (file.sha256 !== source.sha256)
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: `the copy of backup ${source.name} received from ${source.from} is corrupt: SHA-256 checksum mismatch`,
        hint: `Verify the copy on ${source.from}: quorate backup verify ${source.name} --replica ${source.from}.`,
      });
    await keep(deps, { source, temporary }, signal);
  } catch (error) {
    throw toDirFailure(error, dir);
  } finally {
    // It belongs to this replica alone, and is gone already where all went well.
    await rm(temporary, { force: true }).catch(() => undefined);
  }
};

const REST_MS = { least: 5, most: 50 };

/**
 * Over a quick network a copy would take all that this process has, and callers would wait behind it. So it rests as long as the process has been at work since
 * its last rest: next to nothing where the network is what it waits for.
 */
const createRest = (signal: AbortSignal): (() => Promise<void>) => {
  let since = performance.eventLoopUtilization();
  return async () => {
    const { active } = performance.eventLoopUtilization(since);
    if (active < REST_MS.least) return;
    await systemClock.sleep(Math.min(active, REST_MS.most), signal);
    since = performance.eventLoopUtilization();
  };
};

/** Gives the file its name, unless somebody has deleted the snapshot meanwhile. */
const keep = async (
  deps: PullDeps,
  { source, temporary }: { readonly source: CopySource; readonly temporary: string },
  signal: AbortSignal,
): Promise<void> => {
  const { store, dir, replica, logger } = deps;
  const { name, from } = source;
  const record = (await store.find(from, name, signal))?.record ?? null;
  if (record === null || record.manifest.sha256 !== source.sha256 || (await unwantedNames(deps, signal)).has(name)) {
    logger.info({ name, from }, 'discarding a copied backup that is no longer needed');
    return;
  }
  const { manifest } = record;
  // Before the file: one without its manifest would be taken for a foreign one. What has none there gets none here.
  if (manifest.cluster !== null)
    await writeFileAtomic(join(dir, manifestNameOf(name)), `${JSON.stringify(manifest, null, 2)}\n`);
  if (!(await placeSnapshot(temporary, { dir, name }))) return;
  deps.owed?.add(name);
  await store.change(
    { replica, name },
    (before) => ({ v: 1, manifest, verification: null, currentAtMs: record.currentAtMs, ...before, copiedFrom: from }),
    {
      signal,
    },
  );
  logger.info({ name, from, bytes: manifest.sizeBytes }, 'copied a backup from another replica');
  await deps.verify(name, signal);
  deps.owed?.delete(name);
};
