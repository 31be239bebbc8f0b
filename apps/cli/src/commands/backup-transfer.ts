// The `quorate cluster backup` commands that transfer snapshot files.

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm, stat } from 'node:fs/promises';
import path from 'node:path';
import { mayHaveApplied } from '@quorate/client/unknown-outcome';
import {
  ImportedSnapshotSchema,
  SnapshotDownloadSchema,
  SnapshotJobOutputSchema,
  SnapshotOutputSchema,
  SnapshotUploadSchema,
} from '@quorate/core/api/backups';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatSnapshotName, parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, printResult } from './command';
import { waitForJobs } from './job-wait';
import { OVERWRITE_OPTION, renameToOutput, requireWritableOutput, toTemporaryPath } from './output-file';
import { createProgressReporter } from './transfer-progress';

/** `quorate cluster backup download` saves a cluster backup to a local file. */
export const backupDownloadCommand: CommandFactory = (run) =>
  defineCommand('download', 'Download a cluster backup and verify its SHA-256 checksum. Requires the admin role.', [
    'quorate cluster backup download quorate-20260606T031500Z.db',
    'quorate cluster backup download quorate-20260606T031500Z.db --to /mnt/safe/last.db',
  ])
    .argument('<backup>', 'backup name, as shown by "quorate cluster backup list"')
    .option('--to <file>', 'output file, created with mode 0600 (default: the backup name in the current directory)')
    .option(...OVERWRITE_OPTION)
    .action(
      run(async (session, { to, force }: { readonly to?: string; readonly force?: boolean }, [name = '']) => {
        const client = await session.connect();
        const file = to ?? name;
        await requireWritableOutput(file, force);
        const { snapshot } = await client.request(SnapshotOutputSchema, (api, callOptions) =>
          api.backups.get.query({ name }, callOptions),
        );
        const ticket = await client.request(SnapshotDownloadSchema, (api, callOptions) =>
          api.backups.download.mutate({ name }, callOptions),
        );
        const sizeBytes = await saveDownload(client.getFile(ticket.file), { file, force, snapshot, session });
        printResult(
          session,
          { file, sizeBytes, sha256: snapshot.sha256 },
          () => `Wrote ${file} (${formatBytes(sizeBytes)}, checksum verified).\n`,
        );
      }),
    );

type SaveOptions = {
  readonly file: string;
  readonly force: boolean | undefined;
  readonly snapshot: Snapshot;
  readonly session: Session;
};

/**
 * Writes a downloaded backup to `file` and returns its size in bytes. The data goes to a temporary file that is renamed
 * only after its checksum has been verified.
 */
const saveDownload = async (
  chunks: AsyncIterable<Buffer>,
  { file, force, snapshot, session }: SaveOptions,
): Promise<number> => {
  const tempFile = toTemporaryPath(file);
  const hash = createHash('sha256');
  const reportProgress = createProgressReporter(session, snapshot.sizeBytes);
  let sizeBytes = 0;
  try {
    const handle = await open(tempFile, 'w', 0o600);
    try {
      for await (const chunk of chunks) {
        hash.update(chunk);
        await handle.writeFile(chunk);
        sizeBytes += chunk.length;
        reportProgress(sizeBytes);
      }
      await handle.sync();
    } finally {
      await handle.close();
    }
    if (hash.digest('hex') !== snapshot.sha256)
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: 'the downloaded file does not match the SHA-256 checksum of the backup',
        hint: 'Run "quorate cluster backup verify" to check the copies, then use --endpoint to download from another replica.',
      });
    await renameToOutput(tempFile, file, force);
    return sizeBytes;
  } catch (cause) {
    await rm(tempFile, { force: true });
    if (isAppError(cause) || session.signal.aborted) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot write ${file}`, cause });
  }
};

type FetchOptions = { readonly replica?: string; readonly wait?: boolean };

/** `quorate cluster backup import --from-object-store` copies a cluster backup to a replica. */
export const backupFetchCommand: CommandFactory = (run) =>
  defineCommand(
    '--from-object-store',
    'Download a cluster backup from the object store (S3) to a replica, where it is verified and kept for one day. Requires the operator role.',
    [
      'quorate cluster backup import --from-object-store quorate-20260606T031500Z.db --wait',
      'quorate cluster backup import --from-object-store quorate-20260606T031500Z.db --replica n2',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate cluster backup list"')
    .option('--replica <name>', 'destination replica (default: the first replica with workers.backup.s3 configured)')
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: FetchOptions, [name = '']) => {
        const client = await session.connect();
        const job = await client.request(SnapshotJobOutputSchema, (api, callOptions) =>
          api.backups.fetch.mutate({ name, replica: replica ?? null }, callOptions),
        );
        if (wait === true) return waitForJobs(session, { client, ids: [job.jobId], timeoutMs: null });
        return printResult(
          session,
          job,
          () => `Started download job ${job.jobId}. To wait for it, run: quorate job wait ${job.jobId}\n`,
        );
      }),
    );

/** `quorate cluster backup import` uploads a local snapshot file to the cluster. */
export const backupImportCommand: CommandFactory = (run) =>
  defineCommand(
    'import',
    'Upload a cluster backup or an "etcdctl snapshot save" file to the connected replica, which verifies it. Requires the admin role.',
    [
      'quorate cluster backup import quorate-20260606T031500Z.db',
      'quorate cluster backup import etcd.snapshot --name quorate-20260606T031500Z.db',
    ],
  )
    .argument('<file>', 'backup or etcd snapshot file to upload')
    .option(
      '--name <backup>',
      "name of the imported backup (default: the file name, or a name based on the file's modification time)",
    )
    .action(
      run(async (session, { name }: { readonly name?: string }, [file = '']) => {
        const stats = await stat(file).catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', {
            message: `cannot read ${file}`,
            hint: 'Specify an existing backup or etcd snapshot file.',
            cause,
          });
        });
        const fileName = path.basename(file);
        const backupName =
          name ?? (parseSnapshotTime(fileName) === null ? formatSnapshotName(stats.mtimeMs) : fileName);
        const client = await session.connect();
        const upload = await client.request(SnapshotUploadSchema, (api, callOptions) =>
          api.backups.upload.mutate({ name: backupName }, callOptions),
        );
        const body = createReadStream(file);
        const imported = await client
          .putFile(ImportedSnapshotSchema, { path: upload.file, body, sizeBytes: stats.size })
          .catch((cause: unknown) => {
            // The replica may have stored a file that was sent completely.
            if (
              body.bytesRead < stats.size ||
              !mayHaveApplied({ kind: 'mutation', path: 'backups.import', input: null, key: null }, toAppError(cause))
            )
              throw cause;
            const hint = `Run "quorate cluster backup show ${backupName}". If the backup does not exist, import the file again.`;
            throw new AppError('OUTCOME_UNKNOWN', {
              message: `the result of the import of ${backupName} is unknown`,
              hint,
              cause,
            });
          });
        printResult(
          session,
          imported,
          () =>
            `Imported ${imported.name} (${formatBytes(imported.sizeBytes)}) to ${imported.replica}. A background job will verify it.\n`,
        );
      }),
    );
