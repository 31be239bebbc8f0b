import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rename, rm, stat } from 'node:fs/promises';
import path from 'node:path';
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
import { mayHaveApplied } from '@quorate/core/client/unknown-outcome';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { backupStatusView, deletedView, snapshotsView, snapshotView } from '../view/backups';
import { lastSeenView } from '../view/browse';
import { olderLine } from '../view/table';
import { bytes } from '../view/words';
import { backupPolicyCommand } from './backup-policy';
import { backupBrowseCommand, backupDiffCommand, backupRestoreRecordsCommand, backupUndoRecordsCommand } from './backup-records';
import { type AddCommand, checkInput, confirm, noun, show, verb, wholeNumber } from './command';
import { awaitJobs } from './job-outcome';
import { type ListOptions, showPages, withSearch } from './paging';
import { watchPoll } from './watch';

const backupFindCommand: AddCommand = (run) =>
  verb('find', 'Find the newest snapshot, from the named one back, that still has a record. Each one that is opened takes seconds. Needs the role operator.', [
    'quorate backup find quorate-20260606T031500Z.db schedules/nightly',
    'quorate backup find quorate-20260606T031500Z.db schedules/nightly --limit 20 --json | jq -r .found.name',
  ])
    .argument('<backup>', 'the newest to look into, as "quorate backup list" shows it')
    .argument('<record>', 'path of the record: schedules/nightly')
    .option('--limit <n>', 'snapshots to open at most, 1 to 20', '5')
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
  verb('create', 'Take a snapshot now, as a job; it is verified afterwards by itself. Needs the role operator.', [
    'quorate backup create --wait',
    'quorate backup create --replica n2 --json | jq -r .jobId',
  ])
    .option('--replica <name>', 'the replica that takes it; else a follower that has a directory for backups')
    .option('--wait', 'follow the job to its end; the exit status tells how it ended, as that of "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: CreateOptions) => {
        const client = await session.connect();
        const taken = await client.ask(SnapshotJobOutputSchema, (api, at) => api.backups.create.mutate({ replica: replica ?? null }, at));
        if (wait === true) return awaitJobs(session, { client, ids: [taken.jobId], timeoutMs: null });
        return show(session, taken, () => `The job ${taken.jobId} takes it. Follow it: quorate job wait ${taken.jobId}\n`);
      }),
    );

type DeleteOptions = { readonly replica?: string; readonly force?: boolean; readonly yes?: boolean };

const backupDeleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a snapshot on every replica, or on one. Asks for the name first. Needs the role admin.', [
    'quorate backup delete quorate-20260606T031500Z.db',
    'quorate backup delete quorate-20260606T031500Z.db --replica n2 --yes',
  ])
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--replica <name>', 'only the copy of this replica; when it pulls copies it may pull it again')
    .option('--force', 'also when no verified copy of the newest verified snapshot would be left')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { replica, force, yes }: DeleteOptions, [name = '']) => {
        const client = await session.connect();
        if (yes !== true) {
          const { snapshot } = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
          session.terminal.err(snapshotView(snapshot, session.terminal.now()));
          const where = replica === undefined ? 'every replica' : replica;
          await confirm(session, { word: name, doing: `deleting ${name}`, act: `delete it on ${where}`, done: 'deleted' });
        }
        const input = { name, replica: replica ?? null, force: force === true };
        const gone = await client.ask(DeleteSnapshotOutputSchema, (api, at) => api.backups.remove.mutate(input, at));
        show(session, gone, () => deletedView(name, gone));
      }),
    );

