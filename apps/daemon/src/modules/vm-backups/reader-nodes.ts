/** Decides which nodes may verify or browse a backup. Such a node can read the content of that backup. */
import { isInService, type NodeInfo } from '@quorate/core/nodes/node';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import type { StoredVmBackup } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';

export type BackedUpVm = Pick<StoredVmBackup['vm'], 'id' | 'project'>;

/** A VM that has moved to another project gives its node no access to the repositories of the former project. */
export const findVmNode = (cache: BackupsDeps['vms']['cache'], vm: BackedUpVm): string | undefined => {
  const current = cache.find('id', vm.id)[0]?.value;
  return current?.spec.project === vm.project ? current.node : undefined;
};

/** `vmNode` is the result of `findVmNode`. */
export const mayRead = (node: NodeInfo, vmNode: string | undefined): boolean =>
  isTrustedNode(node) || node.name === vmNode;

/** Returns the ready nodes with QEMU that are trusted or have the backup's VM, and the name of the VM's node. */
export const listReaderNodes = async (
  deps: Pick<BackupsDeps, 'nodes' | 'vms'>,
  { vm }: Pick<StoredVmBackup, 'vm'>,
  signal: AbortSignal,
) => {
  const vmNode = findVmNode(await deps.vms.read(signal), vm);
  const nodes = (await deps.nodes(signal))
    .filter((node) => isInService(node) && node.qemuVersion !== null)
    .filter((node) => mayRead(node, vmNode));
  return { nodes, vmNode };
};
