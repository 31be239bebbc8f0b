// The routes of file restore. They require the same role as a restore, and are mutations so that they are audited.

import {
  BrowseVmBackupInputSchema,
  BrowseVmBackupOutputSchema,
  VmBackupDownloadSchema,
  type VmBackupFile,
  VmBackupFileSchema,
} from '@quorate/core/api/vm-backup-files';
import { toAppError } from '@quorate/core/errors/app-error';
import { type RestMeta, t } from '../../platform/rpc/init';
import { operatorProcedure } from '../../platform/rpc/procedures';
import { BY_BACKUP_ID } from '../resources/admission/route-rules';
import type { VmBackupFiles } from './file-restore';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly vmBackupFiles: VmBackupFiles;
  }
}

/** The path template of the download. */
export const VM_BACKUP_CONTENT_PATH = '/v1/vm-backups/{id}/content';

/** Returns the purpose string that limits a ticket to one path in one backup. */
export const downloadPurpose = ({ id, path }: VmBackupFile): string => `vm-backup-file ${id} ${path}`;

/** The responses contain a guest's file names or a ticket, so they are never stored. */
const fileProcedure = (path: RestMeta['path'], summary: string) =>
  operatorProcedure.meta({
    project: BY_BACKUP_ID,
    rest: { method: 'POST', path, tag: 'vms', summary },
    record: 'audit-only',
    countsAs: 'connection',
  });

export const fileRestoreRouter = t.router({
  browse: fileProcedure('/v1/vm-backups/{id}/browse', 'List the file systems or a directory in a VM backup')
    .meta({ writes: () => 0 })
    .input(BrowseVmBackupInputSchema.strict())
    .output(BrowseVmBackupOutputSchema)
    .mutation(async ({ ctx, input, signal }) => {
      ctx.audit.change({ target: input.id });
      const listing = await ctx.services.vmBackupFiles.browse(input, signal ?? ctx.closing).catch((error: unknown) => {
        // The listing continues if the caller stops waiting, so the audit log records an access and not a failure.
        if (signal?.aborted && toAppError(error).code === 'CANCELLED') return null;
        throw error;
      });
      return { listing };
    }),
  download: fileProcedure(
    '/v1/vm-backups/{id}/download',
    'Create a single-use ticket for the download of a file or a directory in a VM backup',
  )
    .input(VmBackupFileSchema.strict())
    .output(VmBackupDownloadSchema)
    .mutation(async ({ ctx, input, signal }) => {
      ctx.audit.change({ target: input.id });
      await ctx.services.vmBackups.get(input.id, signal ?? ctx.closing);
      const { ticket, expiresAt } = ctx.services.authenticate.issueTicket(ctx.actor, downloadPurpose(input));
      const query = new URLSearchParams({ path: input.path, ticket });
      return { content: `${VM_BACKUP_CONTENT_PATH.replace('{id}', input.id)}?${query}`, expiresAt };
    }),
});
