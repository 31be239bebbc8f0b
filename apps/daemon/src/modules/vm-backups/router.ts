// The tRPC and REST routes for VM backups.

import { canManageProject } from '@quorate/core/access/project-access';
import {
  BackupRepositoryPasswordSchema,
  CheckBackupRepositoryInputSchema,
  CopyVmBackupInputSchema,
  DeleteVmBackupInputSchema,
  ListBackupRepositoriesOutputSchema,
  ListVmBackupsInputSchema,
  ListVmBackupsOutputSchema,
  OneBackupRepositorySchema,
  OneVmBackupSchema,
  PurgeVmBackupOutputSchema,
  RestoreVmBackupInputSchema,
  ScanVmBackupsInputSchema,
  ScanVmBackupsOutputSchema,
  TakeVmBackupInputSchema,
  type VmBackup,
  VmBackupSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { VmTaskSchema } from '@quorate/core/api/vms';
import type { Actor } from '../../platform/rpc/actor';
import { type RestMeta, t } from '../../platform/rpc/init';
import { adminProcedure, operatorProcedure, toMutationContext, viewerProcedure } from '../../platform/rpc/procedures';
import { findRestrictedNicSetting, withAntiSpoofing } from '../resources/admission/nic-rules';
import { BY_BACKUP_ID, BY_VM } from '../resources/admission/route-rules';
import type { VmBackupsService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly vmBackups: VmBackupsService['api'];
    readonly vmBackupRepositories: VmBackupsService['repositoriesApi'];
  }
}

const BACKUPS_PATH = '/v1/vm-backups';
const BACKUP_PATH = `${BACKUPS_PATH}/{id}`;
const REPOSITORIES_PATH = '/v1/vm-backup-repositories';

export const RESTORE_RULE = { ...BY_BACKUP_ID, names: ['as'], findRestricted: findRestrictedNicSetting };

const readProcedure = (path: RestMeta['path'], summary: string) =>
  viewerProcedure.meta({ rest: { method: 'GET', path, tag: 'vms', summary } });
