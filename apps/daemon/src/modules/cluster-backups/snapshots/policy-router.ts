/**
 * The API procedures for the backup policy. A policy decides which snapshots are deleted, so changing it requires the
 * admin role, like deleting a snapshot.
 */
import {
  BackupPolicyOutputSchema,
  BackupPolicyPreviewSchema,
  PreviewBackupPolicyInputSchema,
  ResetBackupPolicyInputSchema,
  SetBackupPolicyInputSchema,
} from '@quorate/core/api/backup-policy';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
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
      summary: 'Set the cluster-wide backup policy',
      tag: 'backups',
    },
  })
  .input(SetBackupPolicyInputSchema.strict())
  .output(BackupPolicyOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    return auditAndRespond(ctx, await ctx.services.backupPolicy.set(input, toMutationContext(ctx, signal)));
  });

/** Does nothing if no policy is set. */
const reset = adminProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/backups/policy',
      summary: 'Delete the cluster-wide backup policy, so that each replica uses its configuration file',
      tag: 'backups',
    },
  })
  .input(ResetBackupPolicyInputSchema.strict())
  .output(BackupPolicyOutputSchema)
  .mutation(async ({ ctx, input, signal }) =>
    auditAndRespond(ctx, await ctx.services.backupPolicy.reset(input, toMutationContext(ctx, signal))),
  );

const AUDIT_VALUE_WITHOUT_POLICY = 'defined by the configuration files';

const auditAndRespond = ({ audit }: { readonly audit: AuditNotes }, { before, after }: PolicyChanged) => {
  audit.change({
    target: 'policy',
    before: before ?? AUDIT_VALUE_WITHOUT_POLICY,
    after: after.source === 'cluster' ? { ...after.rules, ...after.place } : AUDIT_VALUE_WITHOUT_POLICY,
  });
  return { policy: after };
};

export const backupPolicyRouter = t.router({ get, preview, set, reset });
