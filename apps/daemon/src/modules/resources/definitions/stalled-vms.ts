/** Finds the VMs whose guests wait for their disks, in the statuses that their nodes have reported. */
import type { VmSpec } from '@quorate/core/vms/vm';
import { findDisk } from '@quorate/core/vms/vm-disks';
import type { VmReport, VmsStore } from './vm';

/** Returns the pools that a guest waits for. They come from the spec, so a node cannot name other pools. */
export const listStalledPools = (spec: VmSpec, report: Pick<VmReport, 'stall'> | null): string[] => [
  ...new Set(report?.stall?.slots.flatMap((slot) => findDisk(spec, slot)?.volume.pool.name ?? [])),
];

/**
 * Returns the VMs that wait for a pool. Pass only live nodes, because the last report of a silent node stays stored. A
 * guest can stall itself, so do not take storage out of service on this evidence alone.
 */
export const listStalledVms = (
  vms: VmsStore['cache'],
  { pool, nodes }: { readonly pool: string; readonly nodes: readonly string[] },
): { readonly name: string; readonly node: string }[] =>
  nodes.flatMap((node) =>
    vms.find('node', node).flatMap(({ name, value }) => {
      const { report } = vms.status(name);
      const isCurrent = value.node === node && report?.node === node;
      return isCurrent && listStalledPools(value.spec, report).includes(pool) ? { name, node } : [];
    }),
  );
