/**
 * Keeps a copy of every file and image in the object store. Each replica checks which copies are missing, for its health
 * checks, and the leader enqueues the job that uploads them.
 */

import { randomUUID } from 'node:crypto';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { runLoop } from '@quorate/kit/loop';
import type { JobRun } from '../jobs/job-kind';
import { buildVmJob } from '../resources/vm-job';
import { formatNames } from '../storage/pools/deps';
import { planCleanup } from './cleanup-plan';
import { type Content, type ContentBucket, isAvailable, listContent, withContentBucket } from './content';
import type { SiteDeps } from './deps';
import { uploadContent } from './transfer';

export const UPLOAD_JOB = { ...buildVmJob('backup.site-upload', {}), queue: 'backup', uniqueKey: 'all' };

const CHECK_INTERVAL_MS = 15_000;
/** The intervals at which the bucket is listed while the content does not change, with and without missing copies. */
const LIST_INTERVAL_MS = { incomplete: 5 * 60_000, complete: 3_600_000 };
/** A missing copy fails the health check only after this long, because its upload may be in progress. */
const REPORT_AFTER_MS = 3_600_000;
const ABANDONED_UPLOAD_MS = 48 * 3_600_000;

/** Runs the job `backup.site-upload`. A failed upload does not prevent the other uploads, and fails the job at the end. */
export const runUploadJob = async (deps: SiteDeps, run: JobRun): Promise<{ uploaded: number }> => {
  // Only one of these jobs exists at a time, so the job also uploads what is added while it runs.
  const uploadedIds = new Set<string>();
  for (;;) if ((await uploadMissing(deps, uploadedIds, run)) === 0) return { uploaded: uploadedIds.size };
};

const uploadMissing = (deps: SiteDeps, uploadedIds: Set<string>, run: JobRun): Promise<number> =>
  withContentBucket(deps, run.signal, async (bucket) => {
    const { objects } = bucket;
    const signal = deps.gate.pass(run.signal);
    const { missing, create, remove } = planUploads(deps, bucket, await listContent(deps, signal));
    await bucket.settings.claim(objects, signal);
    for (const key of create) await objects.putText(key, 'This copy belongs to a deleted file or image.\n', signal);
    for (const key of remove) await objects.remove(key, signal);
    await objects.abortIncompleteUploads(bucket.folder, { beforeMs: deps.clock.now() - ABANDONED_UPLOAD_MS, signal });
    const failures: string[] = [];
    for (const [index, content] of missing.entries()) {
      const subject = `${content.kind} ${content.name}`;
      if (uploadedIds.has(content.id)) {
        failures.push(`${subject} (the object store does not list the uploaded copy with the expected size)`);
        continue;
      }
      run.progress({ percent: Math.floor((100 * index) / missing.length), message: `uploading ${subject}` });
      await uploadContent(deps, { bucket, content }, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        failures.push(`${subject} (${toAppError(error).message})`);
      });
    }
    for (const { id } of missing) uploadedIds.add(id);
    if (failures.length === 0) return missing.length;
    throw new AppError('JOB_FAILED', {
      message: `failed to upload ${formatNames(failures)}`,
      hint: 'Fix the cause, and run "quorate cluster site upload".',
    });
  });

/** Starts the loop that finds missing copies. `report` receives those that have been missing for an hour. */
export const startUploadLoop = (
  deps: SiteDeps,
  report: (missing: PublishedFacts['SITE_BACKUP_INCOMPLETE']) => void,
): void => {
  const { clock, logger } = deps;
  let last = { inputs: '', nextListAtMs: 0 };
  let uploadedIds = new Set<string>();
  let missingSinceMs = new Map<string, number>();

  const compareWithBucket = async (contents: readonly Content[], signal: AbortSignal): Promise<void> => {
    const plan = await withContentBucket(deps, signal, async (bucket) => planUploads(deps, bucket, contents));
    uploadedIds = new Set(contents.filter((content) => !plan.missing.includes(content)).map(({ id }) => id));
    if (plan.missing.length === 0) last.nextListAtMs = clock.monotonic() + LIST_INTERVAL_MS.complete;
    if (!deps.observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    // After the loss of the site, nothing can be uploaded until it has been restored.
    let hasWork = plan.create.length + plan.remove.length > 0;
    for (const content of plan.missing) hasWork ||= await isAvailable(deps, content, signal);
    if (hasWork)
      await deps.queue.jobFactory.enqueue(UPLOAD_JOB, { by: 'quorate', idempotencyKey: randomUUID(), signal });
  };

  const run = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    const isEnabled = deps.config.files.backup && deps.gate.isOpen() && deps.clusterKey() !== null;
    const settings = isEnabled ? await deps.policy.bucket(signal) : null;
    if (settings === null) return report([]);
    const contents = await listContent(deps, signal);
    const inputs = [settings.current.place, ...contents.map(({ id }) => id)].join();
    const nowMs = clock.monotonic();
    try {
      if (inputs === last.inputs && nowMs < last.nextListAtMs) return;
      last = { inputs, nextListAtMs: nowMs + LIST_INTERVAL_MS.incomplete };
      await compareWithBucket(contents, signal);
    } finally {
      const missing = contents.filter(({ id }) => !uploadedIds.has(id));
      missingSinceMs = new Map(missing.map(({ id }) => [id, missingSinceMs.get(id) ?? nowMs]));
      const overdue = missing.filter(({ id }) => nowMs - (missingSinceMs.get(id) ?? nowMs) > REPORT_AFTER_MS);
      report(overdue.map(({ kind, name }) => ({ kind, name })));
    }
  };
  runLoop({ name: 'site backup', everyMs: CHECK_INTERVAL_MS, signal: deps.signal, logger, run });
};

/** A copy of an earlier lineage does not count, because that cluster may still run and delete the copy. */
const planUploads = ({ clock }: SiteDeps, bucket: ContentBucket, contents: readonly Content[]) => {
  const usedKeys = new Set(contents.flatMap(bucket.findCopies).map(({ key }) => key));
  const missing = contents.filter((content) => !bucket.findCopies(content).some(({ isOwn }) => isOwn));
  return { missing, ...planCleanup(bucket.ownObjects, usedKeys, clock.now()) };
};
