/**
 * Uploads a replicated file for the dashboard and the CLI. An interrupted upload resumes on any replica, and the upload
 * succeeds only when a majority of the replicas has the file.
 */
import type { FileUpload, StoredFile } from '@quorate/core/api/files';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { decideRetry, getBudgetDelayMs } from './retry';

export type PutFilePorts = {
  /** Calls `files.upload`. */
  readonly startUpload: () => Promise<FileUpload>;
  /** Sends the bytes from `offset` onward to this path, on the replica that responded last. Throws AppError. */
  readonly send: (path: string, offset: number) => Promise<unknown>;
  /** Calls `files.get`. */
  readonly getStatus: () => Promise<StoredFile>;
  /** Waits, and throws if the upload is canceled. */
  readonly sleep: (ms: number) => Promise<void>;
};

/** The limit on consecutive attempts without progress. */
const MAX_ATTEMPTS = 8;
const DELAY_MS = 500;
/** The limit on polls without replication progress, which amounts to two minutes. */
const MAX_STALLED_POLLS = 240;

/**
 * Uploads the file, and returns its status once a majority of the replicas has it.
 *
 * @throws AppError with the cluster's rejection, or `FILE_UNAVAILABLE` if too few replicas store the file.
 */
export const putFile = async (ports: PutFilePorts): Promise<StoredFile> => {
  let attempts = 0;
  let maxOffset = 0;
  let mustRestart = false;
  for (;;) {
    const upload = await ports.startUpload();
    if (upload.file.isSafe) return upload.file;
    const offset: number = mustRestart ? 0 : upload.offset;
    attempts = offset > maxOffset ? 1 : attempts + 1;
    maxOffset = Math.max(maxOffset, offset);
    const failure = await ports.send(`${upload.content}&offset=${offset}`, offset).then(
      () => null,
      (error: unknown) => {
        if (isAppError(error) && attempts < MAX_ATTEMPTS && isRetryable(error, offset)) return error;
        throw error;
      },
    );
    mustRestart ||= failure?.code === 'FILE_CORRUPT';
    const file = failure === null ? await waitForReplication(ports) : null;
    if (file?.isSafe) return file;
    if (file !== null && attempts >= MAX_ATTEMPTS) throw noMajorityError(file);
    await ports.sleep((failure && getBudgetDelayMs(failure)) ?? DELAY_MS * attempts);
    // This throws if the file was deleted, which may be why the upload failed. The upload is not restarted in that
    // case.
    await ports.getStatus();
  }
};

/**
 * Returns true if another attempt may succeed. The cluster's partial copy may have been corrupt, or may have been lost
 * with its replica.
 */
const isRetryable = (error: AppError, offset: number): boolean => {
  const { code } = error;
  if (code === 'FILE_CORRUPT' || code === 'FILE_UNAVAILABLE') return offset > 0;
  return getBudgetDelayMs(error) !== null || decideRetry({ kind: 'query', hasKey: false, code }).next !== 'give-up';
};

/** Polls until a majority has the file, or until no replica has a complete copy any more. */
const waitForReplication = async ({ getStatus, sleep }: PutFilePorts): Promise<StoredFile> => {
  for (let stalledPolls = 0, maxBytes = 0; ; await sleep(DELAY_MS)) {
    const file = await getStatus();
    if (file.isSafe || file.copies === 0 || file.phase === 'uploading') return file;
    const bytes = file.replicas.reduce((sum, replica) => sum + replica.bytes, 0);
    stalledPolls = bytes > maxBytes ? 0 : stalledPolls + 1;
    maxBytes = Math.max(maxBytes, bytes);
    if (stalledPolls >= MAX_STALLED_POLLS) throw noMajorityError(file);
  }
};

const noMajorityError = ({ name, copies, replicas }: StoredFile): AppError => {
  const reasons = replicas.flatMap(({ replica, has, problem }) =>
    has === 'all' ? [] : [`${replica}: ${problem ?? (has === 'no-response' ? 'no response' : 'no complete copy')}`],
  );
  return new AppError('FILE_UNAVAILABLE', {
    message: `${name} is stored on only ${copies} of ${replicas.length} replicas, which is not a majority (${reasons.join('; ')})`,
    hint: 'Keep the original file. Fix the listed replicas, then upload the file again. The upload resumes where it stopped.',
  });
};