const backupDownloadCommand: AddCommand = (run) =>
  verb('download', 'Download a snapshot from a replica that has it, and compare its SHA-256 with the one that was recorded. Needs the role admin.', [
    'quorate backup download quorate-20260606T031500Z.db',
    'quorate backup download quorate-20260606T031500Z.db --to /mnt/safe/last.db',
  ])
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--to <file>', 'file to write, mode 0600; default: the name of the snapshot, in this directory')
    .action(
      run(async (session, { to }: { readonly to?: string }, [name = '']) => {
        const client = await session.connect();
        const file = to ?? name;
        const { snapshot } = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
        const ticket = await client.ask(SnapshotDownloadSchema, (api, at) => api.backups.download.mutate({ name }, at));
        const sizeBytes = await save(client.getFile(ticket.file), { file, snapshot, session });
        show(session, { file, sizeBytes, sha256: snapshot.sha256 }, () => `Written to ${file}: ${bytes(sizeBytes)}, SHA-256 as recorded.\n`);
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
        message: `what came is not the file that was recorded: its SHA-256 differs`,
        hint: 'Verify the copies ("quorate backup verify"), and download from another replica: --endpoint.',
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
  verb('fetch', 'Bring a snapshot back from the object store to a replica, as a job; there it is verified, and kept for a day. Needs the role operator.', [
    'quorate backup fetch quorate-20260606T031500Z.db --wait',
    'quorate backup fetch quorate-20260606T031500Z.db --replica n2',
  ])
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--replica <name>', 'bring it to this replica; else to the first that has workers.backup.s3')
    .option('--wait', 'follow the job to its end; the exit status tells how it ended, as that of "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: FetchOptions, [name = '']) => {
        const client = await session.connect();
        const begun = await client.ask(SnapshotJobOutputSchema, (api, at) => api.backups.fetch.mutate({ name, replica: replica ?? null }, at));
        if (wait === true) return awaitJobs(session, { client, ids: [begun.jobId], timeoutMs: null });
        return show(session, begun, () => `The job ${begun.jobId} brings it. Follow it: quorate job wait ${begun.jobId}\n`);
      }),
    );

const backupImportCommand: AddCommand = (run) =>
  verb('import', 'Upload a snapshot, also one of "etcdctl snapshot save", to the replica that answers. It is verified there. Needs the role admin.', [
    'quorate backup import quorate-20260606T031500Z.db',
    'quorate backup import etcd.snapshot --name quorate-20260606T031500Z.db',
  ])
    .argument('<file>', 'the file')
    .option('--name <backup>', 'its name there; default: that of the file, or after the time when the file was last written')
    .action(
      run(async (session, { name }: { readonly name?: string }, [file = '']) => {
        const found = await stat(file).catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', { message: `cannot read ${file}`, hint: 'Name the file of a snapshot.', cause });
        });
        const own = path.basename(file);
        const as = name ?? (snapshotTimeOf(own) === null ? snapshotNameAt(found.mtimeMs) : own);
        const client = await session.connect();
        const upload = await client.ask(SnapshotUploadSchema, (api, at) => api.backups.upload.mutate({ name: as }, at));
        const body = createReadStream(file);
        const imported = await client.putFile(ImportedSnapshotSchema, { path: upload.file, body, sizeBytes: found.size }).catch((cause: unknown) => {
          // The replica may have stored a file that was sent completely.
          if (body.bytesRead < found.size || !mayHaveApplied({ kind: 'mutation', path: 'backups.import', input: null, key: null }, toAppError(cause)))
            throw cause;
          const hint = `Run "quorate backup show ${as}". If the backup does not exist, import the file again.`;
          throw new AppError('OUTCOME_UNKNOWN', { message: `the result of the import of ${as} is unknown`, hint, cause });
        });
        show(session, imported, () => `Imported on ${imported.replica} as ${imported.name}: ${bytes(imported.sizeBytes)}. A job verifies it.\n`);
      }),
    );

const backupListCommand: AddCommand = (run) =>
  withSearch('name, time, state, origin or replica', verb('list', 'List snapshots, newest first: how large, whether proven, which replicas have them.'))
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
          view: (page) => snapshotsView(page.snapshots, session.terminal.now(), session.terminal) + olderLine('backup list', page.nextCursor),
        });
      }),
    );

const backupShowCommand: AddCommand = (run) =>
  verb('show', 'Show a snapshot: when it was taken, what is in it, each copy, and why one failed its verification.', [
    'quorate backup show quorate-20260606T031500Z.db',
    `quorate backup show quorate-20260606T031500Z.db --json | jq -r '.snapshot.copies[].replica'`,
  ])
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .action(
      run(async (session, _options: object, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(SnapshotOutputSchema, (api, at) => api.backups.get.query({ name }, at));
        show(session, answer, () => snapshotView(answer.snapshot, session.terminal.now()));
      }),
    );

const backupStatusCommand: AddCommand = (run) =>
  verb('status', 'Show how backups stand: how old the newest proven ones are, how long a restore took, how it goes on each replica.', [
    'quorate backup status',
    'quorate backup status --json | jq .status.newestVerifiedAgeMs',
  ])
    .option('--watch', 'go on showing it until interrupted')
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
  verb('verify', 'Restore a snapshot in a throwaway etcd and compare it with its manifest, as a job. Needs the role operator.', [
    'quorate backup verify quorate-20260606T031500Z.db --wait',
    'quorate backup verify quorate-20260606T031500Z.db --replica n2',
  ])
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--replica <name>', 'verify the copy of this replica; else one that is not verified yet')
    .option('--wait', 'follow the job to its end; the exit status tells how it ended, as that of "quorate job wait"')
    .action(
      run(async (session, { replica, wait }: VerifyOptions, [name = '']) => {
        const client = await session.connect();
        const begun = await client.ask(SnapshotJobOutputSchema, (api, at) => api.backups.verify.mutate({ name, replica: replica ?? null }, at));
        if (wait === true) return awaitJobs(session, { client, ids: [begun.jobId], timeoutMs: null });
        return show(session, begun, () => `The job ${begun.jobId} verifies it. Follow it: quorate job wait ${begun.jobId}\n`);
      }),
    );
/** `quorate backup …`. */
export const backupCommand = noun('backup', 'Backups: snapshots of the whole state, each proven by restoring it, with copies on other replicas.', [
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
]);
