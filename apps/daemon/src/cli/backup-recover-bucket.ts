import type { RollbackStep } from '@quorate/core/cluster-backups/snapshots/bucket-rollback';
import type { S3Config } from '@quorate/core/config/off-site-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, formatTime, pluralize } from '@quorate/core/text/format';
import type { ObjectStore } from '@quorate/host/object-store';
import { readEnvironment } from '@quorate/kit/environment';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { Command } from 'commander';
import * as z from 'zod';
import {
  applyBucketRollback,
  listLargestChanges,
  planBucketRollback,
  type RollbackPlan,
} from '../modules/cluster-backups/snapshots/bucket-rollback';
import { connectToBucket } from '../modules/cluster-backups/snapshots/follow-ups';
import { requireConfirmation } from './confirm';
import { withInterruptSignal } from './interrupt';
import { type ConfigOptions, loadConfigFromOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

type Options = ConfigOptions & {
  readonly at?: string;
  readonly cluster?: string;
  readonly dryRun?: boolean;
  readonly confirm?: string;
  readonly json?: boolean;
};
type Bucket = { readonly objects: ObjectStore; readonly s3: S3Config };

const LISTED_MINUTES = 20;
const PROGRESS_EVERY_STEPS = 5_000;

/** Defines `quorated backup recover-bucket`, which undoes the deletions and overwrites in a versioned bucket. */
export const backupRecoverBucketCommand = (): Command =>
  withConfigOptions(
    new Command('recover-bucket').description(
      "Return a cluster's backups in the object store to their state at an earlier time, after they were deleted or overwritten. Requires a versioned bucket and its credentials, but no cluster.",
    ),
  )
    .option('--at <time>', 'a time before the first unwanted change, such as 2026-11-21T03:00:00Z')
    .option('--cluster <id>', 'the cluster ID, if the bucket has backups of several clusters')
    .option('--dry-run', 'show the plan and change nothing')
    .option('--confirm <text>', 'confirm without a prompt; the text is the name of the bucket')
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `
Set the object store with --set workers.backup.s3.KEY=VALUE, as for "quorated restore --from-bucket".
Without --at, the command only lists the minutes in which the most objects were deleted or overwritten.
No version is removed, so you can run the command again after an interruption, or with another time.`,
    )
    .action((options: Options) => runCommand(() => recoverBucket(options)));

const parseTime = (text: string): number => {
  const timeMs = z.iso.datetime({ offset: true }).safeParse(text).success ? Date.parse(text) : Number.NaN;
  // Many stores report whole seconds, so a later change in the same second could appear to be earlier.
  if (timeMs <= Date.now()) return Math.floor(timeMs / 1_000) * 1_000;
  throw new AppError('INVALID_INPUT', {
    message: `--at ${text} is not a time in the past`,
    hint: 'Specify the date, the time with seconds, and the time zone, for example 2026-11-21T03:00:00Z.',
  });
};

const recoverBucket = async (options: Options): Promise<void> => {
  const atMs = options.at === undefined ? null : parseTime(options.at);
  const { s3 } = (await loadConfigFromOptions(options)).config.workers.backup;
  if (s3 === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'no object store was specified',
      hint: 'Use --set workers.backup.s3.KEY=… to set endpoint, bucket, access_key_id, secret_access_key_path and, if used, prefix.',
    });
  const proxySettings = parseProxySettings(readEnvironment());
  const objects = await connectToBucket({ clusterKey: () => null, proxySettings }, s3);
  const bucket = { objects, s3 };
  await (atMs === null ? printChanges(bucket, options) : rollBack(bucket, atMs, options)).finally(objects.close);
};

const printChanges = async ({ objects, s3 }: Bucket, { cluster, json }: Options): Promise<void> => {
  const selection = { prefix: s3.prefix, clusterId: cluster, limit: LISTED_MINUTES };
  const changes = await withInterruptSignal((signal) => listLargestChanges(objects, selection, signal));
  const rows = [
    ['MINUTE', 'WRITTEN', 'OVERWRITTEN', 'DELETED'],
    ...changes.map(({ at, written, overwritten, deleted }) => [at.replace('.000', ''), written, overwritten, deleted]),
  ].map(([minute, ...counts]) => String(minute).padEnd(20) + counts.map((cell) => String(cell).padStart(13)).join(''));
  const advice = 'Nothing was changed. Run the command again with --at and a time before the first unwanted change.';
  process.stdout.write(json ? `${JSON.stringify({ changes })}\n` : `${rows.join('\n')}\n${advice}\n`);
};

const summarizePlan = ({ clusterId, content, steps }: RollbackPlan) => {
  const count = (kind: RollbackStep['kind']): number => steps.filter((step) => step.kind === kind).length;
  return { clusterId, ...content, deleted: count('undelete'), overwritten: count('copy'), newer: count('hide') };
};

const describePlan = (plan: ReturnType<typeof summarizePlan>, atMs: number): string =>
  `Cluster ${plan.clusterId} at ${formatTime(atMs)}: ${pluralize(plan.objects, 'object')}, ${formatBytes(plan.sizeBytes)}
  latest cluster backup by date:    ${plan.latestBackup ?? 'none'}
  VM backups:                       ${plan.vmBackups}
  deleted objects to restore:       ${plan.deleted}
  overwritten objects to restore:   ${plan.overwritten}
  newer objects to mark as deleted: ${plan.newer}
`;

const rollBack = async ({ objects, s3 }: Bucket, atMs: number, options: Options): Promise<void> => {
  const selection = { prefix: s3.prefix, clusterId: options.cluster, atMs };
  const plan = await withInterruptSignal((signal) => planBucketRollback(objects, selection, signal));
  const { steps } = plan;
  const summary = summarizePlan(plan);
  (options.json ? process.stderr : process.stdout).write(describePlan(summary, atMs));
  const isApplied = options.dryRun !== true && steps.length > 0;
  if (isApplied) {
    process.stderr.write('Stop all replicas that use this bucket before you continue.\n');
    await requireConfirmation(options.confirm, s3.bucket);
    await withInterruptSignal((signal) => applySteps(objects, steps, signal));
  }
  const outcome = isApplied
    ? 'The bucket was recovered. If the cluster was lost, continue with "quorated restore --from-bucket".'
    : 'Nothing was changed.';
  process.stdout.write(options.json ? `${JSON.stringify({ ...summary, isApplied })}\n` : `${outcome}\n`);
};

const applySteps = async (objects: ObjectStore, steps: readonly RollbackStep[], signal: AbortSignal): Promise<void> => {
  // Without versions, the plan would consist of permanent deletions.
  if (!(await objects.isVersioned(signal)))
    throw new AppError('CONFLICT', {
      message: 'the bucket was not changed, because it does not have versioning enabled',
      hint: 'If versioning was suspended, enable it and run the command again. A bucket without versions cannot be recovered.',
    });
  let doneCount = 0;
  const onStep = (): void => {
    doneCount += 1;
    if (doneCount % PROGRESS_EVERY_STEPS === 0) process.stderr.write(`${doneCount} of ${steps.length} objects\n`);
  };
  // No cluster runs here that could be suspended, and the user has confirmed the changes.
  await applyBucketRollback(objects, { steps, onStep }, signal as ExternalPass);
};
