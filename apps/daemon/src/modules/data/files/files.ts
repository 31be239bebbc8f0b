/**
 * The operations on replicated files: list, upload, download and delete. The API and other modules call them. A file
 * counts as durable (`isSafe`) only if its record says so and a majority of the voters has its content on disk.
 */

import { Readable } from 'node:stream';
import type {
  DeleteFileInput,
  FileContent,
  FileUpload,
  GetFileOutput,
  ListFilesOutput,
  StoredFile,
} from '@quorate/core/api/files';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import { raceAbort } from '@quorate/kit/abort';
import type { ByteRange, TransferDirection, TransferTickets } from '@quorate/kit/transfer-tickets';
import type { ServiceContext } from '../../../platform/context';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { BlobStore, ReadOptions } from './blob-store';
import {
  type ContentRange,
  countBytesOn,
  describeFile,
  fileUnavailableError,
  hasCompleteCopy,
  isMajority,
  type Peers,
  type ReplicaHoldings,
} from './peers';
import type { FileRecord, FilesSnapshot, FilesStore } from './store';

export type FilesDeps = Pick<ServiceContext, 'clock' | 'config'> & {
  readonly store: FilesStore;
  readonly blobs: BlobStore;
  readonly peers: Peers;
  readonly tickets: TransferTickets;
  /** Returns the names of the VM images that use a file. */
  readonly findImagesUsing: (file: string, signal: AbortSignal) => Promise<readonly string[]>;
  /** Notifies the reconciler that the local content has changed. */
  readonly wake: () => void;
};
/** The parameters of a content URL. The ticket authorizes the transfer. */
type ContentAccess = { readonly name: string; readonly sha256: string; readonly ticket: string };
type UploadBody = {
  readonly offset: number;
  readonly content: AsyncIterator<Uint8Array>;
  /** Set for a caller that does not ask again. The upload then succeeds only when the file is safe. */
  readonly waitsUntilSafe?: boolean;
};

/** The maximum number of files. The limit exists because all records are read and listed in one request. */
const FILES_MAX = 1_000;
/**
 * How long an upload waits for replication before it reports that copying is still in progress. The wait is shorter
 * than common load balancer timeouts.
 */
const REPLICATION_WAIT = { waitMs: 30_000, pollMs: 250 };

