import { roleAllows } from '@quorate/core/access/role-allows';
import {
  DeleteVmBackupInputSchema,
  ListVmBackupsInputSchema,
  ListVmBackupsOutputSchema,
  OneVmBackupSchema,
  RestoreVmBackupInputSchema,
  ScanVmBackupsOutputSchema,
  TakeVmBackupInputSchema,
  type VmBackup,
  VmBackupSchema,
  VmBackupTaskSchema,
} from '@quorate/core/api/vm-backups';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { Actor } from '../../../platform/rpc/actor';
import { type RestMeta, t } from '../../../platform/rpc/init';
import { changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { VmBackupsRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vmBackups: VmBackupsRoom['forPeople'];
  }
}

const ALL = '/v1/vm-backups';
const ONE = `${ALL}/{id}`;

const read = (path: RestMeta['path'], summary: string) =>
  viewerProcedure.meta({ rest: { method: 'GET', path, status: 200, tag: 'vms', summary } });
/** Answers when its job is recorded. */
const task = (method: RestMeta['method'], path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({ rest: { method, path, status: 202, tag: 'vms', summary } });

/** Console output can contain secrets, so it requires the same role as `vms.consoleLog`. */
const visibleTo = ({ role }: Actor, backup: VmBackup): VmBackup =>
  roleAllows(role, 'operator') || backup.verification === null
    ? backup
    : { ...backup, verification: { ...backup.verification, consoleText: '' } };

export const vmBackupsRouter = t.router({
  list: read(ALL, 'List VM backups, newest first')
    .input(ListVmBackupsInputSchema.strict())
    .output(ListVmBackupsOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const list = await ctx.services.vmBackups.list(input, signal ?? ctx.closing);
      return { ...list, backups: list.backups.map((backup) => visibleTo(ctx.actor, backup)) };
    }),
  get: read(ONE, 'Get a VM backup and its verification result')
    .input(OneVmBackupSchema.strict())
    .output(VmBackupSchema)
    .query(async ({ ctx, input, signal }) =>
      visibleTo(ctx.actor, await ctx.services.vmBackups.get(input.id, signal ?? ctx.closing)),
    ),
  create: task('POST', ALL, 'Back up a running or stopped VM')
    .input(TakeVmBackupInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.take(input, changeOf(ctx, signal))),
  scan: task('POST', `${ALL}/scan`, 'Scan storage pools and the object store for VM backups and update the backup list')
    .output(ScanVmBackupsOutputSchema)
    .mutation(({ ctx, signal }) => ctx.services.vmBackups.scan(changeOf(ctx, signal))),
  verify: task(
    'POST',
    `${ONE}/verify`,
    'Verify a VM backup by validating its checksums and booting it in a temporary VM',
  )
    .input(OneVmBackupSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.prove(input.id, changeOf(ctx, signal))),
  restore: task('POST', `${ONE}/restore`, 'Restore a VM backup as a new VM')
    .input(RestoreVmBackupInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) => {
      const { name, role } = ctx.actor;
      if (input.allowUnauthenticated && role !== 'admin')
        throw new AppError('FORBIDDEN', {
          message: `restoring an unauthenticated backup requires the admin role, but ${name} has the ${role} role`,
          data: { neededRole: 'admin', role },
        });
      return ctx.services.vms.restore(input, changeOf(ctx, signal));
    }),
  delete: task('DELETE', ONE, 'Delete a VM backup')
    .input(DeleteVmBackupInputSchema.strict())
    .output(VmBackupTaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackups.remove(input, changeOf(ctx, signal))),
});
