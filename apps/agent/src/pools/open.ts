/**
 * The pools of this node, and the volumes in them. It keeps nothing: each call says which pool it means.
 *
 * Never: overwrites a volume other than a seed, removes or reads one that a process has locked, or lets QEMU guess a format.
 */
import { open } from 'node:fs/promises';
import { type FoundVolume, poolCalls, poolStreams, VOLUMES_MAX, volumeCalls } from '@quorate/core/compute/pool-calls';
import type { PoolPlace, Volume } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { untilAborted } from '@quorate/kit/abort';
import { requireHarmless } from '@quorate/qemu/disk-header';
import { createDiskTool, type DiskTool } from '@quorate/qemu/disk-tool';
import type { AgentHere, Run } from '../here';
import { directoryPool, type PoolDriver } from './directory';
import { duplexOf, serveVolumes } from './streams';

type PoolsHere = Pick<AgentHere, 'clock' | 'dir' | 'handle' | 'searchPath' | 'serve'>;
type Fill = (path: string) => Promise<void>;
type Hands = { readonly driverOf: (pool: PoolPlace) => PoolDriver; readonly tool: DiskTool };

/** Another type of pool is another row. */
const DRIVERS = { dir: directoryPool } satisfies Record<PoolPlace['type'], unknown>;
/** Volumes whose headers are read at once. */
const AT_ONCE = 16;

export const openPools = (here: PoolsHere) => {
  // The times of files are a little behind the clock.
  const around = {
    dir: here.dir,
    nowMs: here.clock.now,
    sinceMs: here.clock.now() - 100,
    promised: new Map<string, number>(),
  };
  const driverOf = (pool: PoolPlace): PoolDriver => DRIVERS[pool.type](pool, around);
  const tool = createDiskTool(here.searchPath);
  const hands = { driverOf, tool };
  const pathOf = ({ pool, name }: Volume): string => driverOf(pool).pathOf(name);
  /** `rm` and `cp` heed no lock. Without QEMU no machine runs here. */
  const requireIdle = async (volume: Volume, signal: AbortSignal): Promise<void> => {
    const isLocked = await tool
      .isLocked({ path: pathOf(volume), format: volume.format }, signal)
      .catch((error: unknown) => (isAppError(error, 'QEMU_MISSING') ? false : Promise.reject(error)));
    if (isLocked) throw new AppError('IN_USE', { message: `volume ${volume.name} is in use by another process` });
  };
  handlePools(here, hands);
  serveVolumes(here, { ...hands, requireIdle });
  here.handle(volumeCalls.create, async ({ volume, sizeBytes, base }, { signal }) => {
    const create = (path: string) => tool.create({ path, format: volume.format, sizeBytes, base }, signal);
    await driverOf(volume.pool).make(volume.name, create);
    return {};
  });
  here.handle(volumeCalls.look, async ({ volume }) => {
    const driver = driverOf(volume.pool);
    const [sizeBytes, { freeBytes }] = await Promise.all([driver.lengthOf(volume.name), driver.space()]);
    return { sizeBytes, freeBytes };
  });
  here.handle(volumeCalls.remove, async ({ volume }, { signal }) => {
    const driver = driverOf(volume.pool);
    if ((await driver.lengthOf(volume.name)) === null) return {};
    await requireIdle(volume, signal);
    await driver.remove(volume.name);
    return {};
  });
  here.handle(volumeCalls.clones, async ({ volume }, { signal }) => {
    const driver = driverOf(volume.pool);
    // Also those that are being made; and whoever made one by hand may have named its base by any path.
    const all = await describeAll(driver, await driver.names(), signal);
    return { names: all.flatMap(({ name, base }) => (base?.includes(volume.name) ? [name] : [])) };
  });
  here.handle(volumeCalls.copy, (input, run) => copy(hands, input, run));
  return {
    pathOf,
    freeBytes: async (pool: PoolPlace): Promise<number> => (await driverOf(pool).space()).freeBytes,
    /** Has `fill` write a volume that is not there yet, at the path that it is given. Throws POOL_FULL, POOL_UNUSABLE. */
    make: (volume: Volume, fill: Fill): Promise<void> => driverOf(volume.pool).make(volume.name, synced(fill)),
    /** Like `make`, but atomically replaces an existing volume. */
    replace: (volume: Volume, fill: Fill): Promise<void> => driverOf(volume.pool).replace(volume.name, synced(fill)),
    /** For parts that need more of a pool. */
    ...hands,
  };
};
export type Pools = ReturnType<typeof openPools>;

