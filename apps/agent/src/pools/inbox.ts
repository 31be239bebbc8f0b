/** Joins the uploads of one import, which arrive through any replica, into one stream for each part. */
import { addAbortSignal, type Duplex, type Readable } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { decodeExtents, type Extent, getExtentEnd, trimExtent } from '@quorate/core/vm-import/extents';
import {
  type ImportPart,
  MAX_PART_BYTES,
  type UploadPosition,
  type UploadRange,
} from '@quorate/core/vms/vm-import-calls';
import { readBlocks } from '@quorate/kit/blocks';
import { createDuplex } from './streams';

type Receiving = Extract<UploadPosition, { state: 'receiving' }>;
type Upload = UploadRange & ReturnType<typeof createDuplex>;

/**
 * Creates the inbox of an import. It calls `onIdle` when a reader has waited for `idleTimeoutMs` without any upload
 * making progress. An abort of the signal closes the current upload, and makes a waiting reader throw.
 */
export const createInbox = (
  { idleTimeoutMs, onIdle }: { readonly idleTimeoutMs: number; readonly onIdle: (error: AppError) => void },
  signal: AbortSignal,
) => {
  let position: UploadPosition = { state: 'waiting' };
  let latest: Upload | null = null;
  let isWaitingForClient = false;
  let wake = (): void => undefined;
  const idleTimer = setTimeout(() => isWaitingForClient && onIdle(idleError(idleTimeoutMs)), idleTimeoutMs).unref();
  const setWaiting = (isWaiting: boolean): void => {
    isWaitingForClient = isWaiting;
    if (!signal.aborted) idleTimer.refresh();
  };
  signal.addEventListener('abort', () => {
    clearTimeout(idleTimer);
    wake();
  });
  const takeUpload = async (previous: Upload | null): Promise<Upload> => {
    for (;;) {
      signal.throwIfAborted();
      if (latest !== null && latest !== previous) return latest;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  };

  /** Yields what an upload adds to a part. Returns false if the upload was interrupted. */
  async function* readUpload(upload: Upload, current: Receiving, end: number): AsyncGenerator<Extent, boolean> {
    try {
      setWaiting(true);
      for await (const extent of decodeExtents(readBody(upload.input), { start: upload.offset, end })) {
        if (getExtentEnd(extent) <= current.offset) continue;
        const unseen = trimExtent(extent, current.offset);
        current.offset = getExtentEnd(extent);
        setWaiting(false);
        yield unseen;
        setWaiting(true);
      }
      return true;
    } catch (error) {
      if (isAppError(error, 'NODE_UNREACHABLE')) return false;
      throw error;
    }
  }

  /**
   * Yields a part without overlaps. Gaps are zeros. The data of an extent is valid only until the next one is requested.
   * Throws `INVALID_INPUT` or `IMPORT_SOURCE_INVALID`.
   */
  async function* read({ id, sizeBytes }: ImportPart, isLastPart: boolean): AsyncGenerator<Extent> {
    const current: Receiving = { state: 'receiving', part: id, offset: 0 };
    position = current;
    setWaiting(true);
    let upload = await takeUpload(latest);
    for (; ; upload = await takeUpload(upload)) {
      if (!(yield* readUpload(upload, current, sizeBytes ?? MAX_PART_BYTES))) continue;
      // A replaced upload must not end the part, because its successor would never be read.
      if (upload.isLast && upload === latest) break;
      upload.output.end();
    }
    if (sizeBytes !== null && current.offset < sizeBytes) throw truncatedError(id, sizeBytes - current.offset);
    position = { state: isLastPart ? 'received' : 'waiting' };
    setWaiting(false);
    upload.output.end();
  }

  return {
    read,
    getPosition: (): UploadPosition => position,
    /** Returns the stream for the body of an upload. Throws `CONFLICT`. */
    accept: (range: UploadRange): Duplex => {
      if (position.state !== 'receiving' || position.part !== range.part || range.offset > position.offset)
        throw new AppError('CONFLICT', {
          message: `the import does not expect ${range.part} from byte ${range.offset}`,
          hint: 'Read the status of the import, and continue at its position.',
        });
      // The client sends again only after it has given up on the previous request, whose replica may be frozen.
      if (latest?.output.writableEnded === false) latest.stream.destroy();
      const upload = { ...range, ...createDuplex() };
      latest = upload;
      wake();
      return addAbortSignal(signal, upload.stream);
    },
  };
};
export type Inbox = ReturnType<typeof createInbox>;

async function* readBody(input: Readable): AsyncGenerator<Uint8Array> {
  try {
    yield* readBlocks(input);
  } catch (cause) {
    throw new AppError('NODE_UNREACHABLE', { message: 'the upload was interrupted', cause });
  }
}

const idleError = (timeoutMs: number): AppError =>
  new AppError('TIMEOUT', {
    message: `the import was abandoned, because its client has sent no data for ${formatDuration(timeoutMs)}`,
    hint: 'Start the import again, and keep the command or the page open until the upload is complete.',
    data: { isFinal: true },
  });

const truncatedError = (id: string, missingBytes: number): AppError =>
  new AppError('IMPORT_SOURCE_INVALID', { message: `${id} is truncated: its last ${missingBytes} bytes are missing` });
