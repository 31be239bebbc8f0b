import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rename, rm, stat } from 'node:fs/promises';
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
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { describeCopies } from '@quorate/core/files/describe-copies';
import { systemClock } from '@quorate/kit/clock';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { table } from '../view/table';
import { bytes } from '../view/words';
import { createProgress } from './backup';
import { type AddCommand, checkInput, confirm, isRetryableQueryError, noun, show, verb } from './command';

const NAME = ['<name>', 'file name, as shown by "quorate file list"'] as const;
const PIECE_BYTES = 1024 * 1024;
/** In a row, without a byte more. */
const TRIES = 6;
const PAUSE_MS = 500;

const sumOf = async (file: string, signal: AbortSignal): Promise<string> => {
  const hash = createHash('sha256');
  for await (const piece of createReadStream(file, { highWaterMark: PIECE_BYTES, signal })) hash.update(piece);
  return hash.digest('hex');
};

const ask = (client: QuorateClient, name: string) =>
  client.ask(GetFileOutputSchema, (api, at) => api.files.get.query({ name }, at));

/** Brings a file of this host to the cluster, and resolves when a majority has it. */
export const sendFile = async (
  session: Session,
  client: QuorateClient,
  { file, name }: { readonly file: string; readonly name: string },
): Promise<StoredFile> => {
  const { signal } = session;
  const found = await stat(file).catch(() => null);
  const sha256 = found?.isFile() ? await sumOf(file, signal).catch(() => null) : null;
  signal.throwIfAborted();
  if (found === null || sha256 === null)
    throw new AppError('INVALID_INPUT', {
      message: `cannot read ${file}`,
      hint: 'Specify a regular file, not a directory or a pipe.',
    });
  const sizeBytes = found.size;
  const told = createProgress(session, sizeBytes);
  const from = async function* (start: number): AsyncGenerator<Buffer> {
    let at = start;
    for await (const piece of start < sizeBytes
      ? createReadStream(file, { start, end: sizeBytes - 1, highWaterMark: PIECE_BYTES })
      : []) {
      yield piece;
      at += piece.length;
      told(at);
    }
    if (at < sizeBytes) throw new AppError('INVALID_INPUT', { message: `${file} was truncated during the upload` });
  };
  return putFile({
    begin: () => client.ask(FileUploadSchema, (api, at) => api.files.upload.mutate({ name, sizeBytes, sha256 }, at)),
    send: (to, offset) => {
      if (offset > 0 && !session.isJson) session.terminal.err(`resuming the upload at ${bytes(offset)}\n`);
      return client.putFile(StoredFileSchema, {
        path: to,
        body: Readable.from(from(offset), { objectMode: false }),
        sizeBytes: sizeBytes - offset,
      });
    },
    look: async () => (await ask(client, name)).file,
    sleep: (ms) => systemClock.sleep(ms, signal),
  });
};

const putCommand: AddCommand = (run) =>
  verb(
    'put',
    'Upload a file and replicate it to all replicas. Returns when a majority of the voters has stored the file. Run the command again to resume an interrupted upload.',
    ['quorate file put debian-13.iso', 'quorate file put build/disk.qcow2 --name router-4.2.qcow2'],
  )
    .argument('<file>', 'local file to upload')
    .option('--name <name>', 'name of the file in the cluster (default: the local file name)')
    .action(
      run(async (session, options: { readonly name?: string }, [file = '']) => {
        const { name } = checkInput(NamedFileSchema, { name: options.name ?? path.basename(file) });
        const stored = await sendFile(session, await session.connect(), { file, name });
        const { sizeBytes, sha256 } = stored;
        show(
          session,
          stored,
          () =>
            `uploaded ${name}: ${bytes(sizeBytes)}, ${stored.copies} of ${stored.replicas.length} copies so far, SHA-256 ${sha256}\n`,
        );
      }),
    );

type Fetching = { readonly client: QuorateClient; readonly file: StoredFile; readonly part: string };

/** Adds to the part what it lacks. */
const fetchRest = async (session: Session, { client, file, part }: Fetching): Promise<void> => {
  const told = createProgress(session, file.sizeBytes);
  const handle = await open(part, 'a', 0o600);
  try {
    for (let tries = 1, size = (await handle.stat()).size; size < file.sizeBytes; tries += 1) {
      const { content, file: now } = await ask(client, file.name);
      if (now.sha256 !== file.sha256)
        throw new AppError('CONFLICT', { message: `${file.name} was replaced during the download` });
      try {
        for await (const piece of client.getFile(content, size)) {
          await handle.appendFile(piece);
          size += piece.length;
          tries = 0;
          told(size);
        }
      } catch (error) {
        if (!isAppError(error) || tries >= TRIES || !(isRetryableQueryError(error) || error.code === 'FILE_CORRUPT'))
          throw error;
        await systemClock.sleep(PAUSE_MS * tries, session.signal);
      }
    }
    await handle.sync();
  } finally {
    await handle.close();
  }
};

