/**
 * Opens the room: backups of machines. See DESIGN.md.
 *
 * Owns: which there are, where they lie, and when they go. Never: changes a machine; a restore is a new one, and the machines' room makes it.
 */
import {
  backupsOnlyOn,
  OneVmBackupSchema,
  VM_BACKUP_KIND,
  type VmBackup,
  VmBackupPayloadSchema,
} from '@quorate/core/api/vm-backups';
import { z } from 'zod';
import { machinesKind } from '../vm-job';
import { createVmsStore } from '../vms/store';
import { createVmBackups } from './backups';
import type { BackupsDeps, BackupsHere, Neighbours } from './deps';
import { deleteBackup, scanBackups } from './keep';
import { createVmBackupsStore } from './store';
import { proveBackup, takeBackup } from './take';

const LONG = { timeoutMs: 24 * 3_600_000, concurrency: 2 };

export const openVmBackupsRoom = (here: BackupsHere, neighbours: Neighbours) => {
  const deps: BackupsDeps = {
    ...here,
    ...neighbours,
    store: createVmBackupsStore(here.etcd),
    vms: createVmsStore(here.etcd),
  };
  const { shapeOf, fill, ...forPeople } = createVmBackups(deps);
  return {
    forPeople,
    forMachines: { shapeOf, fill },
    /** Returns the backups that are reachable only through this node. */
    backupsOn: async (node: string, signal: AbortSignal): Promise<readonly Pick<VmBackup, 'vm'>[]> => {
      const shared = (await deps.pools.usable(signal)).flatMap(({ place, isShared }) => (isShared ? [place.name] : []));
      return backupsOnlyOn(node, await forPeople.list({}, signal), shared);
    },
    kinds: [
      machinesKind({
        ...LONG,
        kind: VM_BACKUP_KIND,
        schema: VmBackupPayloadSchema.strict(),
        run: ({ prove, verify = prove, ...input }, run) => takeBackup(deps, { ...input, verify }, run),
      }),
      machinesKind({
        ...LONG,
        kind: 'vm.backup-prove',
        schema: OneVmBackupSchema,
        run: ({ id }, run) => proveBackup(deps, id, run),
      }),
      machinesKind({ kind: 'vm.backup-scan', schema: z.object({}), run: (_, run) => scanBackups(deps, run) }),
      machinesKind({
        kind: 'vm.backup-delete',
        schema: OneVmBackupSchema,
        run: ({ id }, run) => deleteBackup(deps, id, run),
      }),
    ],
  };
};
export type VmBackupsRoom = ReturnType<typeof openVmBackupsRoom>;
