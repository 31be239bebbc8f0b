import {
  BackupStatusOutputSchema,
  DeleteSnapshotInputSchema,
  DeleteSnapshotOutputSchema,
  FetchSnapshotInputSchema,
  ListSnapshotsInputSchema,
  ListSnapshotsOutputSchema,
  SnapshotDownloadSchema,
  SnapshotInputSchema,
  SnapshotJobOutputSchema,
  SnapshotOutputSchema,
  SnapshotTransferInputSchema,
  SnapshotUploadSchema,
  TakeSnapshotInputSchema,
  VerifySnapshotInputSchema,
} from '@quorate/core/api/backups';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import { backupPolicyRouter } from './policy-router';
import type { BackupsForPeople } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly backups: BackupsForPeople;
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
    const { jobId } = await ctx.services.backups.create(input, changeOf(ctx, signal));
    ctx.audit.change({ target: input.replica ?? '', after: { job: jobId } });
    return linked(jobId);
  });

/** Restores it in a throwaway etcd and compares. */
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
    const { jobId } = await ctx.services.backups.verify(input, changeOf(ctx, signal));
    ctx.audit.change({ target: input.name, after: { job: jobId } });
    return linked(jobId);
  });

/** There it is verified, as a job that follows. */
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
    const { jobId } = await ctx.services.backups.fetch(input, changeOf(ctx, signal));
    ctx.audit.change({ target: input.name, after: { job: jobId } });
    return linked(jobId);
  });

/** Replicas that are away delete theirs when they are back. */
const removeSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/backups/{name}',
      status: 200,
      summary: 'Delete a cluster backup from one replica or from all replicas',
      tag: 'backups',
    },
  })
  .input(DeleteSnapshotInputSchema.strict())
  .output(DeleteSnapshotOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const gone = await ctx.services.backups.remove(input, changeOf(ctx, signal));
    ctx.audit.change({ target: input.name, before: { copies: [...gone.deleted, ...gone.waiting] } });
    return gone;
  });

const linked = (jobId: string) => ({ jobId, links: { self: `/v1/jobs/${jobId}` } });

/** Newest first; copies of one file are one entry. */
const listSnapshots = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups',
      status: 200,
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
      status: 200,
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
      status: 200,
      summary: 'Get a cluster backup and its copies',
      tag: 'backups',
    },
  })
  .input(SnapshotInputSchema.strict())
  .output(SnapshotOutputSchema)
  .query(async ({ ctx, input, signal }) => ({
    snapshot: await ctx.services.backups.show(input.name, signal ?? ctx.closing),
  }));

// Leave to fetch or send whole files: given by a call that is checked and recorded like any other, used at the routes of `api/rest/snapshot-files.ts`.

/** All secrets of the cluster are in a snapshot, sealed or hashed: so this is recorded, and for administrators alone. */
const downloadSnapshot = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/download',
      status: 200,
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
      status: 200,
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
  remove: removeSnapshot,
  download: downloadSnapshot,
  upload: uploadSnapshot,
  policy: backupPolicyRouter,
});
