/** What people do with files. One is acknowledged (`isSafe`) only when its record says so and a majority of the voters has the bytes on disk. */
import { Readable } from 'node:stream';
import type {
  DeleteFileInput,
  FileContent,
  FileUpload,
  GetFileOutput,
  ListFilesOutput,
  StoredFile,
} from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { raceAbort } from '@quorate/kit/abort';
import type { ByteRange, Transfer, TransferTickets } from '@quorate/kit/transfer-tickets';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import { type Answer, bytesAt, describeFile, hasWhole, isMajority, nobodyHas, type Part, type Peers } from './peers';
import type { Shelf } from './shelf';
import type { FileRecord, FilesNow, FilesStore } from './store';

export type FilesDeps = Pick<Here, 'clock' | 'config'> & {
  readonly store: FilesStore;
  readonly shelf: Shelf;
  readonly peers: Peers;
  readonly tickets: TransferTickets;
  /** Those that are made of a file. */
  readonly imagesOf: (file: string, signal: AbortSignal) => Promise<readonly string[]>;
  /** The disk has changed. */
  readonly wake: () => void;
};
type Leave = { readonly name: string; readonly sha256: string; readonly ticket: string };
type Body = { readonly offset: number; readonly content: AsyncIterator<Uint8Array> };

/** All are read and listed at once. */
const FILES_MAX = 1_000;
/** How long an upload waits for the copies before it answers that they are under way: less than balancers wait. */
const COPIES = { waitMs: 30_000, lookMs: 250 };

