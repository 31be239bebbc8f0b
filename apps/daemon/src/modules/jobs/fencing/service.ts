/**
 * Keeps fencing tokens rising when the cluster's data is replaced. This module owns the fencing offset in etcd and the
 * file `fence-floor` in the data directory. It never issues a token: the job queue does. See DESIGN.md.
 */
import { join } from 'node:path';
import { MAX_FENCE_FLOOR, planFenceLevel } from '@quorate/core/jobs/fence-offset';
import { highest } from '@quorate/core/restore/revision-bump';
import { without } from '@quorate/core/versions/features';
import { createLatch } from '@quorate/kit/abort';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { Here } from '../../../platform/context';
import { createFenceOffsetStore, type FenceOffset, type StoredFenceOffset, watchFenceOffset } from './store';

/** The offset that keeps fencing tokens rising across restores and recoveries. */
export type Fencing = {
  /** Resolves once this replica may issue tokens. Throws the signal's reason. */
  readonly ready: (signal: AbortSignal) => Promise<void>;
  /** The offset as last read, or null before `ready` resolves. */
  readonly current: () => FenceOffset | null;
  /** Makes all later tokens higher than `fence`, which a node holds. Resolves to the offset. Throws as an etcd write does. */
  readonly raiseAbove: (fence: bigint) => Promise<bigint>;
};

export type FencingHere = Pick<Here, 'etcd' | 'generation' | 'logger' | 'signal' | 'untilServing'> & {
  readonly clock: Pick<Here['clock'], 'now' | 'settled'>;
  readonly observer: Pick<Here['observer'], 'feed'>;
  readonly paths: Pick<Here['paths'], 'dataDir'>;
};

/** Claims are refused while the cached offset is out of date, so a failed watch is restarted quickly. */
const RETRY = { baseMs: 200, maxMs: 2_000 };

/** Raises the offset once this replica serves, and follows it until the replica stops. */
export const openFencing = (here: FencingHere): Fencing => {
  const { clock, etcd, generation, logger, observer, signal } = here;
  const store = createFenceOffsetStore(etcd);
  const floorFile = createFloorFile(here);
  const inTurn = createOneAtATime();
  const ready = createLatch<true>();
  let current: StoredFenceOffset | null = null;
  let isStart = true;

  const isSupported = (): boolean => {
    const versions = observer.feed.get().members.map(({ quorateVersion }) => ({ version: quorateVersion }));
    return versions.length > 0 && without('fence-offset', versions).length === 0;
  };

  /** Reads the offset and raises it until it is sufficient. `reported` is a token that a node holds. */
  const update = async (reported: bigint): Promise<StoredFenceOffset> => {
    await here.untilServing(signal);
    await clock.settled(signal);
    const noted = await floorFile.read();
    for (;;) {
      const stored = await store.read(signal);
      // Once an offset was in use, tokens need one, even if the restored data is older than the feature.
      const isEnabled = stored.level !== null || noted > 0n || isSupported();
      const facts = {
        stored: stored.level,
        generation,
        revision: stored.revision,
        nowMs: clock.now(),
        highestKnown: highest([noted, reported]),
        isStart,
      };
      const level = isEnabled ? planFenceLevel(facts) : null;
      if (level === null) {
        isStart &&= !isEnabled;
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
  const refresh = (reported = 0n): Promise<StoredFenceOffset> => inTurn(() => update(reported), signal);

  const follow = async (): Promise<void> => {
    const { revision } = await refresh();
    for await (const _ of watchFenceOffset(etcd, revision, signal)) await refresh();
  };
  runLoop({ name: 'fencing token offset', everyMs: RETRY.baseMs, backoff: RETRY, signal, logger, run: follow });

  const enableAfterUpgrade = async (): Promise<void> => {
    await ready.wait(signal);
    for await (const _ of observer.feed.watch(signal)) {
      if (!isStart) return;
      // A failed attempt is repeated with the next status of the cluster.
      if (isSupported())
        await refresh().catch((err: unknown) => logger.debug({ err }, 'failed to store the fencing token offset'));
    }
  };
  void enableAfterUpgrade().catch(() => undefined);

  return {
    ready: async (until) => void (await ready.wait(until)),
    current: () => current,
    raiseAbove: async (fence) => (await refresh(fence <= MAX_FENCE_FLOOR ? fence : 0n)).offset,
  };
};

/** The highest floor that this replica has seen. No restore, undo or recovery replaces the file. */
const createFloorFile = ({ logger, paths }: Pick<FencingHere, 'logger' | 'paths'>) => {
  const file = join(paths.dataDir, 'fence-floor');
  let floor: bigint | null = null;

  const read = async (): Promise<bigint> => {
    floor ??= BigInt(/^\d{1,19}$/.exec((await readFileIfExists(file).catch(() => null))?.trim() ?? '')?.[0] ?? 0);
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