const synced =
  (fill: Fill): Fill =>
  async (path) => {
    await fill(path);
    const file = await open(path, 'r');
    await file.sync().finally(() => file.close());
  };

const isFinished = (name: string): boolean => !name.startsWith('.');

const handlePools = ({ handle, serve }: PoolsHere, { driverOf, tool }: Hands): void => {
  handle(poolCalls.mark, async ({ pool }) => ({ wasMarked: await driverOf(pool).mark() }));
  handle(poolCalls.unmark, async ({ pool }) => {
    await driverOf(pool).unmark();
    return {};
  });
  handle(poolCalls.space, async ({ pool }) => ({
    ...(await driverOf(pool).space()),
    volumes: (await driverOf(pool).names()).filter(isFinished).length,
  }));
  handle(poolCalls.list, async ({ pool }, { signal }) => {
    const driver = driverOf(pool);
    await driver.sweep();
    const names = (await driver.names()).filter(isFinished);
    return {
      volumes: await describeAll(driver, names.slice(0, VOLUMES_MAX), signal),
      isComplete: names.length <= VOLUMES_MAX,
    };
  });
  const prefixOf = (trial: string): string => `.quorate-trial-${trial}-`;
  serve(poolStreams.trial, async ({ pool, trial, part }, signal) => {
    const driver = driverOf(pool);
    const name = prefixOf(trial) + part;
    const over = new AbortController();
    const until = AbortSignal.any([signal, over.signal]);
    await driver.make(name, (path) => tool.create({ path, format: 'qcow2', sizeBytes: 2 ** 20, base: null }, until));
    const held = tool.hold(driver.pathOf(name), until);
    // What cannot be removed now is swept later.
    const gone = held
      .then(({ released }) => released)
      .finally(() => driver.remove(name))
      .catch(() => undefined);
    await held;
    const { stream, input, output } = duplexOf();
    input.resume().once('end', () => over.abort());
    stream.once('close', () => over.abort());
    void Promise.all([untilAborted(until), gone]).then(() => output.end());
    return stream;
  });
  handle(poolCalls.witness, async ({ pool, trial }, { signal }) => {
    const driver = driverOf(pool);
    const seen = [];
    for (const name of (await driver.names()).filter((one) => one.startsWith(prefixOf(trial)))) {
      if ((await driver.describe(name))?.format !== 'qcow2')
        throw new AppError('POOL_UNUSABLE', {
          message: `this node cannot read files that another node wrote to storage pool ${pool.name}`,
          hint: 'Run Quorate with the same user ID (UID) on all nodes that share the pool.',
        });
      seen.push({
        part: Number(name.slice(prefixOf(trial).length)),
        isLocked: await tool.isLocked({ path: driver.pathOf(name), format: 'qcow2' }, signal),
      });
    }
    return { seen };
  });
};

const describeAll = async (
  driver: PoolDriver,
  names: readonly string[],
  signal: AbortSignal,
): Promise<FoundVolume[]> => {
  const found: FoundVolume[] = [];
  for (let at = 0; at < names.length; at += AT_ONCE) {
    signal.throwIfAborted();
    for (const one of await Promise.all(names.slice(at, at + AT_ONCE).map(driver.describe)))
      if (one !== null) found.push(one);
  }
  return found;
};

const copy = async (
  { driverOf, tool }: Hands,
  { from, to }: { readonly from: Volume; readonly to: Volume },
  { signal, progress }: Run,
) => {
  const source = driverOf(from.pool);
  const fill = async (path: string): Promise<void> => {
    if ((await source.lengthOf(from.name)) === null)
      throw new AppError('NOT_FOUND', {
        message: `volume ${from.name} does not exist in storage pool ${from.pool.name}`,
      });
    const base = await requireHarmless({ ...from, path: source.pathOf(from.name) });
    const onPercent = (percent: number) => progress({ percent, words: `copying ${from.name}` });
    await tool.convert(
      { from: { path: source.pathOf(from.name), format: from.format }, to: { path, format: to.format }, base },
      { signal, onPercent },
    );
  };
  await driverOf(to.pool).make(to.name, fill, (await source.describe(from.name))?.sizeBytes);
  return {};
};