export const createFiles = (deps: FilesDeps) => {
  const { store, peers } = deps;
  return {
    list: async (signal: AbortSignal): Promise<ListFilesOutput> => {
      const { files } = await store.read(signal);
      const answers = files.length === 0 ? [] : await peers.answers(signal);
      return {
        files: files.map((file) => describeFile(file, answers)),
        usedBytes: bytesOf(files),
        quotaBytes: deps.config.files.quota_bytes,
      };
    },
    /** Throws NOT_FOUND. */
    get: async (name: string, signal: AbortSignal): Promise<GetFileOutput> => {
      const file = await find(deps, { name }, signal);
      return { file: describeFile(file, await peers.answers(signal)), content: addressOf(deps, 'download', file) };
    },
    /** Takes the name and the room, or finds them taken for the same bytes. Throws CONFLICT, PAYLOAD_TOO_LARGE, QUOTA_EXCEEDED, DISK_FULL. */
    upload: (wanted: FileContent, change: AuditedChange): Promise<FileUpload> => beginUpload(deps, wanted, change),
    /** Takes in bytes from an offset on. Throws FORBIDDEN, NOT_FOUND, FILE_CORRUPT, FILE_UNAVAILABLE, DISK_FULL. */
    receive: (leave: Leave, body: Body, signal: AbortSignal): Promise<StoredFile> =>
      admit(deps, { what: 'upload', leave }, signal).then((file) => receive(deps, { file, ...body }, signal)),
    /** From this disk, or from another replica through this one. Throws FORBIDDEN, NOT_FOUND, FILE_UNAVAILABLE. */
    open: async (leave: Leave, range: ByteRange | null, signal: AbortSignal) => {
      const file = await admit(deps, { what: 'download', leave }, signal);
      const { sha256, sizeBytes } = file;
      if (range !== null && range.first >= sizeBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the requested range starts at byte ${range.first}, but ${file.name} is only ${sizeBytes} bytes long`,
        });
      const part = { sha256, from: range?.first ?? 0, to: Math.min((range?.last ?? sizeBytes) + 1, sizeBytes) };
      return { stream: await streamOf(readPart(deps, { file, part }, signal)), sizeBytes, sha256 };
    },
    /** Ends an upload as well. Throws NOT_FOUND, STALE_EDIT, IN_USE. */
    remove: async (
      { name, sha256 }: DeleteFileInput,
      { audit, once, signal }: AuditedChange,
    ): Promise<{ name: string }> => {
      for (;;) {
        const { files, unreadable } = await store.read(signal);
        const file = files.find((one) => one.name === name);
        const modRevision = file?.modRevision ?? unreadable.get(name);
        if (modRevision === undefined && once.isRepeat) return { name };
        if (modRevision === undefined) throw unknown(name);
        if (sha256 !== undefined && file?.sha256 !== sha256)
          throw new AppError('STALE_EDIT', { message: `the content of file ${name} has changed` });
        const [image] = await deps.imagesOf(name, signal);
        if (image !== undefined)
          throw new AppError('IN_USE', {
            message: `file ${name} is in use by image ${image}`,
            hint: `Delete the image instead: "quorate image delete ${image}".`,
          });
        audit.change({ target: name, before: file?.row });
        if (await store.remove(file ?? { name, modRevision }, { signal })) return { name };
      }
    },
  };
};
export type Files = ReturnType<typeof createFiles>;

/** The same for other rooms, which need no tickets. */
export const filesForRooms = (deps: FilesDeps) => {
  const lookUp = async (name: string, signal: AbortSignal) =>
    (await deps.store.read(signal)).files.find((one) => one.name === name);
  return {
    find: async (name: string, signal: AbortSignal) => {
      const file = await lookUp(name, signal);
      return file === undefined
        ? null
        : { name, sha256: file.sha256, sizeBytes: file.sizeBytes, isWhole: file.row.phase !== 'uploading' };
    },
    read: (file: FileContent, to: number, signal: AbortSignal) =>
      readPart(deps, { file, part: { sha256: file.sha256, from: 0, to } }, signal),
    /** Resolves when a majority has it. Throws as an upload does. */
    put: async (
      wanted: FileContent,
      { by, content }: { readonly by: string; readonly content: AsyncIterable<Uint8Array> },
      signal: AbortSignal,
    ) => {
      await beginUpload(deps, wanted, { actor: { name: by }, audit: { change: () => undefined }, signal });
      const { isSafe } = await receive(
        deps,
        { file: await find(deps, wanted, signal), offset: 0, content: content[Symbol.asyncIterator]() },
        signal,
      );
      if (!isSafe)
        throw new AppError('FILE_UNAVAILABLE', {
          message: `file ${wanted.name} has not been replicated to a majority of the voters yet`,
        });
    },
    drop: async ({ name, sha256 }: Pick<FileContent, 'name' | 'sha256'>, signal: AbortSignal): Promise<void> => {
      for (let file = await lookUp(name, signal); file?.sha256 === sha256; file = await lookUp(name, signal))
        await deps.store.remove(file, { signal });
    },
  };
};

const readPart = async function* (
  { shelf, peers }: FilesDeps,
  { file, part }: { readonly file: FileContent; readonly part: Part },
  signal: AbortSignal,
) {
  const held = await shelf.heldOf(file.sha256);
  const isHere = held?.state === 'whole' && held.bytes === file.sizeBytes;
  const peer = isHere ? null : (await peers.answers(signal)).find((one) => !one.isSelf && hasWhole(one, file));
  if (peer === undefined) throw nobodyHas(file);
  yield* peer === null ? shelf.read(file.sha256, part) : peers.fetch(peer, part, signal);
};

/** What fails at once is answered as an error; later the connection can only be cut. */
export const streamOf = async (content: AsyncIterable<Uint8Array>): Promise<Readable> => {
  const pieces = content[Symbol.asyncIterator]();
  const first = await pieces.next();
  const all = async function* () {
    for (let next = first; next.done !== true; next = await pieces.next()) yield next.value;
  };
  return Readable.from(all(), { objectMode: false }).once('close', () => void pieces.return?.().catch(() => undefined));
};

/** The same bytes under two names lie there once. */
const bytesOf = (files: readonly FileContent[]): number =>
  [...new Map(files.map(({ sha256, sizeBytes }) => [sha256, sizeBytes])).values()].reduce((sum, one) => sum + one, 0);

const unknown = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `file ${name} does not exist`,
    hint: 'Run "quorate file list" to list the files.',
    data: { name },
  });

const find = async (
  { store }: FilesDeps,
  { name, sha256 }: DeleteFileInput,
  signal: AbortSignal,
): Promise<FileRecord> => {
  const file = (await store.read(signal)).files.find(
    (one) => one.name === name && (sha256 ?? one.sha256) === one.sha256,
  );
  if (file === undefined) throw unknown(name);
  return file;
};

const addressOf = ({ tickets }: FilesDeps, what: Transfer, { name, sha256 }: FileContent): string =>
  `/v1/files/${name}/content?sha256=${sha256}&ticket=${tickets.give(what, `${name} ${sha256}`).ticket}`;

const admit = (
  deps: FilesDeps,
  { what, leave }: { readonly what: Transfer; readonly leave: Leave },
  signal: AbortSignal,
): Promise<FileRecord> => {
  deps.tickets.require(what, `${leave.name} ${leave.sha256}`, leave.ticket);
  return find(deps, leave, signal);
};

const beginUpload = async (
  deps: FilesDeps,
  wanted: FileContent,
  { actor, audit, signal }: Omit<AuditedChange, 'once'>,
): Promise<FileUpload> => {
  const { store, peers, clock } = deps;
  const { name, sha256, sizeBytes } = wanted;
  audit.change({ target: name });
  for (;;) {
    const seen = await store.read(signal);
    const answers = await peers.answers(signal);
    const file = seen.files.find((one) => one.name === name);
    if (file?.sha256 === sha256 && file.sizeBytes === sizeBytes) {
      const offset = Math.min(sizeBytes, Math.max(0, ...answers.map((one) => bytesAt(one, file))));
      return { file: describeFile(file, answers), content: addressOf(deps, 'upload', file), offset };
    }
    if (file !== undefined || seen.unreadable.has(name))
      throw new AppError('CONFLICT', {
        message: `file ${name} already exists with different content${file?.row.phase === 'uploading' ? ' (its upload is incomplete)' : ''}`,
        hint: 'Delete the existing file first, or upload under a different name.',
        data: { name },
      });
    requireLimits(deps, wanted, seen);
    requireDisks(wanted, answers);
    const row = { v: 1, sha256, sizeBytes, phase: 'uploading', atMs: Math.round(clock.now()), by: actor.name } as const;
    await store.create({ name, row, seen }, { signal });
  }
};

const requireLimits = ({ config }: FilesDeps, wanted: FileContent, { files }: FilesNow): void => {
  const { max_bytes: maxBytes, quota_bytes: quotaBytes } = config.files;
  const { name, sha256, sizeBytes } = wanted;
  if (sizeBytes > maxBytes)
    throw new AppError('PAYLOAD_TOO_LARGE', {
      message: `file ${name} (${formatBytes(sizeBytes)}) exceeds the maximum file size of ${formatBytes(maxBytes)}`,
      hint: 'Increase files.max_bytes on every replica.',
    });
  const same = files.find((one) => one.sha256 === sha256 && one.sizeBytes !== sizeBytes);
  if (same !== undefined)
    throw new AppError('CONFLICT', {
      message: `file ${same.name} has the same SHA-256 checksum but a different size`,
      hint: 'Check the size and checksum of the file that you are uploading.',
    });
  if (files.length >= FILES_MAX)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${FILES_MAX} files has been reached`,
      hint: 'Delete a file with "quorate file delete NAME".',
    });
  const neededBytes = bytesOf([...files, wanted]);
  if (neededBytes > quotaBytes)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the upload would exceed the file quota: ${formatBytes(neededBytes)} required in total, ${formatBytes(quotaBytes)} allowed`,
      hint: 'Delete files with "quorate file delete", or increase files.quota_bytes in the configuration of every replica.',
      data: { neededBytes, quotaBytes },
    });
};

/** Who does not answer may have room: it shows when the file is copied. */
const requireDisks = (wanted: FileContent, answers: readonly Answer[]): void => {
  const fits = (one: Answer): boolean =>
    one.holdings === null || one.holdings.roomBytes >= wanted.sizeBytes - bytesAt(one, wanted);
  if (isMajority(answers, fits)) return;
  const full = answers.flatMap((one) =>
    fits(one) ? [] : [`${one.name} has ${formatBytes(one.holdings?.roomBytes ?? 0)} available`],
  );
  throw new AppError('DISK_FULL', {
    message: `file ${wanted.name} requires ${formatBytes(wanted.sizeBytes)} of disk space on a majority of the voters, but ${full.join(', ')}`,
    hint: 'Delete files, or free up disk space on these replicas.',
  });
};

const receive = async (
  deps: FilesDeps,
  { file, offset, content }: Body & { readonly file: FileRecord },
  signal: AbortSignal,
): Promise<StoredFile> => {
  const { store, shelf, peers, clock } = deps;
  if (offset > file.sizeBytes)
    throw new AppError('INVALID_INPUT', {
      message: `the upload offset is ${offset}, but ${file.name} is only ${file.sizeBytes} bytes long`,
    });
  const source = async function* (from: number, at: AbortSignal): AsyncGenerator<Uint8Array> {
    // Behind a balancer the beginning may have gone to another replica.
    if (from < offset) {
      const peer = (await peers.answers(at)).find((one) => !one.isSelf && bytesAt(one, file) >= offset);
      if (peer === undefined) throw nobodyHas(file, `the first ${formatBytes(offset)}`);
      yield* peers.fetch(peer, { sha256: file.sha256, from, to: offset }, at);
    }
    for (let next = await raceAbort(content.next(), at); next.done !== true; next = await raceAbort(content.next(), at))
      yield next.value;
  };
  const isWhole = await shelf.fill(file, { keepBytes: offset, source }, signal).finally(() => {
    void content.return?.().catch(() => undefined);
    deps.wake();
  });
  // Also one that is stored is written again: whoever lacks it hears that it can be had now.
  for (let isTold = !isWhole; !isTold; ) {
    const now = await find(deps, file, signal);
    isTold = await store.setPhase(now, now.row.phase === 'stored' ? 'stored' : 'copying', { signal });
  }
  for (const until = clock.monotonic() + COPIES.waitMs; ; await clock.sleep(COPIES.lookMs, signal)) {
    const shown = describeFile(await find(deps, file, signal), await peers.answers(signal));
    if (shown.isSafe || !isWhole || clock.monotonic() > until) return shown;
  }
};
