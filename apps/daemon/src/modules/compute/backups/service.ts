/**
 * The VM backup service, which tracks which backups exist, where they are stored and when they are deleted. It never
 * changes a VM: a restore creates a new VM through the VM service. See DESIGN.md.
 */
import {
  findBackupsOnlyOnNode,
  OneVmBackupSchema,
  VM_BACKUP_KIND,
  type VmBackup,
  VmBackupPayloadSchema,
} from '@quorate/core/api/vm-backups';
import { z } from 'zod';
import { defineVmJobKind } from '../vm-job';
import { createVmsStore } from '../vms/store';
import { createVmBackups } from './api';
import { getVmBackupIndex } from './backup-index';
import { runBackupJob, runVerifyJob } from './backup-jobs';
import type { BackupsDeps, VmBackupsContext, VmBackupsServiceDeps } from './deps';
import { deleteBackup, scanBackups } from './maintenance';
import { createVmBackupsStore } from './store';

const LONG_JOB_OPTIONS = { timeoutMs: 24 * 3_600_000, concurrency: 2 };

/** Creates the VM backup service and its job kinds. */
export const createVmBackupsService = (context: VmBackupsContext, services: VmBackupsServiceDeps) => {
  const deps: BackupsDeps = {
    ...context,
    ...services,
    store: createVmBackupsStore(context.etcd),
    index: getVmBackupIndex(context.resources),
    vms: createVmsStore(context.resources),
  };
  const { getVmTemplate, restoreDisks, ...api } = createVmBackups(deps);
  return {
    api,
    forVms: { getVmTemplate, restoreDisks },
    /** Returns the backups that are reachable only through this node. */
    backupsOn: async (node: string, signal: AbortSignal): Promise<readonly Pick<VmBackup, 'vm'>[]> => {
      const shared = (await deps.pools.usable(signal)).flatMap(({ place, isShared }) => (isShared ? [place.name] : []));
      return findBackupsOnlyOnNode(node, await api.list({}, signal), shared);
    },
    kinds: [
      defineVmJobKind({
        ...LONG_JOB_OPTIONS,
        kind: VM_BACKUP_KIND,
        schema: VmBackupPayloadSchema.strict(),
        run: ({ prove, verify = prove, ...input }, run) => runBackupJob(deps, { ...input, verify }, run),
      }),
      defineVmJobKind({
        ...LONG_JOB_OPTIONS,
        kind: 'vm.backup-prove',
        schema: OneVmBackupSchema,
        run: ({ id }, run) => runVerifyJob(deps, id, run),
      }),
      defineVmJobKind({ kind: 'vm.backup-scan', schema: z.object({}), run: (_, run) => scanBackups(deps, run) }),
      defineVmJobKind({
        kind: 'vm.backup-delete',
        schema: OneVmBackupSchema,
        run: ({ id }, run) => deleteBackup(deps, id, run),
      }),
    ],
  };
};
export type VmBackupsService = ReturnType<typeof createVmBackupsService>;