/** Builds a route that responds with 202 as soon as its job is enqueued. */
const taskProcedure = (method: RestMeta['method'], path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({ rest: { method, path, status: 202, tag: 'vms', summary } });

/** Console output can contain secrets, so it requires the same role as `vms.consoleLog`. */
const redactForRole = (actor: Actor, backup: VmBackup): VmBackup =>
  canManageProject(actor, backup.project) || backup.verification === null
    ? backup
    : { ...backup, verification: { ...backup.verification, consoleText: '' } };

export const vmBackupsRouter = t.router({
  list: readProcedure(BACKUPS_PATH, 'List VM backups, newest first')
    .meta({ project: { ...BY_VM, requiresProject: true } })
    .input(ListVmBackupsInputSchema.strict())
    .output(ListVmBackupsOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const { backups } = await ctx.services.vmBackups.list(input, signal ?? ctx.closing);
      const visible = backups.filter(({ project }) => ctx.projects.includes(project));
      return { backups: visible.map((backup) => redactForRole(ctx.actor, backup)) };
    }),
  get: readProcedure(BACKUP_PATH, 'Get a VM backup and its verification result')
    .meta({ project: BY_BACKUP_ID })
    .input(OneVmBackupSchema.strict())
    .output(VmBackupSchema)
    .query(async ({ ctx, input, signal }) =>
      redactForRole(ctx.actor, await ctx.services.vmBackups.get(input.id, signal ?? ctx.closing)),
    ),
  create: taskProcedure('POST', BACKUPS_PATH, 'Back up a running or stopped VM')
    .meta({ project: BY_VM })
    .input(TakeVmBackupInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.create(input, toMutationContext(ctx, signal))),
  scan: taskProcedure(
    'POST',
    `${BACKUPS_PATH}/scan`,
    'Scan storage pools and the object store for VM backups and update the backup list',
  )
    .meta({ project: 'cluster-only' })
    .input(ScanVmBackupsInputSchema.strict())
    .output(ScanVmBackupsOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.scan(input, toMutationContext(ctx, signal))),
  verify: taskProcedure(
    'POST',
    `${BACKUP_PATH}/verify`,
    'Verify a VM backup by reading all of its data and booting it in a temporary VM',
  )
    .meta({ project: BY_BACKUP_ID })
    .input(OneVmBackupSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.verify(input.id, toMutationContext(ctx, signal))),
  restore: taskProcedure('POST', `${BACKUP_PATH}/restore`, 'Restore a VM backup, as the original VM or as a copy')
    .meta({ project: RESTORE_RULE })
    .input(RestoreVmBackupInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(async ({ ctx, input, signal }) =>
      ctx.services.vms.restore(
        { ...(await withAntiSpoofing(input, ctx)), project: ctx.projects.current },
        toMutationContext(ctx, signal),
      ),
    ),
  copy: taskProcedure('POST', `${BACKUP_PATH}/copy`, 'Copy a VM backup to another destination')
    .meta({ project: BY_BACKUP_ID })
    .input(CopyVmBackupInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.copy(input, toMutationContext(ctx, signal))),
  delete: taskProcedure('DELETE', BACKUP_PATH, 'Delete a VM backup')
    .meta({ project: BY_BACKUP_ID })
    .input(DeleteVmBackupInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.remove(input, toMutationContext(ctx, signal))),
  undelete: operatorProcedure
    .meta({
      project: BY_BACKUP_ID,
      rest: {
        method: 'POST',
        path: `${BACKUP_PATH}/undelete`,
        tag: 'vms',
        summary: 'Undelete a VM backup during its recovery period',
      },
    })
    .input(OneVmBackupSchema.strict())
    .output(VmBackupSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.undelete(input.id, toMutationContext(ctx, signal))),
  // Only root on a replica may end a recovery period.
  purge: adminProcedure
    .meta({ localOnly: true, project: 'cluster-only' })
    .input(OneVmBackupSchema.strict())
    .output(PurgeVmBackupOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.purge(input.id, toMutationContext(ctx, signal))),
});

export const vmBackupRepositoriesRouter = t.router({
  list: readProcedure(REPOSITORIES_PATH, 'List the repositories that store VM backups')
    .meta({ project: 'cluster-only' })
    .output(ListBackupRepositoriesOutputSchema)
    .query(({ ctx, signal }) => ctx.services.vmBackupRepositories.list(signal ?? ctx.closing)),
  check: taskProcedure('POST', `${REPOSITORIES_PATH}/{id}/check`, 'Check a backup repository for errors')
    .meta({ project: 'cluster-only' })
    .input(CheckBackupRepositoryInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupRepositories.check(input, toMutationContext(ctx, signal)),
    ),
  prune: taskProcedure('POST', `${REPOSITORIES_PATH}/{id}/prune`, 'Free the space of deleted VM backups')
    .meta({ project: 'cluster-only' })
    .input(OneBackupRepositorySchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupRepositories.prune(input.id, toMutationContext(ctx, signal)),
    ),
  changePassword: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        method: 'POST',
        path: `${REPOSITORIES_PATH}/{id}/change-password`,
        status: 202,
        tag: 'vms',
        summary: 'Replace the password of a backup repository with a new random password',
      },
    })
    .input(OneBackupRepositorySchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupRepositories.changePassword(input.id, toMutationContext(ctx, signal)),
    ),
  exportPassword: adminProcedure
    .meta({
      project: 'cluster-only',
      record: 'audit-only',
      rest: {
        method: 'POST',
        path: `${REPOSITORIES_PATH}/{id}/export-password`,
        tag: 'vms',
        summary: 'Export the password of a backup repository for use with restic',
      },
    })
    .input(OneBackupRepositorySchema.strict())
    .output(BackupRepositoryPasswordSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupRepositories.exportPassword(input.id, toMutationContext(ctx, signal)),
    ),
});