export const createFiles = (deps: FilesDeps) => {
  const { store, peers } = deps;
  return {
    list: async (signal: AbortSignal): Promise<ListFilesOutput> => {
      const { files } = await store.read(signal);
      const replicas = files.length === 0 ? [] : await peers.queryAll(signal);
      return {
        files: files.map((file) => describeFile(file, replicas)),
        usedBytes: totalBytes(files),
        quotaBytes: deps.config.files.quota_bytes,
      };
    },
    /**
     * Returns a file's details and a temporary download URL.
     * @throws AppError `NOT_FOUND` if the file does not exist.
     */
    get: async (name: string, signal: AbortSignal): Promise<GetFileOutput> => {
      const file = await find(deps, { name }, signal);
      return {
        file: describeFile(file, await peers.queryAll(signal)),
        content: createContentUrl(deps, 'download', file),
      };
    },
    /**
     * Reserves the name and the quota for a file, or resumes an upload of the same content under that name.
     * @throws AppError `CONFLICT`, `PAYLOAD_TOO_LARGE`, `QUOTA_EXCEEDED` or `DISK_FULL`.
     */
    upload: (requested: FileContent, mutation: AuditedMutationContext): Promise<FileUpload> =>
      beginUpload(deps, requested, mutation),
    /**
     * Receives content, starting at the body's offset.
     * @throws AppError `FORBIDDEN`, `NOT_FOUND`, `FILE_CORRUPT`, `FILE_UNAVAILABLE` or `DISK_FULL`.
     */
    receive: async (access: ContentAccess, body: UploadBody, signal: AbortSignal) => {
      const file = await authorizeTransfer(deps, { transfer: 'upload', access }, signal);
      return receive(deps, { file, ...body }, signal);
    },
    /**
     * Opens a download from the local disk, or relays it from another replica.
     * @throws AppError `FORBIDDEN`, `NOT_FOUND` or `FILE_UNAVAILABLE`.
     */
    open: async (access: ContentAccess, range: ByteRange | null, signal: AbortSignal) => {
      const file = await authorizeTransfer(deps, { transfer: 'download', access }, signal);
      const { sha256, sizeBytes } = file;
      if (range !== null && range.first >= sizeBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the requested range starts at byte ${range.first}, but ${file.name} is only ${sizeBytes} bytes long`,
        });
      const byteRange = { sha256, from: range?.first ?? 0, to: Math.min((range?.last ?? sizeBytes) + 1, sizeBytes) };
      return { stream: await toReadable(readPart(deps, { file, part: byteRange }, signal)), sizeBytes, sha256 };
    },
    /**
     * Deletes a file, or cancels its upload.
     * @throws AppError `NOT_FOUND`, `STALE_EDIT` or `IN_USE`.
     */
    remove: (
      { name, sha256 }: DeleteFileInput,
      { audit, idempotency, signal }: AuditedMutationContext,
    ): Promise<{ name: string }> =>
      retryOnConflict({ signal }, async () => {
        const { files, unreadable } = await store.read(signal);
        const file = files.find((candidate) => candidate.name === name);
        const modRevision = file?.modRevision ?? unreadable.get(name);
        if (modRevision === undefined && idempotency.isRetry) return { name };
        if (modRevision === undefined) throw fileNotFound(name);
        if (sha256 !== undefined && file?.sha256 !== sha256)
          throw new AppError('STALE_EDIT', { message: `the content of file ${name} has changed` });
        const [image] = await deps.findImagesUsing(name, signal);
        if (image !== undefined)
          throw new AppError('IN_USE', {
            message: `file ${name} is in use by image ${image}`,
            hint: advice`Delete the image instead: ${step('delete-image', image)}.`,
          });
        audit.change({ target: name, before: file?.record });
        return (await store.remove(file ?? { name, modRevision }, { signal })) ? { name } : RETRY;
      }),
  };
};
export type Files = ReturnType<typeof createFiles>;

/** Creates the file operations for other modules of the daemon, which need no transfer tickets. */
export const createInternalFiles = (deps: FilesDeps) => {
  const lookUp = async (name: string, signal: AbortSignal) =>
    (await deps.store.read(signal)).files.find((candidate) => candidate.name === name);
  return {
    find: async (name: string, signal: AbortSignal) => {
      const file = await lookUp(name, signal);
      return file === undefined
        ? null
        : { name, sha256: file.sha256, sizeBytes: file.sizeBytes, isComplete: file.record.phase !== 'uploading' };
    },
    /** Lists the files whose upload was acknowledged. */
    listStored: async (signal: AbortSignal): Promise<FileContent[]> =>
      (await deps.store.read(signal)).files.flatMap(({ name, sha256, sizeBytes, record }) =>
        record.phase === 'stored' ? [{ name, sha256, sizeBytes }] : [],
      ),
    /** Lists the stored files that would have no reachable copy without this replica, and that it may have. */
    listOnlyOn: async (replica: string, signal: AbortSignal): Promise<string[]> => {
      const stored = (await deps.store.read(signal)).files.filter(({ record }) => record.phase === 'stored');
      const replicas = stored.length === 0 ? [] : await deps.peers.queryAll(signal);
      const mayHave = (candidate: ReplicaHoldings, file: FileContent): boolean =>
        candidate.name === replica && (candidate.holdings === null || hasCompleteCopy(candidate, file));
      return stored
        .filter((file) => replicas.some((candidate) => mayHave(candidate, file)))
        .filter((file) => !replicas.some((other) => other.name !== replica && hasCompleteCopy(other, file)))
        .map(({ name }) => name);
    },
    /** Returns true if a reachable replica has the file's content. */
    isAvailable: async (file: FileContent, signal: AbortSignal): Promise<boolean> =>
      (await deps.blobs.getBlob(file.sha256))?.state === 'whole' ||
      (await deps.peers.queryAll(signal)).some((replica) => hasCompleteCopy(replica, file)),
    read: (file: FileContent, range: ReadOptions, signal: AbortSignal) =>
      readPart(deps, { file, part: { sha256: file.sha256, ...range } }, signal),
    /** Stores a file, and resolves when a majority of the voters has it. Throws the same errors as an upload. */
    put: async (
      requested: FileContent,
      { by, content }: { readonly by: string; readonly content: AsyncIterable<Uint8Array> },
      signal: AbortSignal,
    ) => {
      await beginUpload(deps, requested, { actor: { name: by }, audit: { change: () => undefined }, signal });
      const body = { offset: 0, content: content[Symbol.asyncIterator](), waitsUntilSafe: true };
      await receive(deps, { file: await find(deps, requested, signal), ...body }, signal);
    },
    drop: async ({ name, sha256 }: Pick<FileContent, 'name' | 'sha256'>, signal: AbortSignal): Promise<void> => {
      for (let file = await lookUp(name, signal); file?.sha256 === sha256; file = await lookUp(name, signal))
        await deps.store.remove(file, { signal });
    },
  };
};

const readPart = async function* (
  { blobs, peers }: FilesDeps,
  { file, part: byteRange }: { readonly file: FileContent; readonly part: ContentRange & ReadOptions },
  signal: AbortSignal,
) {
  const blob = await blobs.getBlob(file.sha256);
  const isLocal = blob?.state === 'whole' && blob.bytes === file.sizeBytes;
  const peer = isLocal
    ? null
    : (await peers.queryAll(signal)).find((replica) => !replica.isSelf && hasCompleteCopy(replica, file));
  if (peer === undefined) throw fileUnavailableError(file);
  yield* peer === null ? blobs.read(file.sha256, byteRange) : peers.fetch(peer, byteRange, signal);
};

/**
 * Converts content to a stream after reading its first chunk. An immediate failure can then become an error response.
 * After that, a failure can only close the connection.
 */
export const toReadable = async (content: AsyncIterable<Uint8Array>): Promise<Readable> => {
  const chunks = content[Symbol.asyncIterator]();
  const first = await chunks.next();
  const allChunks = async function* () {
    for (let next = first; next.done !== true; next = await chunks.next()) yield next.value;
  };
  return Readable.from(allChunks(), { objectMode: false }).once(
    'close',
    () => void chunks.return?.().catch(() => undefined),
  );
};

/** Returns the total size of the files. Identical content under several names is stored and counted once. */
const totalBytes = (files: readonly FileContent[]): number =>
  [...new Map(files.map(({ sha256, sizeBytes }) => [sha256, sizeBytes])).values()].reduce((sum, size) => sum + size, 0);

const fileNotFound = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `file ${name} does not exist`,
    hint: advice`Run ${step('list-files')} to list the files.`,
    data: { name },
  });

const find = async (
  { store }: FilesDeps,
  { name, sha256 }: DeleteFileInput,
  signal: AbortSignal,
): Promise<FileRecord> => {
  const file = (await store.read(signal)).files.find(
    (candidate) => candidate.name === name && (sha256 ?? candidate.sha256) === candidate.sha256,
  );
  if (file === undefined) throw fileNotFound(name);
  return file;
};

const createContentUrl = ({ tickets }: FilesDeps, transfer: TransferDirection, { name, sha256 }: FileContent): string =>
  `/v1/files/${name}/content?sha256=${sha256}&ticket=${tickets.issue(transfer, `${name} ${sha256}`).ticket}`;

const authorizeTransfer = (
  deps: FilesDeps,
  { transfer, access }: { readonly transfer: TransferDirection; readonly access: ContentAccess },
  signal: AbortSignal,
): Promise<FileRecord> => {
  deps.tickets.verify(transfer, `${access.name} ${access.sha256}`, access.ticket);
  return find(deps, access, signal);
};

const beginUpload = async (
  deps: FilesDeps,
  requested: FileContent,
  { actor, audit, signal }: Omit<AuditedMutationContext, 'idempotency'>,
): Promise<FileUpload> => {
  const { store, peers, clock } = deps;
  const { name, sha256, sizeBytes } = requested;
  audit.change({ target: name });
  return retryOnConflict({ signal }, async () => {
    const snapshot = await store.read(signal);
    const replicas = await peers.queryAll(signal);
    const file = snapshot.files.find((candidate) => candidate.name === name);
    if (file?.sha256 === sha256 && file.sizeBytes === sizeBytes) {
      const storedBytes = Math.max(0, ...replicas.map((candidate) => countBytesOn(candidate, file)));
      const offset = Math.min(sizeBytes, storedBytes);
      return { file: describeFile(file, replicas), content: createContentUrl(deps, 'upload', file), offset };
    }
    if (file !== undefined || snapshot.unreadable.has(name))
      throw new AppError('CONFLICT', {
        message: `file ${name} already exists with different content${file?.record.phase === 'uploading' ? ' (its upload is incomplete)' : ''}`,
        hint: 'Delete the existing file first, or upload under a different name.',
        data: { name, reason: NAME_TAKEN },
      });
    requireLimits(deps, requested, snapshot);
    requireDiskSpace(requested, replicas);
    const record = {
      v: 1,
      sha256,
      sizeBytes,
      phase: 'uploading',
      atMs: Math.round(clock.now()),
      by: actor.name,
    } as const;
    await store.create({ name, record, snapshot }, { signal });
    // The next attempt finds the file, whether this request or another one has created it.
    return RETRY;
  });
};

const requireLimits = ({ config }: FilesDeps, requested: FileContent, { files }: FilesSnapshot): void => {
  const { max_bytes: maxBytes, quota_bytes: quotaBytes } = config.files;
  const { name, sha256, sizeBytes } = requested;
  if (sizeBytes > maxBytes)
    throw new AppError('PAYLOAD_TOO_LARGE', {
      message: `file ${name} (${formatBytes(sizeBytes)}) exceeds the maximum file size of ${formatBytes(maxBytes)}`,
      hint: 'Increase files.max_bytes on every control plane host.',
    });
  const sameChecksum = files.find((candidate) => candidate.sha256 === sha256 && candidate.sizeBytes !== sizeBytes);
  if (sameChecksum !== undefined)
    throw new AppError('CONFLICT', {
      message: `file ${sameChecksum.name} has the same SHA-256 checksum but a different size`,
      hint: 'Check the size and checksum of the file that you are uploading.',
    });
  if (files.length >= FILES_MAX)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${FILES_MAX} files has been reached`,
      hint: advice`Delete a file with ${step('delete-file', null, 'NAME')}.`,
    });
  const neededBytes = totalBytes([...files, requested]);
  if (neededBytes > quotaBytes)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the upload would exceed the file quota: ${formatBytes(neededBytes)} required in total, ${formatBytes(quotaBytes)} allowed`,
      hint: advice`Delete files with ${step('delete-file')}, or increase files.quota_bytes in the configuration of every control plane host.`,
      data: { neededBytes, quotaBytes },
    });
};

/** Requires enough disk space on a majority of the voters. An unreachable replica is assumed to have space. */
const requireDiskSpace = (requested: FileContent, replicas: readonly ReplicaHoldings[]): void => {
  const fits = (replica: ReplicaHoldings): boolean =>
    replica.holdings === null ||
    replica.holdings.availableBytes >= requested.sizeBytes - countBytesOn(replica, requested);
  if (isMajority(replicas, fits)) return;
  const fullReplicas = replicas.flatMap((replica) =>
    fits(replica) ? [] : [`${replica.name} has ${formatBytes(replica.holdings?.availableBytes ?? 0)} available`],
  );
  throw new AppError('DISK_FULL', {
    message: `file ${requested.name} requires ${formatBytes(requested.sizeBytes)} of disk space on a majority of the voters, but ${fullReplicas.join(', ')}`,
    hint: 'Delete files, or free up disk space on these hosts.',
  });
};

const receive = async (
  deps: FilesDeps,
  { file, offset, content, waitsUntilSafe = false }: UploadBody & { readonly file: FileRecord },
  signal: AbortSignal,
): Promise<StoredFile> => {
  const { store, blobs, peers, clock } = deps;
  if (offset > file.sizeBytes)
    throw new AppError('INVALID_INPUT', {
      message: `the upload offset is ${offset}, but ${file.name} is only ${file.sizeBytes} bytes long`,
    });
  const source = async function* (from: number, sourceSignal: AbortSignal): AsyncGenerator<Uint8Array> {
    // Behind a load balancer, the start of the upload may have gone to another replica.
    if (from < offset) {
      const peer = (await peers.queryAll(sourceSignal)).find(
        (replica) => !replica.isSelf && countBytesOn(replica, file) >= offset,
      );
      if (peer === undefined) throw fileUnavailableError(file, `the first ${formatBytes(offset)}`);
      yield* peers.fetch(peer, { sha256: file.sha256, from, to: offset }, sourceSignal);
    }
    for (
      let next = await raceAbort(content.next(), sourceSignal);
      next.done !== true;
      next = await raceAbort(content.next(), sourceSignal)
    )
      yield next.value;
  };
  const isComplete = await blobs.fill(file, { keepBytes: offset, source }, signal).finally(() => {
    void content.return?.().catch(() => undefined);
    deps.wake();
  });
  // Update the record even if the file is already stored. The write tells replicas without a copy that one is available
  // now.
  for (let isAnnounced = !isComplete; !isAnnounced;) {
    const current = await find(deps, file, signal);
    isAnnounced = await store.setPhase(current, current.record.phase === 'stored' ? 'stored' : 'copying', { signal });
  }
  let deadlineMs = clock.monotonic() + REPLICATION_WAIT.waitMs;
  for (let mostBytes = 0; ; await clock.sleep(REPLICATION_WAIT.pollMs, signal)) {
    const status = describeFile(await find(deps, file, signal), await peers.queryAll(signal));
    if (status.isSafe) return status;
    const copiedBytes = status.replicas.reduce((sum, { bytes }) => sum + bytes, 0);
    if (waitsUntilSafe && copiedBytes > mostBytes) deadlineMs = clock.monotonic() + REPLICATION_WAIT.waitMs;
    mostBytes = Math.max(mostBytes, copiedBytes);
    if (isComplete && clock.monotonic() <= deadlineMs) continue;
    if (!waitsUntilSafe) return status;
    throw new AppError('FILE_UNAVAILABLE', {
      message: `file ${file.name} is not safe yet, because it has not been copied to a majority of the voters`,
      hint: advice`Keep the original. Run ${step('list-files')} to see which hosts lack the file, and upload it again.`,
    });
  }
};
