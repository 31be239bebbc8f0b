/** Creates the state that all RBD pools of this node share, and registers the calls that only RBD pools have. */
import { cephDaemonsCall, cephRecoveryCall, testRbdPoolCall } from '@quorate/core/storage/rbd';
import { arbiterCalls } from '@quorate/core/vms/arbiter';
import type { PoolLocation } from '@quorate/core/vms/vm';
import type { AgentContext } from '../../context';
import type { DriverContext, PoolDriver, PoolTypeDriver } from '../driver';
import type { PoolWatch } from '../watch';
import { readDaemons, readFsid, readRecovery } from './ceph-status';
import { type CephTools, createCephTools } from './ceph-tools';
import { createCephConnections } from './connections';
import { createRbdDriver, testRbdPool } from './driver';
import { createRbdFencing } from './fencing';
import { readHeartbeat, revokeRuns } from './heartbeat';

export type RbdTypeContext = DriverContext &
  Pick<AgentContext, 'callReplica' | 'clock' | 'handle' | 'logger' | 'searchPath' | 'signal'> & {
    readonly watch: Pick<PoolWatch, 'requireResponsive'>;
    /** The node's local pool, which stores the temporary files. */
    readonly staging: PoolDriver;
  };

/** Creates the driver for the type `rbd`. Call this once for each agent. */
export const createRbdTypeDriver = (context: RbdTypeContext): PoolTypeDriver => {
  const storedConnections = createCephConnections(context);
  // Every Ceph operation starts with `refresh`, so no further process is started for a lost pool.
  const connections = {
    ...storedConnections,
    refresh: (pool: PoolLocation) =>
      storedConnections.refresh(pool).then(() => context.watch.requireResponsive([pool])),
  };
  const getTools = (pool: PoolLocation) => createCephTools(pool, context.searchPath, () => connections.getLogin(pool));
  const fencing = createRbdFencing(context, connections);
  let hasQemuDriver = false;
  const requireQemuDriver = async (ceph: CephTools): Promise<void> => {
    if (!hasQemuDriver) await ceph.requireQemuDriver();
    hasQemuDriver = true;
  };
  context.handle(testRbdPoolCall, ({ pool, connection }) =>
    connections.withTemporaryLogin(connection, async (login) => {
      const ceph = createCephTools(pool, context.searchPath, () => login);
      await testRbdPool(pool, ceph);
      return { fsid: await readFsid(ceph), daemons: await readDaemons(ceph) };
    }),
  );
  context.handle(cephDaemonsCall, async ({ pool }) => {
    await connections.refresh(pool);
    return readDaemons(getTools(pool));
  });
  context.handle(cephRecoveryCall, async ({ pool }) => {
    await connections.refresh(pool);
    return readRecovery(getTools(pool));
  });
  // A takeover must not wait for a replica that has died, so these calls use the stored settings.
  context.handle(arbiterCalls.read, ({ pool, owner }) => readHeartbeat(getTools(pool), owner));
  context.handle(arbiterCalls.revoke, async ({ pool, ...request }, { signal }) => ({
    isRevoked: await revokeRuns(getTools(pool), request, signal),
  }));
  return {
    open: (pool) => createRbdDriver(pool, { ...context, connections, fencing, requireQemuDriver }),
    activation: fencing,
    fencing,
  };
};
