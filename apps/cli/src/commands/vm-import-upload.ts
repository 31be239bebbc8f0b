// Uploads the parts of a source for `quorate vm import`.

import { Readable } from 'node:stream';
import { type UploadImportPorts, uploadImport } from '@quorate/client/upload-import';
import { JobSchema } from '@quorate/core/api/jobs';
import { VmImportStatusSchema } from '@quorate/core/api/vm-import';
import type { VmTask } from '@quorate/core/api/vms';
import { IMPORT_IDLE_TIMEOUT_MS } from '@quorate/core/compute/vm-import-calls';
import { isAppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { systemClock } from '@quorate/kit/clock';
import type { QuorateClient } from '../client';
import type { Source } from '../import-sources/source';
import type { Session } from '../session';
import { createProgressDisplay } from '../view/progress';
import { isRetryableQueryError } from './command';
import { followTask } from './vm-task';

type Upload = { readonly task: VmTask; readonly source: Source };

/**
 * Returns when the node has all parts. If the upload fails and could not be resumed either, the job is canceled.
 *
 * @throws The errors of `uploadImport`, and the error of a job that has failed during the upload.
 */
export const uploadSource = async (session: Session, client: QuorateClient, upload: Upload): Promise<void> => {
  const { name, jobId } = upload.task;
  const { terminal, isJson, signal } = session;
  const display = createProgressDisplay(terminal);
  const ports: UploadImportPorts = {
    getStatus: () =>
      client.request(VmImportStatusSchema, (api, callOptions) => api.vms.importStatus.query({ name }, callOptions)),
    send: (path, pieces, timeout) => {
      const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0);
      return client.putFile(VmImportStatusSchema, { path, body: Readable.from(pieces), sizeBytes }, timeout);
    },
    onStatus: ({ progress }) => progress?.message && !isJson && display.update(progress),
    sleep: (ms) => systemClock.sleep(ms, signal),
  };
  const readers = new Map(upload.source.parts.map(({ id, read }) => [id, read]));
  let isReceived: boolean;
  try {
    isReceived = await uploadImport({ name, jobId, readers }, ports).finally(display.end);
  } catch (error) {
    const isClusterUnavailable = isAppError(error) && isRetryableQueryError(error);
    if (!signal.aborted && !isClusterUnavailable) await cancelImport(session, client, jobId);
    else if (!isJson) terminal.err(`${describeInterruption(upload)}\n`);
    throw error;
  }
  // The job has ended or is being undone, and a command with `--no-wait` must report that too.
  if (!isReceived) await followTask(session, client, jobId);
};

/** Waits for the undo, so that the VM's name is free when the command exits. A failure leaves that to the timeout. */
const cancelImport = (session: Session, client: QuorateClient, id: string): Promise<unknown> =>
  client
    .request(JobSchema, (api, callOptions) => api.jobs.cancel.mutate({ id }, callOptions))
    .then(() => followTask(session, client, id))
    .catch(() => undefined);

const describeInterruption = ({ task, source }: Upload): string => {
  const resume = source.version === null ? '' : ' To resume it, run the same command again before then.';
  return `The upload was interrupted, and the import is undone after ${formatDuration(IMPORT_IDLE_TIMEOUT_MS)}.${resume} To undo it now, run "quorate job cancel ${task.jobId}".`;
};
