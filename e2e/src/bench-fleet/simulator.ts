/**
 * Loads the node simulator, apps/agent/src/testing/simulated-nodes.ts. It is bundled separately, because the e2e code
 * does not import agent code.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { VmSpec } from '@quorate/core/vms/vm';
import { repoRoot } from '../harness/paths';

export type SimulatedNode = {
  readonly name: string;
  /** Times are values of `performance.now()`, or 0 if the event has not happened. */
  readonly counters: {
    /** The number of HA lease requests that the node has sent. */
    readonly leaseRequests: number;
    /** When a replica last answered an HA lease request. */
    readonly leaseRenewedAtMs: number;
    /** The number of VMs that the node has powered off because their lease was not renewed in time. */
    readonly selfFencedVms: number;
    /** When a replica last read the specs of all VMs to compare them with the records. */
    readonly specsReadAtMs: number;
    /** When a replica last read the statuses of all VMs. */
    readonly statusReadAtMs: number;
  };
  readonly listRunning: () => readonly VmSpec[];
  /** Returns true if the node has received the network entry of the VM's first NIC. */
  readonly knowsVm: (spec: VmSpec) => boolean;
  /** Adds VMs in the state `starting`. Call the returned function to start them once their records exist. */
  readonly prepareVms: (specs: readonly VmSpec[]) => () => Promise<unknown>;
  /** Stops the node without releasing its leases. */
  readonly powerOff: () => void;
};

/** Joins a node to the cluster and starts it. `address` is an IPv4 address with a prefix length. */
type StartNode = (node: { name: string; dir: string; address: string; memoryBytes: number }) => Promise<SimulatedNode>;
type SimulatorModule = { createSimulator: (invitation: string, signal: AbortSignal) => Promise<StartNode> };

/** Returns the function that starts nodes with a join token's invitation. The nodes run until the signal aborts. */
export const loadSimulator = async (invitation: string, signal: AbortSignal): Promise<StartNode> => {
  const file = path.join(repoRoot(), 'e2e/dist/simulated-nodes.mjs');
  const { createSimulator } = (await import(pathToFileURL(file).href)) as SimulatorModule;
  return createSimulator(invitation, signal);
};
