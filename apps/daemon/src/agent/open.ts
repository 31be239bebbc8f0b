/**
 * The agent: what runs machines on a node, within a replica or as a process of its own. It does what replicas call for over its links, keeps on disk what it
 * needs without them, and never knows etcd. Loaded only on nodes.
 */

import type { NodeFacts } from '@quorate/core/compute/node';
import type { Config } from '@quorate/core/config/schema';
import { detachedLauncher } from '../qemu/launcher';
import { probeQemu } from '../qemu/probe';
import type { AgentHere } from './here';
import { openMachines } from './machines/open';
import { openNetworks } from './networks';
import { openPools } from './pools';

/** Opens the parts, each given what it needs of those before it. No replica is dialled before this is done. Resolves to what the node says of its QEMU. */
export const openParts = async (here: AgentHere, config: Config['node']): Promise<Pick<NodeFacts, 'accel' | 'qemuVersion'>> => {
  const qemu = await probeQemu({ searchPath: here.searchPath, accel: config.accel, dir: here.dir }, here.signal);
  const launcher = detachedLauncher(here.searchPath);
  const pools = openPools(here);
  const networks = await openNetworks(here, { make: pools.make, img: qemu?.img ?? null, forwardAddress: config.forward_address, launcher });
  await openMachines(here, { qemu, launcher, pathOf: pools.pathOf, networks });
  return { accel: qemu?.accel ?? null, qemuVersion: qemu?.version ?? null };
};
