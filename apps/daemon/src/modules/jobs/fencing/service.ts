/**
 * Keeps fencing tokens rising when the cluster's data is replaced. This module owns the fencing offset in etcd and the
 * file `fence-floor` in the data directory. It never issues a token: the job queue does. See DESIGN.md.
 */
import { join } from 'node:path';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { MAX_FENCE_FLOOR, planFenceLevel } from '@quorate/core/jobs/fence-offset';
import { createLatch } from '@quorate/kit/abort';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../../platform/context';
import { createFenceOffsetStore, type FenceOffset, type StoredFenceOffset, watchFenceOffset } from './store';

/** The offset that keeps fencing tokens rising across restores and recoveries. */
export type Fencing = {
  /** Resolves once this replica may issue tokens. Throws the signal's reason if the signal aborts first. */
  readonly ready: (signal: AbortSignal) => Promise<void>;
  /** The offset as last read, or null before `ready` resolves. */
  readonly current: () => FenceOffset | null;
  /**
   * Makes all later tokens higher than `fence`, a token that a node holds, and returns the offset. Throws if the etcd
   * write fails.
   */
  readonly raiseAbove: (fence: bigint) => Promise<bigint>;
};

export type FencingContext = Pick<ServiceContext, 'etcd' | 'generation' | 'logger' | 'signal' | 'untilServing'> & {
  readonly clock: Pick<ServiceContext['clock'], 'now' | 'settled'>;
  readonly paths: Pick<ServiceContext['paths'], 'dataDir'>;
};

/** Claims are rejected while the cached offset is out of date, so a failed watch is restarted quickly. */
const RETRY = { baseMs: 200, maxMs: 2_000 };

/**
 * Starts the fencing service, which raises the offset once this replica is serving and then watches the offset until
 * the replica stops.
 */
export const startFencing = (context: FencingContext): Fencing => {
  const { clock, etcd, generation, logger, signal } = context;
  const store = createFenceOffsetStore(etcd);
  const floorFile = createFloorFile(context);
  const runExclusive = createMutex();
  const ready = createLatch<true>();
  let current: StoredFenceOffset | null = null;
  let isStart = true;

  /** Reads the offset and raises it until it is sufficient. `reported` is a token that a node holds. */
  const update = async (reported: bigint): Promise<StoredFenceOffset> => {
    await context.untilServing(signal);
    await clock.settled(signal);
    const savedFloor = await floorFile.read();
    for (;;) {
      const stored = await store.read(signal);
      const facts = {
        stored: stored.level,
        generation,
        revision: stored.revision,
        nowMs: clock.now(),
        highestKnown: maxRevision([savedFloor, reported]),
        isStart,
      };
      const level = planFenceLevel(facts);
      if (level === null) {
        isStart = false;
        await floorFile.raise(stored.floor);
        current = stored;
        ready.resolve(true);
        return stored;
      }
      await store.replace(stored, level, signal);
      // Another replica may have written a lower level first. That level is checked like any other.
      isStart &&= (await store.read(signal)).floor < level.floor;
    }
  };
  const refresh = (reported = 0n): Promise<StoredFenceOffset> => runExclusive(() => update(reported), signal);

  const watchOffset = async (): Promise<void> => {
    const { revision } = await refresh();
    for await (const _ of watchFenceOffset(etcd, revision, signal)) await refresh();
  };
  runLoop({ name: 'fencing token offset', everyMs: RETRY.baseMs, backoff: RETRY, signal, logger, run: watchOffset });

  return {
    ready: async (until) => void (await ready.wait(until)),
    current: () => current,
    raiseAbove: async (fence) => (await refresh(fence <= MAX_FENCE_FLOOR ? fence : 0n)).offset,
  };
};

/**
 * Accesses the file that stores the highest floor that this replica has seen. No restore, undo or recovery replaces the
 * file.
 */
const createFloorFile = ({ logger, paths }: Pick<FencingContext, 'logger' | 'paths'>) => {
  const file = join(paths.dataDir, 'fence-floor');
  let floor: bigint | null = null;

  const readText = () =>
    readFileIfExists(file).catch(
      (err: unknown) => void logger.warn({ err, file }, 'failed to read the minimum fencing token'),
    );
  const read = async (): Promise<bigint> => {
    floor ??= BigInt(/^\d{1,19}$/.exec((await readText())?.trim() ?? '')?.[0] ?? 0);
    return floor;
  };
  const raise = async (to: bigint): Promise<void> => {
    if (to <= (await read())) return;
    floor = to;
    // The file only protects against a wrong clock, so a full disk must not stop the job queue.
    await writeFileAtomic(file, `${to}\n`).catch((err: unknown) =>
      logger.warn({ err, file }, 'failed to save the minimum fencing token to disk'),
    );
  };
  return { read, raise };
};
