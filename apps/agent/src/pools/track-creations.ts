/**
 * Lets the removal of a volume wait for its creation. A canceled call returns to its job before the node has stopped
 * working on it, so the volume could otherwise appear after the job's undo has looked for it.
 */
import type { PoolLocation, Volume } from '@quorate/core/vms/vm';
import { raceAbort } from '@quorate/kit/abort';
import type { PoolDriver } from './driver';

type GetDriver = (pool: PoolLocation) => PoolDriver;

/** Returns drivers whose creations are tracked, and `untilSettled`, which waits for those of one volume. */
export const trackCreations = (getDriver: GetDriver) => {
  const running = new Set<Pick<Volume, 'name'> & { readonly pool: string; readonly done: Promise<unknown> }>();
  const track = <T>(pool: PoolLocation, name: string, done: Promise<T>): Promise<T> => {
    const creation = { pool: pool.name, name, done };
    running.add(creation);
    return done.finally(() => running.delete(creation));
  };
  return {
    getDriver: (pool: PoolLocation): PoolDriver => {
      const driver = getDriver(pool);
      return {
        ...driver,
        create: (name, ...rest) => track(pool, name, driver.create(name, ...rest)),
        createDisk: (disk, ...rest) => track(pool, disk.name, driver.createDisk(disk, ...rest)),
        withWorkspace: (use) =>
          driver.withWorkspace((workspace) =>
            use({ ...workspace, publish: (path, name) => track(pool, name, workspace.publish(path, name)) }),
          ),
      };
    },
    untilSettled: async ({ pool, name }: Volume, signal: AbortSignal): Promise<void> => {
      const creations = [...running].filter((creation) => creation.pool === pool.name && creation.name === name);
      await raceAbort(Promise.allSettled(creations.map(({ done }) => done)), signal);
    },
  };
};
