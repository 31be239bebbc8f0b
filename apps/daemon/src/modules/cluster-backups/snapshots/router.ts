// The API procedures for cluster backups. They validate the input, call the snapshot service and write audit entries.

import {
  BackupStatusOutputSchema,
  DeleteSnapshotInputSchema,
  DeleteSnapshotOutputSchema,
  FetchSnapshotInputSchema,
  ListDeletedSnapshotsOutputSchema,
  ListSnapshotsInputSchema,
  ListSnapshotsOutputSchema,
  PurgeSnapshotOutputSchema,
  SnapshotDeletionPlanSchema,
  SnapshotDownloadSchema,
  SnapshotInputSchema,
  SnapshotJobOutputSchema,
  SnapshotOutputSchema,
  SnapshotTransferInputSchema,
  SnapshotUploadSchema,
  TakeSnapshotInputSchema,
  UndeleteSnapshotOutputSchema,
  VerifySnapshotInputSchema,
} from '@quorate/core/api/backups';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import { backupPolicyRouter } from './policy-router';
import type { BackupsApi } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly backups: BackupsApi;
  }
}

const takeSnapshot = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups',
      status: 202,
      summary: 'Start a job that creates a cluster backup',
      tag: 'backups',
    },
  })
  .input(TakeSnapshotInputSchema.strict())
  .output(SnapshotJobOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { jobId } = await ctx.services.backups.create(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.replica ?? '', after: { job: jobId } });
    return toJobResponse(jobId);
  });

/** The job restores the snapshot into a temporary etcd and compares it with its manifest. */
const verifySnapshot = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/verify',
      status: 202,
      summary: 'Start a job that verifies a cluster backup with a test restore',
      tag: 'backups',
    },
  })
  .input(VerifySnapshotInputSchema.strict())
  .output(SnapshotJobOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { jobId } = await ctx.services.backups.verify(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, after: { job: jobId } });
    return toJobResponse(jobId);
  });

/** After the download, a second job verifies the copy. */
const fetchSnapshot = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/fetch',
      status: 202,
      summary: 'Start a job that fetches a cluster backup from the object store',
      tag: 'backups',
    },
  })
  .input(FetchSnapshotInputSchema.strict())
  .output(SnapshotJobOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { jobId } = await ctx.services.backups.fetch(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, after: { job: jobId } });
    return toJobResponse(jobId);
  });

/** Unreachable replicas delete their copies when they return. */
const removeSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/backups/{name}',
      summary: 'Delete a cluster backup from one replica or from all replicas',
      tag: 'backups',
    },
  })
  .input(DeleteSnapshotInputSchema.strict())
  .output(DeleteSnapshotOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const result = await ctx.services.backups.remove(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, before: { copies: [...result.deleted, ...result.waiting] } });
    return result;
  });

const planRemoval = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/delete/plan',
      summary: 'Preview the deletion of a cluster backup from all replicas',
      tag: 'backups',
    },
  })
  .input(SnapshotInputSchema.strict())
  .output(SnapshotDeletionPlanSchema)
  .query(({ ctx, input, signal }) => ctx.services.backups.planRemoval(input.name, signal ?? ctx.closing));

const listDeleted = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/deleted',
      summary: 'List the deleted cluster backups that can be undeleted',
      tag: 'backups',
    },
  })
  .output(ListDeletedSnapshotsOutputSchema)
  .query(({ ctx, signal }) => ctx.services.backups.listDeleted(signal ?? ctx.closing));

const undeleteSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/undelete',
      summary: 'Undelete a cluster backup during its recovery period',
      tag: 'backups',
    },
  })
  .input(SnapshotInputSchema.strict())
  .output(UndeleteSnapshotOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const result = await ctx.services.backups.undelete(input.name, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, after: { copies: [...result.restored, ...result.waiting] } });
    return result;
  });

/** Ends the recovery period of a deleted backup, which only root on a replica may do. */
const purgeSnapshot = adminProcedure
  .meta({ localOnly: true })
  .input(SnapshotInputSchema.strict())
  .output(PurgeSnapshotOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const result = await ctx.services.backups.purge(input.name, signal ?? ctx.closing);
    ctx.audit.change({ target: input.name, before: { copies: result.purged } });
    return result;
  });

const toJobResponse = (jobId: string) => ({ jobId, links: { self: `/v1/jobs/${jobId}` } });

/** All copies of one file are listed as one entry. */
const listSnapshots = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups',
      summary: 'List cluster backups and their copies, newest first',
      tag: 'backups',
    },
  })
  .input(ListSnapshotsInputSchema.strict())
  .output(ListSnapshotsOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.backups.list(input, signal ?? ctx.closing));

const showBackupStatus = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/status',
      summary:
        'Get the backup status of each replica, the age of the latest verified backup and the measured restore time',
      tag: 'backups',
    },
  })
  .output(BackupStatusOutputSchema)
  .query(async ({ ctx, signal }) => ({ status: await ctx.services.backups.status(signal ?? ctx.closing) }));

const showSnapshot = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}',
      summary: 'Get a cluster backup and its copies',
      tag: 'backups',
    },
  })
  .input(SnapshotInputSchema.strict())
  .output(SnapshotOutputSchema)
  .query(async ({ ctx, input, signal }) => ({
    snapshot: await ctx.services.backups.show(input.name, signal ?? ctx.closing),
  }));

// The next two procedures issue tickets for transferring files, so that transfers are authorized and audited like other
// calls. Clients redeem the tickets at the REST routes for snapshot files.

/**
 * A snapshot contains all cluster secrets, encrypted or hashed, so downloads are audited and require the admin role.
 */
const downloadSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/download',
      summary: 'Create temporary URLs for downloading a cluster backup and its manifest from this replica',
      tag: 'backups',
    },
    record: 'audit-only',
  })
  .input(SnapshotTransferInputSchema.strict())
  .output(SnapshotDownloadSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.backups.download(input.name, signal ?? ctx.closing));

const uploadSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/upload',
      summary: 'Create a temporary URL for uploading a cluster backup to this replica',
      tag: 'backups',
    },
    record: 'audit-only',
  })
  .input(SnapshotTransferInputSchema.strict())
  .output(SnapshotUploadSchema)
  .mutation(({ ctx, input }) => ctx.services.backups.upload(input.name));

export const backupsRouter = t.router({
  list: listSnapshots,
  status: showBackupStatus,
  get: showSnapshot,
  create: takeSnapshot,
  verify: verifySnapshot,
  fetch: fetchSnapshot,
  planRemoval,
  remove: removeSnapshot,
  listDeleted,
  undelete: undeleteSnapshot,
  purge: purgeSnapshot,
  download: downloadSnapshot,
  upload: uploadSnapshot,
  policy: backupPolicyRouter,
});
