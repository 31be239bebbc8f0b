/** The table of this node's storage drivers, and the operations that cover the volumes of a VM in pools of any type. */
import { LOCAL_POOL, type PoolType } from '@quorate/core/storage/pool-types';
import type { PoolLocation, VmSpec, Volume } from '@quorate/core/vms/vm';
import type { Launcher } from '@quorate/qemu/launcher';
import { createDirectoryDriver } from './directory';
import type { PoolDriver, PoolFencing, PoolTypeDriver } from './driver';
import { createHeartbeats } from './rbd/heartbeat';
import { createRbdTypeDriver, type RbdTypeContext } from './rbd/service';

type SomeDrivers<Member extends keyof PoolTypeDriver> = Readonly<Record<string, Pick<PoolTypeDriver, Member>>>;

/** Creates the driver of each pool type, which also registers the calls that only this type has. */
export const createPoolDrivers = (context: Omit<RbdTypeContext, 'staging'>) => {
  const staging = createDirectoryDriver({ name: LOCAL_POOL, type: 'dir', path: null }, context);
  const drivers: Readonly<Record<PoolType, PoolTypeDriver>> = {
    dir: { open: (pool) => createDirectoryDriver(pool, context), activation: null, fencing: null },
    rbd: createRbdTypeDriver({ ...context, staging }),
  };
  return {
    getDriver: (pool: PoolLocation): PoolDriver => drivers[pool.type].open(pool),
    activation: combineActivation(drivers),
    fencing: combineFencing(drivers),
    createHeartbeats: (launcher: Pick<Launcher, 'helper'>) => createHeartbeats(context, launcher),
  };
};
export type PoolDrivers = ReturnType<typeof createPoolDrivers>;

/** Returns a `PoolActivation` that calls each driver in turn, and stops at the first error. */
export const combineActivation = (drivers: SomeDrivers<'activation'>) => ({
  /** With `volumes`, only their drivers are called, so that an outage of the VM's other storage has no effect. */
  activate: async (spec: VmSpec, volumes?: readonly Volume[]): Promise<void> => {
    for (const [type, { activation }] of Object.entries(drivers))
      if (volumes === undefined || volumes.some(({ pool }) => pool.type === type)) await activation?.activate(spec);
  },
  requireNotFull: async (spec: VmSpec): Promise<void> => {
    for (const { activation } of Object.values(drivers)) await activation?.requireNotFull(spec);
  },
});

/** Returns a `PoolFencing` that calls each driver in turn, and stops at the first error. */
export const combineFencing = (drivers: SomeDrivers<'fencing'>): PoolFencing => {
  const all = Object.values(drivers).flatMap(({ fencing }) => fencing ?? []);
  return {
    fence: async (spec, confirm) => {
      for (const fencing of all) await fencing.fence(spec, confirm);
    },
    record: (run, volumes, open) => {
      // Each driver wraps the previous one, so that `open` runs once.
      let openAndRecord = open;
      for (const fencing of all) {
        const inner = openAndRecord;
        openAndRecord = () => fencing.record(run, volumes, inner);
      }
      return openAndRecord();
    },
    requireNoOtherRun: async (run) => {
      for (const fencing of all) await fencing.requireNoOtherRun(run);
    },
    release: (run) => {
      for (const fencing of all) fencing.release(run);
    },
  };
};
