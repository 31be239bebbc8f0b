// Implements `quorate file`, which manages files that are replicated to all replicas. Uploads and downloads are
// resumable and are verified with SHA-256.

import { createReadStream } from 'node:fs';
import { open, rm, stat } from 'node:fs/promises';
import path from 'node:path';
import { Readable } from 'node:stream';
import { putFile } from '@quorate/client/put-file';
import {
  FileUploadSchema,
  GetFileOutputSchema,
  type ListFilesOutput,
  ListFilesOutputSchema,
  NamedFileSchema,
  type StoredFile,
  StoredFileSchema,
} from '@quorate/core/api/files';
import { describeCopies } from '@quorate/core/descriptions/file-copies';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { systemClock } from '@quorate/kit/clock';
import { hashFile, hashStream } from '@quorate/kit/hash-file';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTable } from '../view/table';
import { defineCommand, defineCommandGroup, isRetryableQueryError, printResult, validateInput } from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { OVERWRITE_OPTION, renameToOutput, requireWritableOutput } from './output-file';
import { createProgressReporter } from './transfer-progress';

const NAME_ARGUMENT = ['<name>', 'file name, as shown by "quorate file list"'] as const;
const CHUNK_BYTES = 1024 * 1024;
/** The maximum number of consecutive download attempts that receive no data. */
const MAX_ATTEMPTS = 6;
const RETRY_DELAY_MS = 500;

const unreadableError = (file: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `cannot read ${file}`,
    hint: 'Specify a regular file, not a directory or a pipe.',
  });

const getFileInfo = (client: QuorateClient, name: string) =>
  client.request(GetFileOutputSchema, (api, callOptions) => api.files.get.query({ name }, callOptions));

/**
 * Uploads a local file to the cluster, resuming an earlier upload if possible. Resolves when a majority of the voters
 * has stored the file.
 * @throws AppError `INVALID_INPUT` if the file cannot be read or is truncated during the upload.
 */
const uploadFile = async (
  session: Session,
  client: QuorateClient,
  { file, name }: { readonly file: string; readonly name: string },
): Promise<StoredFile> => {
  const stats = await stat(file).catch(() => null);
  if (!stats?.isFile()) throw unreadableError(file);
  const read = (start: number) => createReadStream(file, { start, end: stats.size - 1, highWaterMark: CHUNK_BYTES });
  const sizeBytes = stats.size;
  const { signal } = session;
  const sha256 = await hashStream(sizeBytes === 0 ? [] : read(0), signal).catch(() => null);
  signal.throwIfAborted();
  if (sha256 === null) throw unreadableError(file);
  const reportProgress = createProgressReporter(session, sizeBytes);
  const readFrom = async function* (start: number): AsyncGenerator<Uint8Array> {
    let position = start;
    for await (const chunk of start < sizeBytes ? read(start) : []) {
      yield chunk;
      position += chunk.length;
      reportProgress(position);
    }
    if (position < sizeBytes)
      throw new AppError('INVALID_INPUT', { message: `${file} was truncated during the upload` });
  };
  return putFile({
    startUpload: () =>
      client.request(FileUploadSchema, (api, position) =>
        api.files.upload.mutate({ name, sizeBytes, sha256 }, position),
      ),
    send: (to, offset) => {
      if (offset > 0 && !session.isJson) session.terminal.err(`resuming the upload at ${formatBytes(offset)}\n`);
      return client.putFile(StoredFileSchema, {
        path: to,
        body: Readable.from(readFrom(offset), { objectMode: false }),
        sizeBytes: sizeBytes - offset,
      });
    },
    getStatus: async () => (await getFileInfo(client, name)).file,
    sleep: (ms) => systemClock.sleep(ms, signal),
  });
};

const putCommand: CommandFactory = (run) =>
  defineCommand(
    'put',
    'Upload a file and replicate it to all replicas. Returns when a majority of the voters has stored the file. Run the command again to resume an interrupted upload.',
    ['quorate file put debian-13.iso', 'quorate file put build/disk.qcow2 --name router-4.2.qcow2'],
  )
    .argument('<file>', 'local file to upload')
    .option('--name <name>', 'name of the file in the cluster (default: the local file name)')
    .action(
      run(async (session, options: { readonly name?: string }, [file = '']) => {
        const { name } = validateInput(NamedFileSchema, { name: options.name ?? path.basename(file) });
        const stored = await uploadFile(session, await session.connect(), { file, name });
        const { sizeBytes, sha256 } = stored;
        printResult(
          session,
          stored,
          () =>
            `uploaded ${name}: ${formatBytes(sizeBytes)}, ${stored.copies} of ${stored.replicas.length} copies so far, SHA-256 ${sha256}\n`,
        );
      }),
    );

type Download = { readonly client: QuorateClient; readonly file: StoredFile; readonly tempFile: string };

