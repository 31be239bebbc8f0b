/** Remembers the unmanaged VMs that reconciliation has found. Each replica has its own list in memory. */
import type { UnmanagedReason, UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { getOwnedVolumes, getSlot, type VmSpec, type VmStatus } from '@quorate/core/vms/vm';
import type { VmsStore } from '../../resources/definitions/vm';

/** Describes what a node has reported about an unmanaged VM. */
export const toUnmanagedVm = (
  { node, spec, status }: { readonly node: string; readonly spec: VmSpec; readonly status: VmStatus },
  reason: UnmanagedReason,
): UnmanagedVm => ({
  id: spec.id,
  node,
  reason,
  name: spec.name,
  state: status.state,
  cpus: spec.cpus,
  memoryBytes: spec.memoryBytes,
  volumes: getOwnedVolumes(spec).map(({ pool, name }) => `${pool.name}/${name}`),
  backup: spec.restore?.backup,
  nics: spec.nics.map((nic, index) => ({ slot: getSlot(nic, index), network: nic.network.name })),
});

/** Creates the list of one replica. `report` receives the facts of the health check `VM_UNMANAGED`. */
export const createUnmanagedVms = (
  { cache }: Pick<VmsStore, 'cache'>,
  report: (facts: PublishedFacts['VM_UNMANAGED']) => void,
) => {
  const byNode = new Map<string, readonly UnmanagedVm[]>();
  /** Another replica may have adopted a VM since its node was reconciled. */
  const listOn = (node: string): readonly UnmanagedVm[] =>
    (byNode.get(node) ?? []).filter(({ id }) => !cache.find('id', id).some(({ value }) => value.node === node));
  const listNodes = (): string[] => [...byNode.keys()].filter((node) => listOn(node).length > 0).sort();
  return {
    listOn,
    listNodes,
    /** Returns a node on which an unmanaged VM is still being restored from the backup with this ID. */
    findBackupReader: (id: string) => [...byNode.keys()].flatMap(listOn).find(({ backup }) => backup === id)?.node,
    set: (node: string, vms: readonly UnmanagedVm[]): void => {
      if (vms.length > 0) byNode.set(node, vms);
      else if (!byNode.delete(node)) return;
      report(listNodes().map((name) => ({ node: name, count: listOn(name).length })));
    },
  };
};
export type UnmanagedVms = ReturnType<typeof createUnmanagedVms>;
