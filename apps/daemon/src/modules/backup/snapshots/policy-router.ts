/** The policy of backups. Whoever changes it decides which snapshots are deleted: so it takes the role that deleting takes. */
import {
  BackupPolicyOutputSchema,
  BackupPolicyPreviewSchema,
  PreviewBackupPolicyInputSchema,
  ResetBackupPolicyInputSchema,
  SetBackupPolicyInputSchema,
} from '@quorate/core/api/backup-policy';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, changeOf, viewerProcedure } from '../../../platform/rpc/procedures';
import type { AuditNotes } from '../../../platform/store/txn';
import type { PolicyChanged, PolicyEditor } from './edit-policy';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly backupPolicy: PolicyEditor;
  }
}

const get = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/policy',
      status: 200,
      summary: 'Get the backup policy and its status on each replica',
      tag: 'backups',
    },
  })
  .output(BackupPolicyOutputSchema)
  .query(async ({ ctx, signal }) => ({ policy: await ctx.services.backupPolicy.get(signal ?? ctx.closing) }));

const preview = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/policy/preview',
      status: 200,
      summary: 'Preview which backups a policy would delete and when the next backup would run',
      tag: 'backups',
    },
  })
  .input(PreviewBackupPolicyInputSchema.strict())
  .output(BackupPolicyPreviewSchema)
  .query(({ ctx, input, signal }) => ctx.services.backupPolicy.preview(input, signal ?? ctx.closing));

const set = adminProcedure
  .meta({
    rest: {
      method: 'PUT',
      path: '/v1/backups/policy',
      status: 200,
      summary: 'Set the cluster-wide backup policy',
      tag: 'backups',
    },
  })
  .input(SetBackupPolicyInputSchema.strict())
  .output(BackupPolicyOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    return noted(ctx, await ctx.services.backupPolicy.set(input, changeOf(ctx, signal)));
  });

/** Without a policy nothing changes. */
const reset = adminProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/backups/policy',
      status: 200,
      summary: 'Delete the cluster-wide backup policy, so that each replica uses its configuration file',
      tag: 'backups',
    },
  })
  .input(ResetBackupPolicyInputSchema.strict())
  .output(BackupPolicyOutputSchema)
  .mutation(async ({ ctx, input, signal }) =>
    noted(ctx, await ctx.services.backupPolicy.reset(input, changeOf(ctx, signal))),
  );

const FILES = 'defined by the configuration files';

const noted = ({ audit }: { readonly audit: AuditNotes }, { before, after }: PolicyChanged) => {
  audit.change({
    target: 'policy',
    before: before ?? FILES,
    after: after.source === 'cluster' ? { ...after.rules, ...after.place } : FILES,
  });
  return { policy: after };
};

export const backupPolicyRouter = t.router({ get, preview, set, reset });
