/**
 * Opens the room: backups of machines. See DESIGN.md.
 *
 * Owns: which there are, where they lie, and when they go. Never: changes a machine; a restore is a new one, and the machines' room makes it.
 */
import { OneVmBackupSchema, VM_BACKUP_KIND, VmBackupPayloadSchema } from '@quorate/core/api/vm-backups';
import { z } from 'zod';
import { lazy, onceLoaded } from '@quorate/kit/lazy';
import { machinesKind } from '../vm-job';
import type { BackupsHere, Neighbours } from './deps';

const LONG = { timeoutMs: 24 * 3_600_000, concurrency: 2 };

export const openVmBackupsRoom = (here: BackupsHere, neighbours: Neighbours) => {
  const parts = lazy(async () => (await import('./parts')).createParts(here, neighbours));
  const work = onceLoaded(parts, ['takeBackup', 'proveBackup', 'deleteBackup', 'scanBackups']);
  return {
    forPeople: onceLoaded(parts, ['list', 'get', 'take', 'prove', 'scan', 'remove']),
    forMachines: onceLoaded(parts, ['shapeOf', 'fill']),
    kinds: [
      machinesKind({
        ...LONG,
        kind: VM_BACKUP_KIND,
        schema: VmBackupPayloadSchema.strict(),
        run: ({ prove, verify = prove, ...input }, run) => work.takeBackup({ ...input, verify }, run),
      }),
      machinesKind({ ...LONG, kind: 'vm.backup-prove', schema: OneVmBackupSchema, run: ({ id }, run) => work.proveBackup(id, run) }),
      machinesKind({ kind: 'vm.backup-scan', schema: z.object({}), run: (_, run) => work.scanBackups(run) }),
      machinesKind({ kind: 'vm.backup-delete', schema: OneVmBackupSchema, run: ({ id }, run) => work.deleteBackup(id, run) }),
    ],
  };
};
export type VmBackupsRoom = ReturnType<typeof openVmBackupsRoom>;