/** Appends the missing bytes to the temporary file, retrying after transient errors. */
const downloadRemainder = async (session: Session, { client, file, tempFile }: Download): Promise<void> => {
  const reportProgress = createProgressReporter(session, file.sizeBytes);
  const handle = await open(tempFile, 'a', 0o600);
  try {
    for (let attempts = 1, size = (await handle.stat()).size; size < file.sizeBytes; attempts += 1) {
      const { content, file: current } = await getFileInfo(client, file.name);
      if (current.sha256 !== file.sha256)
        throw new AppError('CONFLICT', { message: `${file.name} was replaced during the download` });
      try {
        for await (const chunk of client.getFile(content, size)) {
          await handle.appendFile(chunk);
          size += chunk.length;
          attempts = 0;
          reportProgress(size);
        }
      } catch (error) {
        if (
          !isAppError(error) ||
          attempts >= MAX_ATTEMPTS ||
          !(isRetryableQueryError(error) || error.code === 'FILE_CORRUPT')
        )
          throw error;
        await systemClock.sleep(RETRY_DELAY_MS * attempts, session.signal);
      }
    }
    await handle.sync();
  } finally {
    await handle.close();
  }
};

/**
 * Downloads a file to a temporary path and renames it once its checksum matches. A download that was assembled from
 * several attempts may contain a corrupt chunk, so a mismatch restarts the download from the beginning.
 */
const downloadFile = async (
  session: Session,
  { client, file, to, force }: Omit<Download, 'tempFile'> & { readonly to: string; readonly force: boolean },
): Promise<void> => {
  const tempFile = `${to}.${file.sha256.slice(0, 12)}.part`;
  for (let round = 0; round < 3; round += 1) {
    await downloadRemainder(session, { client, file, tempFile });
    if ((await hashFile(tempFile, session.signal)) === file.sha256) return renameToOutput(tempFile, to, force);
    await rm(tempFile);
  }
  throw new AppError('FILE_CORRUPT', { message: `the download of ${file.name} does not match its SHA-256 checksum` });
};

const getCommand: CommandFactory = (run) =>
  defineCommand(
    'get',
    'Download a file and verify its SHA-256 checksum. Fails over between replicas. Run the command again to resume an interrupted download.',
    ['quorate file get debian-13.iso --to /srv/images/debian.iso'],
  )
    .argument(...NAME_ARGUMENT)
    .option('--to <file>', 'output file, created with mode 0600 (default: the file name in the current directory)')
    .option(...OVERWRITE_OPTION)
    .action(
      run(async (session, options: { readonly to?: string; readonly force?: boolean }, [name = '']) => {
        validateInput(NamedFileSchema, { name }, 'file get');
        const { to = name, force = false } = options;
        await requireWritableOutput(to, force);
        const client = await session.connect();
        const { file } = await getFileInfo(client, name);
        await downloadFile(session, { client, file, to, force }).catch((cause: unknown) => {
          throw isAppError(cause) || session.signal.aborted
            ? cause
            : new AppError('INVALID_INPUT', { message: `cannot write ${to}`, cause });
        });
        const { sizeBytes, sha256 } = file;
        printResult(
          session,
          { file: to, sizeBytes, sha256 },
          () => `Wrote ${to} (${formatBytes(sizeBytes)}, SHA-256 ${sha256})\n`,
        );
      }),
    );

const formatFileList = ({ files, usedBytes, quotaBytes }: ListFilesOutput, { terminal }: Session): string => {
  if (files.length === 0) return 'No files found. Upload one with "quorate file put".\n';
  const rows = formatTable<StoredFile>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
      { title: 'COPIES', cell: ({ copies, replicas }) => `${copies} of ${replicas.length}` },
      { title: 'SHA-256', cell: ({ sha256 }) => sha256.slice(0, 12), extra: 1 },
      { title: 'UPLOADED BY', cell: ({ createdBy }) => createdBy, extra: 2 },
      { title: 'STATE', cell: (file) => Object.values(describeCopies(file)).filter(Boolean).join(': ') },
    ],
    files,
    terminal,
  );
  return `${rows}\nFiles use ${formatBytes(usedBytes)} of the ${formatBytes(quotaBytes)} quota on each replica.\n`;
};

const listCommand = defineListCommand({
  description: 'List replicated files and the number of copies of each file.',
  examples: ["quorate file list --json | jq -r '.files[] | select(.isSafe | not).name'"],
  output: ListFilesOutputSchema,
  call: (api, _input, callOptions) => api.files.list.query(undefined, callOptions),
  format: (list, session) => formatFileList(list, session),
});

const deleteCommand = defineDeleteCommand({
  description: 'Delete a file from all replicas, or cancel its upload. Files cannot be restored from a cluster backup.',
  examples: ['quorate file delete debian-13.iso --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedFileSchema,
  confirmation: ({ name }) => ({ operation: `deleting ${name}`, action: 'delete this file from all replicas' }),
  output: NamedFileSchema,
  call: (api, { name }, callOptions) => api.files.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) => `deleted ${name}\n`,
});

export const fileCommand = defineCommandGroup(
  'file',
  'Manage files that are replicated to all replicas, such as disk images and archives.',
  [putCommand, listCommand, getCommand, deleteCommand],
);