/** Takes its place only when it is right. What was pieced together may hold a wrong piece: then once more, from its beginning. */
const save = async (
  session: Session,
  { client, file, to }: Omit<Fetching, 'part'> & { readonly to: string },
): Promise<void> => {
  const part = `${to}.${file.sha256.slice(0, 12)}.part`;
  for (let round = 0; round < 3; round += 1) {
    await fetchRest(session, { client, file, part });
    if ((await sumOf(part, session.signal)) === file.sha256) return rename(part, to);
    await rm(part);
  }
  throw new AppError('FILE_CORRUPT', { message: `the download of ${file.name} does not match its SHA-256 checksum` });
};

const getCommand: AddCommand = (run) =>
  verb(
    'get',
    'Download a file and verify its SHA-256 checksum. Fails over between replicas. Run the command again to resume an interrupted download.',
    ['quorate file get debian-13.iso --to /srv/images/debian.iso'],
  )
    .argument(...NAME)
    .option('--to <file>', 'output file, created with mode 0600 (default: the file name in the current directory)')
    .option('--force', 'overwrite the output file if it exists')
    .action(
      run(async (session, options: { readonly to?: string; readonly force?: boolean }, [name = '']) => {
        checkInput(NamedFileSchema, { name }, 'file get');
        const { to = name, force = false } = options;
        const there = await stat(to).catch(() => null);
        if (there !== null && !(force && there.isFile()))
          throw new AppError('INVALID_INPUT', {
            message: `${to} already exists`,
            hint: 'Specify a different path with --to, or use --force to overwrite a regular file.',
          });
        const client = await session.connect();
        const { file } = await ask(client, name);
        await save(session, { client, file, to }).catch((cause: unknown) => {
          throw isAppError(cause) || session.signal.aborted
            ? cause
            : new AppError('INVALID_INPUT', { message: `cannot write ${to}`, cause });
        });
        const { sizeBytes, sha256 } = file;
        show(session, { file: to, sizeBytes, sha256 }, () => `Wrote ${to} (${bytes(sizeBytes)}, SHA-256 ${sha256})\n`);
      }),
    );

const listView = ({ files, usedBytes, quotaBytes }: ListFilesOutput, { terminal }: Session): string => {
  if (files.length === 0) return 'No files found. Upload one with "quorate file put".\n';
  const rows = table<StoredFile>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'SIZE', cell: ({ sizeBytes }) => bytes(sizeBytes), align: 'right' },
      { title: 'COPIES', cell: ({ copies, replicas }) => `${copies} of ${replicas.length}` },
      { title: 'SHA-256', cell: ({ sha256 }) => sha256.slice(0, 12), extra: 1 },
      { title: 'UPLOADED BY', cell: ({ createdBy }) => createdBy, extra: 2 },
      { title: 'STATE', cell: (file) => Object.values(describeCopies(file)).filter(Boolean).join(': ') },
    ],
    files,
    terminal,
  );
  return `${rows}\nFiles use ${bytes(usedBytes)} of the ${bytes(quotaBytes)} quota on each replica.\n`;
};

const listCommand: AddCommand = (run) =>
  verb('list', 'List replicated files and the number of copies of each file.', [
    "quorate file list --json | jq -r '.files[] | select(.isSafe | not).name'",
  ]).action(
    run(async (session) => {
      const list = await (await session.connect()).ask(ListFilesOutputSchema, (api, at) =>
        api.files.list.query(undefined, at),
      );
      show(session, list, () => listView(list, session));
    }),
  );

const deleteCommand: AddCommand = (run) =>
  verb(
    'delete',
    'Delete a file from all replicas, or cancel its upload. Files cannot be restored from a cluster backup.',
    ['quorate file delete debian-13.iso --yes'],
  )
    .argument(...NAME)
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedFileSchema, { name }, 'file delete');
        const client = await session.connect();
        if (!yes)
          await confirm(session, {
            word: name,
            doing: `deleting ${name}`,
            act: 'delete this file from all replicas',
            done: 'deleted',
          });
        show(
          session,
          await client.ask(NamedFileSchema, (api, at) => api.files.delete.mutate({ name }, at)),
          () => `deleted ${name}\n`,
        );
      }),
    );

/** `quorate file …`. */
export const fileCommand = noun(
  'file',
  'Manage files that are replicated to all replicas, such as disk images and archives.',
  [putCommand, listCommand, getCommand, deleteCommand],
);
