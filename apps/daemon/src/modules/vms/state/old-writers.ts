/**
 * Decides whether a host that does not report may still write to a VM's disks. Everything that opens those disks on
 * another host asks here first. See "Old writers" in ../ha/DESIGN.md.
 */

import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import { withConfirmOffStep } from '@quorate/core/health/checks/vms';
import {
  type FencedPool,
  type Fencing,
  findFencing,
  findPoolFencing,
  getWorstFencing,
  listLockWitnesses,
} from '@quorate/core/storage/fencing';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import type { Volume } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import type { NodeRecord } from '../../resources/definitions/node';
import type { VmRecord } from '../../resources/definitions/vm';

type Writer = Pick<NodeRecord, 'name' | 'isAlive' | 'sinceMs' | 'mounts' | 'mountsAgentId' | 'offSinceMs'> & {
  readonly facts: Pick<NodeRecord['facts'], 'agentId' | 'haUnsafePools'>;
};
type PlacedVm = Pick<VmRecord, 'node' | 'spec'>;
/** Why a VM's disks must not be opened yet, as a clause, and what to do about it, as sentences. */
export type OldWriter = { readonly cause: string; readonly hint: string };

const LOCK_CHECK_TIMEOUT_MS = 5_000;

export const isKnownOff = ({ isAlive, offSinceMs, sinceMs }: Writer): boolean => !isAlive && offSinceMs === sinceMs;

/** Returns true if the node's name has passed to a new host, and `mounts` still describes the former one. */
export const hasFormerHost = ({ mountsAgentId, facts: { agentId } }: Writer): boolean =>
  mountsAgentId !== undefined && agentId !== undefined && mountsAgentId !== agentId;

/** Evaluates the fencing of pools and VMs for one state of the nodes and the shared pools. */
export const createWriterView = (allNodes: readonly Writer[], sharedPools: readonly FencedPool[]) => {
  const nodes = new Map(allNodes.map((node) => [node.name, node]));
  const pools = new Map(sharedPools.map((pool) => [pool.place.name, pool]));
  const toGetMount = (pool: string) => (name: string) => {
    const node = nodes.get(name);
    const mount = node?.mounts?.find((entry) => entry.pool === pool);
    // The heartbeat reports a changed mount option within seconds.
    return mount && node?.facts.haUnsafePools?.includes(pool) ? { ...mount, rejectsFencedWrites: false } : mount;
  };
  const fencings = new Map<string, Fencing>();
  /** No other host can open a disk in a pool that is not shared. */
  const getFencing = (node: string, poolName: string): Fencing => {
    const pool = pools.get(poolName);
    if (pool === undefined) return 'storage';
    const key = `${node} ${poolName}`;
    const fencing = fencings.get(key) ?? findFencing(pool, node, toGetMount(poolName));
    fencings.set(key, fencing);
    return fencing;
  };
  const listVolumes = ({ node, spec }: PlacedVm, fencing: Fencing): Volume[] =>
    getAllDisks(spec).flatMap(({ volume }) => (getFencing(node, volume.pool.name) === fencing ? volume : []));
  return {
    getNode: (name: string): Writer | undefined => nodes.get(name),
    getFencing,
    getVmFencing: ({ node, spec }: PlacedVm): Fencing | undefined =>
      getWorstFencing(getAllDisks(spec).map(({ volume }) => getFencing(node, volume.pool.name))),
    /** Returns true if the HA VMs of some host in this pool would not fail over automatically. */
    needsConfirmation: (poolName: string): boolean => {
      const pool = pools.get(poolName);
      return pool !== undefined && findPoolFencing(pool, toGetMount(poolName)) === 'confirmation';
    },
    /** Returns the VM's disks that have this fencing. */
    listVolumes,
    listWitnesses: (node: string, poolName: string): string[] => {
      const pool = pools.get(poolName);
      return pool === undefined ? [] : listLockWitnesses(pool, node, toGetMount(poolName));
    },
  };
};
export type WriterView = ReturnType<typeof createWriterView>;

/** Returns why the VM must wait for the confirmation that its host is off, if that host is silent, or else null. */
export const findUnconfirmedWriter = (view: WriterView, vm: PlacedVm): OldWriter | null => {
  const node = view.getNode(vm.node);
  const [volume] = view.listVolumes(vm, 'confirmation');
  if (volume === undefined || (node !== undefined && isKnownOff(node))) return null;
  const isFormer = node !== undefined && hasFormerHost(node);
  const host = `${isFormer ? 'the former host' : 'host'} ${vm.node}`;
  return {
    cause: `${host} may still write to its disks, which storage pool ${volume.pool.name} cannot prevent`,
    hint: `${isFormer ? 'Power off that server' : 'Reconnect the host, or power it off'} and confirm that it is off.`,
  };
};

/** Like `findUnconfirmedWriter`, for a node that reports. It finds only a former host with the same name. */
export const findFormerWriter = (view: WriterView, vm: PlacedVm): OldWriter | null => {
  const node = view.getNode(vm.node);
  return node !== undefined && hasFormerHost(node) ? findUnconfirmedWriter(view, vm) : null;
};

/** Returns why the VM's silent host may still write to its disks, or null if it cannot. The VM must have no claim. */
export const findOldWriter = async (
  { links }: { readonly links: NodeLinks },
  { view, vm }: { readonly view: WriterView; readonly vm: PlacedVm },
  signal: AbortSignal,
): Promise<OldWriter | null> => {
  const node = view.getNode(vm.node);
  if (node !== undefined && isKnownOff(node)) return null;
  const unconfirmed = findUnconfirmedWriter(view, vm);
  if (unconfirmed !== null) return unconfirmed;
  const checkLock = async (volume: Volume): Promise<string | null> => {
    const connected = links.connectedNodes();
    // All replicas ask the same host, because two concurrent checks would see each other's lock.
    for (const witness of view.listWitnesses(vm.node, volume.pool.name)) {
      const host = view.getNode(witness);
      if (!connected.includes(witness) || !host?.isAlive || hasFormerHost(host)) continue;
      const options = { signal: withTimeout(signal, LOCK_CHECK_TIMEOUT_MS) };
      const call = links.call({ node: witness, call: volumeCalls.checkUse }, { volume }, options);
      const use = (await call.catch(() => null))?.use;
      if (use === 'open') return `its old guest on host ${vm.node} still has volume ${volume.name} open`;
      if (use !== undefined) return null;
    }
    return `no host can check whether its old guest on host ${vm.node} has closed volume ${volume.name}`;
  };
  const cause = (await Promise.all(view.listVolumes(vm, 'image-locks').map(checkLock))).find((found) => found !== null);
  const hint = `Reconnect host ${vm.node}, or end the VM's QEMU process there. If the host is off, confirm that it is off.`;
  return cause === undefined ? null : { cause, hint };
};

/** Builds the retryable `VM_BUSY` for a request that would open the VM's disks. */
export const oldWriterError = ({ spec, node }: PlacedVm, { cause, hint }: OldWriter): AppError =>
  new AppError('VM_BUSY', {
    message: `VM ${spec.name} must wait, because ${cause}`,
    hint: withConfirmOffStep(hint, node),
    data: { isFinal: false },
  });
