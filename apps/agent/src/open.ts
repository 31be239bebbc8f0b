/**
 * The agent: what runs machines on a node, within a replica or as a process of its own. It does what replicas call for over its links, keeps on disk what it
 * needs without them, and never knows etcd. Loaded only on nodes.
 */

import type { NodeFacts } from '@quorate/core/compute/node';
import type { Config } from '@quorate/core/config/schema';
import { probeQemu } from '@quorate/qemu/probe';
import { chooseLauncher } from '@quorate/qemu/unit-launcher';
import { openBackups } from './backups';
import { openClaims } from './claims';
import type { AgentHere } from './here';
import { openNetworks } from './networks/open';
import { openPools } from './pools/open';
import { openSeeds } from './seeds';
import { openMachines } from './vms/open';

/** Opens the parts, each given what it needs of those before it. No replica is dialled before this is done. Resolves to what the node says of its QEMU. */
export const openParts = async (
  here: AgentHere,
  config: Config['node'],
): Promise<Pick<NodeFacts, 'accel' | 'qemuVersion' | 'hasUnexpectedSharedUser'>> => {
  const qemu = await probeQemu({ searchPath: here.searchPath, accel: config.accel, dir: here.dir }, here.signal);
  const launcher = await chooseLauncher({
    searchPath: here.searchPath,
    agentDir: here.dir,
    version: qemu?.version ?? '',
    signal: here.signal,
  });
  const pools = openPools(here);
  const networks = await openNetworks(here, { qemuVersion: qemu?.version, forwarding: config, launcher });
  const seeds = await openSeeds(here, { img: qemu?.img ?? null, pools });
  const claims = openClaims(here, launcher);
  const machines = await openMachines(here, {
    qemu,
    launcher,
    claims,
    pathOf: pools.pathOf,
    makeVolume: pools.make,
    removeVolume: ({ pool, name }) => pools.driverOf(pool).remove(name),
    updateSeed: seeds.update,
    networks,
  });
  await openBackups(here, { qemu, launcher, pools, machines });
  const hasUnexpectedSharedUser = qemu !== null && launcher.users === null && !config.allow_shared_user;
  return { accel: qemu?.accel ?? null, qemuVersion: qemu?.version ?? null, hasUnexpectedSharedUser };
};
