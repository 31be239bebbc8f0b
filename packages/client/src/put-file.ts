/** Brings a file to the cluster, for page and command alike: goes on where it broke off, at any replica, and ends only when a majority has it. */
import type { FileUpload, StoredFile } from '@quorate/core/api/files';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { decideRetry } from './retry';

export type PutFilePorts = {
  /** `files.upload`. */
  readonly begin: () => Promise<FileUpload>;
  /** Sends the bytes from `offset` on to that address, at the replica that answered last. Throws AppError. */
  readonly send: (path: string, offset: number) => Promise<unknown>;
  /** `files.get`. */
  readonly look: () => Promise<StoredFile>;
  /** Throws when the whole is given up. */
  readonly sleep: (ms: number) => Promise<void>;
};

/** In a row, without a byte more. */
const TRIES = 8;
const PAUSE_MS = 500;
/** Two minutes in which no replica got a byte more. */
const STILL_LOOKS = 240;

/** Throws what the cluster refuses with, and FILE_UNAVAILABLE when too few replicas take it. */
export const putFile = async (ports: PutFilePorts): Promise<StoredFile> => {
  let tries = 0;
  let furthest = 0;
  let isAnew = false;
  for (;;) {
    const upload = await ports.begin();
    if (upload.file.isSafe) return upload.file;
    const offset: number = isAnew ? 0 : upload.offset;
    tries = offset > furthest ? 1 : tries + 1;
    furthest = Math.max(furthest, offset);
    const failure = await ports.send(`${upload.content}&offset=${offset}`, offset).then(
      () => null,
      (error: unknown) => {
        if (isAppError(error) && tries < TRIES && mayGoBetter(error, offset)) return error;
        throw error;
      },
    );
    isAnew ||= failure?.code === 'FILE_CORRUPT';
    const file = failure === null ? await untilCopied(ports) : null;
    if (file?.isSafe) return file;
    if (file !== null && tries >= TRIES) throw notSafe(file);
    await ports.sleep(PAUSE_MS * tries);
    // Throws where somebody has deleted it, which may be why it broke off: it is not begun again then.
    await ports.look();
  }
};

/** What the cluster had of it may be what was wrong, or be gone with its replica. */
const mayGoBetter = ({ code }: AppError, offset: number): boolean =>
  code === 'FILE_CORRUPT' || code === 'FILE_UNAVAILABLE'
    ? offset > 0
    : decideRetry({ kind: 'query', hasKey: false, code }).next !== 'give-up';

/** Resolves when it is safe, or when nobody has it whole any more. */
const untilCopied = async ({ look, sleep }: PutFilePorts): Promise<StoredFile> => {
  for (let still = 0, most = 0; ; await sleep(PAUSE_MS)) {
    const file = await look();
    if (file.isSafe || file.copies === 0 || file.phase === 'uploading') return file;
    const bytes = file.replicas.reduce((sum, one) => sum + one.bytes, 0);
    still = bytes > most ? 0 : still + 1;
    most = Math.max(most, bytes);
    if (still >= STILL_LOOKS) throw notSafe(file);
  }
};

const notSafe = ({ name, copies, replicas }: StoredFile): AppError => {
  const why = replicas.flatMap(({ replica, has, problem }) =>
    has === 'all' ? [] : [`${replica}: ${problem ?? (has === 'no-answer' ? 'no response' : 'no complete copy')}`],
  );
  return new AppError('FILE_UNAVAILABLE', {
    message: `${name} is stored on only ${copies} of ${replicas.length} replicas, which is not a majority (${why.join('; ')})`,
    hint: 'Keep the original file. Fix the listed replicas, then upload the file again. The upload resumes where it stopped.',
  });
};
