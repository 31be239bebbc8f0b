import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rename, rm, stat } from 'node:fs/promises';
import path from 'node:path';
import { mayHaveApplied } from '@quorate/client/unknown-outcome';
import {
  BackupStatusOutputSchema,
  DeleteSnapshotOutputSchema,
  ImportedSnapshotSchema,
  ListSnapshotsOutputSchema,
  type Snapshot,
  SnapshotDownloadSchema,
  SnapshotJobOutputSchema,
  SnapshotOutputSchema,
  SnapshotUploadSchema,
} from '@quorate/core/api/backups';
import { LastSeenInputSchema, LastSeenOutputSchema } from '@quorate/core/api/browse';
import { snapshotNameAt, snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { backupStatusView, deletedView, snapshotsView, snapshotView } from '../view/backups';
import { lastSeenView } from '../view/browse';
import { olderLine } from '../view/table';
import { bytes } from '../view/words';
import { backupPolicyCommand } from './backup-policy';
import {
  backupBrowseCommand,
  backupDiffCommand,
  backupRestoreRecordsCommand,
  backupUndoRecordsCommand,
} from './backup-records';
import { type AddCommand, checkInput, confirm, noun, show, verb, wholeNumber } from './command';
import { awaitJobs } from './job-outcome';
import { type ListOptions, showPages, withSearch } from './paging';
import { watchPoll } from './watch';

const backupFindCommand: AddCommand = (run) =>
  verb(
    'find',
    'Find the latest cluster backup that contains a record. Searching each backup takes a few seconds. Requires the operator role.',
    [
      'quorate backup find quorate-20260606T031500Z.db schedules/nightly',
      'quorate backup find quorate-20260606T031500Z.db schedules/nightly --limit 20 --json | jq -r .found.name',
    ],
  )
    .argument('<backup>', 'backup to search first; the search continues with older backups')
    .argument('<record>', 'record path, such as schedules/nightly')
    .option('--limit <n>', 'maximum number of backups to search, from 1 to 20', '5')
    .action(
      run(async (session, options: { readonly limit: string }, [name = '', path = '']) => {
        const input = checkInput(LastSeenInputSchema, { name, path, limit: wholeNumber('--limit', options.limit) });
        const client = await session.connect();
        const answer = await client.ask(LastSeenOutputSchema, (api, at) => api.browse.lastSeen.query(input, at));
        return show(session, answer, () => lastSeenView(answer, path));
      }),
    );

type CreateOptions = { readonly replica?: string; readonly wait?: boolean };

const backupCreateCommand: AddCommand = (run) =>
  verb(
    'create',
    'Create a cluster backup in a background job. The backup is verified automatically. Requires the operator role.',
    ['quorate backup create --wait', 'quorate backup create --replica n2 --json | jq -r .jobId'],
  )
    .option('--replica <name>', 'replica that creates the backup (default: a follower with a backup directory)')
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: CreateOptions) => {
        const client = await session.connect();
        const taken = await client.ask(SnapshotJobOutputSchema, (api, at) =>
          api.backups.create.mutate({ replica: replica ?? null }, at),
        );
        if (wait === true) return awaitJobs(session, { client, ids: [taken.jobId], timeoutMs: null });
        return show(
          session,
          taken,
          () => `Started backup job ${taken.jobId}. To wait for it, run: quorate job wait ${taken.jobId}\n`,
        );
      }),
    );

type DeleteOptions = { readonly replica?: string; readonly force?: boolean; readonly yes?: boolean };

const backupDeleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a cluster backup from all replicas or from one replica. Requires the admin role.', [
    'quorate backup delete quorate-20260606T031500Z.db',
    'quorate backup delete quorate-20260606T031500Z.db --replica n2 --yes',
  ])
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option(
      '--replica <name>',
      'delete only the copy on this replica (if copying between replicas is enabled, the replica may fetch the backup again)',
    )
    .option('--force', 'allow deleting the last verified copy of the latest verified backup')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, { replica, force, yes }: DeleteOptions, [name = '']) => {
        const client = await session.connect();
        if (yes !== true) {
          const { snapshot } = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
          session.terminal.err(snapshotView(snapshot, session.terminal.now()));
          const where = replica === undefined ? 'every replica' : replica;
          await confirm(session, {
            word: name,
            doing: `deleting ${name}`,
            act: `delete this backup from ${where}`,
            done: 'deleted',
          });
        }
        const input = { name, replica: replica ?? null, force: force === true };
        const gone = await client.ask(DeleteSnapshotOutputSchema, (api, at) => api.backups.remove.mutate(input, at));
        show(session, gone, () => deletedView(name, gone));
      }),
    );

