/**
 * Pings the storage of this node's pools, each in its own loop. A pool whose storage does not respond is "lost". See
 * DESIGN.md.
 */
import type { AppError } from '@quorate/core/errors/app-error';
import { MAX_LOST_POOLS } from '@quorate/core/nodes/node';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { runLoop } from '@quorate/kit/loop';
import { abandonDuringOutage } from '@quorate/kit/outage';
import type { AgentContext } from '../context';
import type { PingResult } from './driver';

type WatchedPool = {
  readonly pool: PoolLocation;
  readonly stop: AbortController;
  /** Aborted with the error while the pool is lost, and replaced when the pool returns. */
  lost: AbortController;
  /** Null for a file system until a ping has succeeded. */
  rejectsFencedWrites: boolean | null;
  isUnsafeForHa: boolean;
  trackedAtMs: number;
  /** Returns an error for as long as the pool counts as lost although its pings may succeed. */
  findLoss?: (() => AppError | null) | undefined;
};
export type PoolWatch = ReturnType<typeof createPoolWatch>;

const PING_INTERVAL_MS = { responding: 5_000, lost: 1_000 };
/** The replicas check each pool every minute, so a pool that has not been named for this long was removed. */
const UNUSED_AFTER_MS = 300_000;

const toKey = ({ name, path }: PoolLocation): string => `${name} ${path}`;

/** Returns true if the input of a call contains the pool's location at any depth. */
const namesPool = (input: unknown, pool: PoolLocation): boolean => {
  if (typeof input !== 'object' || input === null) return false;
  const { name, path } = input as Partial<PoolLocation>;
  return (name === pool.name && path === pool.path) || Object.values(input).some((value) => namesPool(value, pool));
};

/** Creates the watch. Its loops run until the agent stops. */
export const createPoolWatch = (
  { clock, logger, signal }: Pick<AgentContext, 'clock' | 'logger' | 'signal'>,
  ping: (pool: PoolLocation) => Promise<PingResult>,
) => {
  const watched = new Map<string, WatchedPool>();
  const forget = (pool: PoolLocation): void => {
    watched.get(toKey(pool))?.stop.abort();
    watched.delete(toKey(pool));
  };
  const setLost = ({ pool, lost }: WatchedPool, error: AppError): void => {
    if (lost.signal.aborted) return;
    logger.warn({ pool: pool.name, reason: error.message }, 'a storage pool is not responding');
    lost.abort(error);
  };
  const check = async (entry: WatchedPool): Promise<void> => {
    const { pool, lost } = entry;
    if (clock.monotonic() - entry.trackedAtMs > UNUSED_AFTER_MS) return forget(pool);
    // The health check reports other failures, such as a revoked key. They do not affect running VMs.
    const error = entry.findLoss?.() ?? null;
    if (error === null) entry.findLoss = undefined;
    const result = error === null ? await ping(pool).catch(() => null) : ({ kind: 'lost', error } as const);
    if (result?.kind === 'responding') {
      entry.rejectsFencedWrites = result.rejectsFencedWrites;
      entry.isUnsafeForHa = result.isUnsafeForHa === true;
    }
    if (signal.aborted) return;
    if (result?.kind === 'lost') return setLost(entry, result.error);
    // The pool can have been marked as lost during the ping.
    if (!lost.signal.aborted || entry.findLoss !== undefined) return;
    logger.info({ pool: pool.name }, 'a storage pool is responding again');
    entry.lost = new AbortController();
  };
  const start = (pool: PoolLocation): WatchedPool => {
    const stop = new AbortController();
    const entry = {
      pool,
      stop,
      lost: new AbortController(),
      rejectsFencedWrites: getPoolCapabilities(pool).fencing === 'blocklist' ? true : null,
      isUnsafeForHa: false,
      trackedAtMs: clock.monotonic(),
    };
    watched.set(toKey(pool), entry);
    const everyMs = () => PING_INTERVAL_MS[entry.lost.signal.aborted ? 'lost' : 'responding'];
    const loopSignal = AbortSignal.any([signal, stop.signal]);
    runLoop({ name: 'pool-watch', everyMs, clock, logger, signal: loopSignal, run: () => check(entry) });
    return entry;
  };
  const track = (pool: PoolLocation) => {
    const entry = watched.get(toKey(pool)) ?? start(pool);
    entry.trackedAtMs = clock.monotonic();
    return { name: pool.name, lost: entry.lost.signal, rejectsFencedWrites: entry.rejectsFencedWrites };
  };
  const listNames = (matches: (entry: WatchedPool) => boolean): string[] =>
    [...watched.values()]
      .filter(matches)
      .map(({ pool }) => pool.name)
      .sort()
      .slice(0, MAX_LOST_POOLS);
  return {
    /** Starts or keeps watching a pool, and returns its state. `lost` aborts with `POOL_UNUSABLE`. */
    track,
    forget,
    /** Makes a watched pool lost until `findLoss` returns null. A ping is too small to notice a bad link. */
    markLost: (name: string, findLoss: () => AppError | null): void => {
      const error = findLoss();
      for (const entry of watched.values()) {
        if (entry.pool.name !== name || error === null) continue;
        entry.findLoss = findLoss;
        setLost(entry, error);
      }
    },
    /** Wraps `handle`, so that a call fails with `POOL_UNUSABLE` if a pool in its input stays lost. */
    guardCalls:
      (handle: AgentContext['handle']): AgentContext['handle'] =>
      (definition, handler) =>
        handle(definition, (input, call) => {
          const findOutage = () =>
            [...watched.values()].find(({ pool, lost }) => lost.signal.aborted && namesPool(input, pool))?.lost.signal
              .reason;
          return abandonDuringOutage({ clock, signal: call.signal, findOutage }, (workSignal) =>
            handler(input, { ...call, signal: workSignal }),
          );
        }),
    /** Throws `POOL_UNUSABLE` if one of the pools is lost. */
    requireResponsive: (pools: readonly PoolLocation[]): void => {
      for (const pool of pools) track(pool).lost.throwIfAborted();
    },
    /** Returns the sorted names of the lost pools, for the heartbeat. */
    listLost: (): string[] => listNames(({ lost }) => lost.signal.aborted),
    /** Returns the sorted names of the pools whose mounts are unsafe for a failover, for the heartbeat. */
    listUnsafeForHa: (): string[] => listNames(({ isUnsafeForHa }) => isUnsafeForHa),
  };
};
