// Uploads the parts of a source for `quorate vm import` and `quorate image create --file`.

import { Readable } from 'node:stream';
import { type Upload as ClientUpload, type UploadImportPorts, uploadImport } from '@quorate/client/upload-import';
import { JobSchema } from '@quorate/core/api/jobs';
import { OptionalImportStatusSchema } from '@quorate/core/api/vm-import';
import { isAppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { IMPORT_IDLE_TIMEOUT_MS } from '@quorate/core/vms/vm-import-calls';
import { systemClock } from '@quorate/kit/clock';
import type { QuorateClient } from '../client';
import type { Source } from '../import-sources/source';
import { createSession, type Session } from '../session';
import type { ProgressDisplay } from '../view/progress';
import { isRetryableQueryError } from './command';
import { followTask } from './vm-task';

type Upload = Pick<ClientUpload, 'router'> & {
  readonly task: Pick<ClientUpload, 'jobId' | 'name'>;
  readonly source: Pick<ClientUpload, 'parts'> & Pick<Source, 'version'>;
  readonly display: ProgressDisplay;
};

/** How long an interrupted command may take to cancel its import. A second Ctrl-C exits immediately. */
const CANCEL_TIMEOUT_MS = 15_000;

/**
 * Returns when the node has all parts. If the upload fails or is interrupted, and could not be resumed, the job is
 * canceled.
 *
 * @throws The errors of `uploadImport`, and the error of a job that has failed during the upload.
 */
export const uploadSource = async (session: Session, client: QuorateClient, upload: Upload): Promise<void> => {
  const { name, jobId } = upload.task;
  const { terminal, isJson, signal } = session;
  const { router, source, display } = upload;
  const ports: UploadImportPorts = {
    getStatus: () => getStatus(client, upload),
    send: (path, pieces, timeout) => {
      const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0);
      return client.putFile(OptionalImportStatusSchema, { path, body: Readable.from(pieces), sizeBytes }, timeout);
    },
    onStatus: ({ progress }) => progress?.message && !isJson && display.update(progress),
    sleep: (ms) => systemClock.sleep(ms, signal),
  };
  let isReceived: boolean;
  try {
    isReceived = await uploadImport({ router, name, jobId, parts: source.parts }, ports).finally(display.end);
  } catch (error) {
    const isClusterUnavailable = isAppError(error) && isRetryableQueryError(error);
    if (!signal.aborted && !isClusterUnavailable) await cancelImport(session, client, upload);
    else {
      const isAbandoned = signal.aborted && source.version === null;
      const outcome = isAbandoned ? await cancelAfterInterruption(session, upload) : describeInterruption(upload);
      if (!isJson) terminal.err(`${outcome}\n`);
    }
    throw error;
  }
  // The job has ended or is being undone, and a command with `--no-wait` must report that too.
  if (!isReceived) await followTask(session, client, { jobId, display });
};

/** Waits for the undo, so that the name is free when the command exits. A failure leaves that to the timeout. */
const cancelImport = (session: Session, client: QuorateClient, { task, display }: Upload): Promise<unknown> =>
  requestCancellation(client, task.jobId)
    .then(() => followTask(session, client, { jobId: task.jobId, display }))
    .catch(() => undefined);

const requestCancellation = (client: QuorateClient, id: string) =>
  client.request(JobSchema, (api, callOptions) => api.jobs.cancel.mutate({ id }, callOptions));

const getStatus = (client: QuorateClient, { router, task: { name } }: Upload) =>
  client.request(OptionalImportStatusSchema, (api, callOptions) =>
    api[router].importStatus.query({ name }, callOptions),
  );

/** Cancels an interrupted import that cannot be resumed, unless its upload is complete. Returns the outcome as text. */
const cancelAfterInterruption = async (interrupted: Session, upload: Upload): Promise<string> => {
  const { jobId } = upload.task;
  // The signal of the interrupted session would abort every request.
  const signal = AbortSignal.timeout(CANCEL_TIMEOUT_MS);
  const session = createSession({ ...interrupted, signal }, interrupted.options);
  try {
    const client = await session.connect();
    const status = await getStatus(client, upload);
    if (status === null) return `The import has ended. To see its result, run "quorate job show ${jobId}".`;
    if (status.position.state === 'received')
      return `The upload is complete, and job ${jobId} continues. To cancel it, run "quorate job cancel ${jobId}".`;
    await requestCancellation(client, jobId);
    await followTask(session, client, { jobId, display: upload.display }).catch(() => undefined);
    return 'The import was canceled, because an upload from a pipe or a block device cannot be resumed.';
  } catch {
    return describeInterruption(upload);
  }
};

const describeInterruption = ({ task, source }: Upload): string => {
  const resume = source.version === null ? '' : ' To resume it, run the same command again before then.';
  return `The upload was interrupted, and the import is undone after ${formatDuration(IMPORT_IDLE_TIMEOUT_MS)}.${resume} To undo it now, run "quorate job cancel ${task.jobId}".`;
};