const backupDownloadCommand: AddCommand = (run) =>
  verb('download', 'Download a cluster backup and verify its SHA-256 checksum. Requires the admin role.', [
    'quorate backup download quorate-20260606T031500Z.db',
    'quorate backup download quorate-20260606T031500Z.db --to /mnt/safe/last.db',
  ])
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--to <file>', 'output file, created with mode 0600 (default: the backup name in the current directory)')
    .action(
      run(async (session, { to }: { readonly to?: string }, [name = '']) => {
        const client = await session.connect();
        const file = to ?? name;
        const { snapshot } = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
        const ticket = await client.ask(SnapshotDownloadSchema, (api, at) => api.backups.download.mutate({ name }, at));
        const sizeBytes = await save(client.getFile(ticket.file), { file, snapshot, session });
        show(
          session,
          { file, sizeBytes, sha256: snapshot.sha256 },
          () => `Wrote ${file} (${bytes(sizeBytes)}, checksum verified).\n`,
        );
      }),
    );

type Saving = { readonly file: string; readonly snapshot: Snapshot; readonly session: Session };

/** Takes its place only when it is whole. Resolves to its size. */
const save = async (chunks: AsyncIterable<Buffer>, { file, snapshot, session }: Saving): Promise<number> => {
  const part = `${file}.part`;
  const hash = createHash('sha256');
  const told = createProgress(session, snapshot.sizeBytes);
  let sizeBytes = 0;
  try {
    const handle = await open(part, 'w', 0o600);
    try {
      for await (const chunk of chunks) {
        hash.update(chunk);
        await handle.writeFile(chunk);
        sizeBytes += chunk.length;
        told(sizeBytes);
      }
      await handle.sync();
    } finally {
      await handle.close();
    }
    if (hash.digest('hex') !== snapshot.sha256)
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: 'the downloaded file does not match the SHA-256 checksum of the backup',
        hint: 'Run "quorate backup verify" to check the copies, then use --endpoint to download from another replica.',
      });
    await rename(part, file);
    return sizeBytes;
  } catch (cause) {
    await rm(part, { force: true });
    if (isAppError(cause) || session.signal.aborted) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot write ${file}`, cause });
  }
};

const STEP = 0.25;

/** Tells people at each quarter of a large file. */
export const createProgress = ({ terminal, isJson }: Session, ofBytes: number): ((sizeBytes: number) => void) => {
  let next = STEP;
  return (sizeBytes) => {
    if (isJson || ofBytes < 64 * 1024 * 1024 || sizeBytes / ofBytes < next) return;
    next += STEP;
    terminal.err(`${bytes(sizeBytes)} of ${bytes(ofBytes)}\n`);
  };
};

type FetchOptions = { readonly replica?: string; readonly wait?: boolean };

const backupFetchCommand: AddCommand = (run) =>
  verb(
    'fetch',
    'Download a cluster backup from the object store (S3) to a replica, where it is verified and kept for one day. Requires the operator role.',
    [
      'quorate backup fetch quorate-20260606T031500Z.db --wait',
      'quorate backup fetch quorate-20260606T031500Z.db --replica n2',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--replica <name>', 'destination replica (default: the first replica with workers.backup.s3 configured)')
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: FetchOptions, [name = '']) => {
        const client = await session.connect();
        const begun = await client.ask(SnapshotJobOutputSchema, (api, at) =>
          api.backups.fetch.mutate({ name, replica: replica ?? null }, at),
        );
        if (wait === true) return awaitJobs(session, { client, ids: [begun.jobId], timeoutMs: null });
        return show(
          session,
          begun,
          () => `Started download job ${begun.jobId}. To wait for it, run: quorate job wait ${begun.jobId}\n`,
        );
      }),
    );

const backupImportCommand: AddCommand = (run) =>
  verb(
    'import',
    'Upload a cluster backup or an "etcdctl snapshot save" file to the connected replica, which verifies it. Requires the admin role.',
    [
      'quorate backup import quorate-20260606T031500Z.db',
      'quorate backup import etcd.snapshot --name quorate-20260606T031500Z.db',
    ],
  )
    .argument('<file>', 'backup or etcd snapshot file to upload')
    .option(
      '--name <backup>',
      "name of the imported backup (default: the file name, or a name based on the file's modification time)",
    )
    .action(
      run(async (session, { name }: { readonly name?: string }, [file = '']) => {
        const found = await stat(file).catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', {
            message: `cannot read ${file}`,
            hint: 'Specify an existing backup or etcd snapshot file.',
            cause,
          });
        });
        const own = path.basename(file);
        const as = name ?? (snapshotTimeOf(own) === null ? snapshotNameAt(found.mtimeMs) : own);
        const client = await session.connect();
        const upload = await client.ask(SnapshotUploadSchema, (api, at) => api.backups.upload.mutate({ name: as }, at));
        const body = createReadStream(file);
        const imported = await client
          .putFile(ImportedSnapshotSchema, { path: upload.file, body, sizeBytes: found.size })
          .catch((cause: unknown) => {
            // The replica may have stored a file that was sent completely.
            if (
              body.bytesRead < found.size ||
              !mayHaveApplied({ kind: 'mutation', path: 'backups.import', input: null, key: null }, toAppError(cause))
            )
              throw cause;
            const hint = `Run "quorate backup show ${as}". If the backup does not exist, import the file again.`;
            throw new AppError('OUTCOME_UNKNOWN', {
              message: `the result of the import of ${as} is unknown`,
              hint,
              cause,
            });
          });
        show(
          session,
          imported,
          () =>
            `Imported ${imported.name} (${bytes(imported.sizeBytes)}) to ${imported.replica}. A background job will verify it.\n`,
        );
      }),
    );

const backupListCommand: AddCommand = (run) =>
  withSearch(
    'name, time, state, origin or replica',
    verb('list', 'List cluster backups, newest first, with their size, verification state and copies.'),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate backup list
  quorate backup list --all --json | jq -r '.snapshots[] | select(.state == "failed").name'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListSnapshotsOutputSchema, (api, at) => api.backups.list.query(page, at)),
          join: (before, next) => ({ ...next, snapshots: [...before.snapshots, ...next.snapshots] }),
          view: (page) =>
            snapshotsView(page.snapshots, session.terminal.now(), session.terminal) +
            olderLine('backup list', page.nextCursor),
        });
      }),
    );

const backupShowCommand: AddCommand = (run) =>
  verb('show', 'Show the details of a cluster backup, including its contents, copies and verification results.', [
    'quorate backup show quorate-20260606T031500Z.db',
    `quorate backup show quorate-20260606T031500Z.db --json | jq -r '.snapshot.copies[].replica'`,
  ])
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .action(
      run(async (session, _options: object, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
        show(session, answer, () => snapshotView(answer.snapshot, session.terminal.now()));
      }),
    );

const backupStatusCommand: AddCommand = (run) =>
  verb(
    'status',
    'Show the age of the latest verified cluster backup, the measured restore time, and the backup status of each replica.',
    ['quorate backup status', 'quorate backup status --json | jq .status.newestVerifiedAgeMs'],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }) => {
        const client = await session.connect();
        const read = () => client.ask(BackupStatusOutputSchema, (api, at) => api.backups.status.query(undefined, at));
        const view = ({ status }: Awaited<ReturnType<typeof read>>) => backupStatusView(status, session.terminal.now());
        if (watch === true) return watchPoll(session, read, view);
        const answer = await read();
        return show(session, answer, () => view(answer));
      }),
    );

type VerifyOptions = { readonly replica?: string; readonly wait?: boolean };

const backupVerifyCommand: AddCommand = (run) =>
  verb(
    'verify',
    'Verify a cluster backup by restoring it into a temporary etcd instance and comparing the result with the backup manifest. Requires the operator role.',
    [
      'quorate backup verify quorate-20260606T031500Z.db --wait',
      'quorate backup verify quorate-20260606T031500Z.db --replica n2',
    ],
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--replica <name>', 'verify the copy on this replica (default: a copy that has not been verified)')
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: VerifyOptions, [name = '']) => {
        const client = await session.connect();
        const begun = await client.ask(SnapshotJobOutputSchema, (api, at) =>
          api.backups.verify.mutate({ name, replica: replica ?? null }, at),
        );
        if (wait === true) return awaitJobs(session, { client, ids: [begun.jobId], timeoutMs: null });
        return show(
          session,
          begun,
          () => `Started verification job ${begun.jobId}. To wait for it, run: quorate job wait ${begun.jobId}\n`,
        );
      }),
    );
/** `quorate backup …`. */
export const backupCommand = noun(
  'backup',
  'Manage cluster backups (verified etcd snapshots). For VM backups, see "quorate vm backup".',
  [
    backupListCommand,
    backupShowCommand,
    backupStatusCommand,
    backupPolicyCommand,
    backupCreateCommand,
    backupVerifyCommand,
    backupBrowseCommand,
    backupDiffCommand,
    backupFindCommand,
    backupRestoreRecordsCommand,
    backupUndoRecordsCommand,
    backupDownloadCommand,
    backupFetchCommand,
    backupImportCommand,
    backupDeleteCommand,
  ],
);
