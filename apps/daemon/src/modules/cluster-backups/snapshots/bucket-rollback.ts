/**
 * Returns a cluster's folders in a versioned bucket to their state at an earlier time, for
 * `quorated backup recover-bucket`. It needs neither the cluster nor its keys, and stores no progress.
 */

import { posix } from 'node:path';
import { planRollback, type RollbackStep } from '@quorate/core/cluster-backups/snapshots/bucket-rollback';
import { isCoordinationObject } from '@quorate/core/cluster-backups/snapshots/object-lock';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { MINUTE_MS } from '@quorate/core/units';
import type { ObjectStore } from '@quorate/host/object-store';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { forEachConcurrently } from './bucket-requests';

/** `prefix` is the configured key prefix. Without `clusterId`, all clusters below the prefix are selected. */
type Selection = { readonly prefix: string; readonly clusterId?: string | undefined };

export type RollbackPlan = {
  readonly clusterId: string;
  /** The steps that change the bucket. */
  readonly steps: RollbackStep[];
  /** What the bucket contains after the rollback. `latestBackup` is the name of a cluster backup. */
  readonly content: { objects: number; sizeBytes: number; vmBackups: number; latestBackup: string | null };
};

/** The changes in one minute. `written` includes the objects that were overwritten. */
export type MinuteOfChanges = { readonly at: string; written: number; overwritten: number; deleted: number };

/** Returns the cluster that an object belongs to. Other data in the bucket is never changed. */
const getClusterId = (key: string, prefix: string): string | undefined =>
  /^([0-9a-f]{16})(\.vms|\.changes)?\/.*[^/]$/.exec(key.slice(prefix.length))?.[1];

/** Returns the minutes in which the most objects were deleted or overwritten, oldest first. */
export const listLargestChanges = async (
  objects: Pick<ObjectStore, 'listVersions'>,
  { prefix, clusterId = '', limit }: Selection & { readonly limit: number },
  signal: AbortSignal,
): Promise<MinuteOfChanges[]> => {
  const minutes = new Map<string, MinuteOfChanges>();
  const count = (timeMs: number, field: 'written' | 'overwritten' | 'deleted'): void => {
    const at = new Date(Math.floor(timeMs / MINUTE_MS) * MINUTE_MS).toISOString();
    const minute = minutes.get(at) ?? { at, written: 0, overwritten: 0, deleted: 0 };
    minute[field] += 1;
    minutes.set(at, minute);
  };
  await objects.listVersions(
    prefix + clusterId,
    ({ key, versions, markers }) => {
      if (getClusterId(key, prefix) === undefined || isCoordinationObject(key)) return;
      for (const { modifiedAtMs } of markers) count(modifiedAtMs, 'deleted');
      for (const { modifiedAtMs } of versions) count(modifiedAtMs, 'written');
      for (const { modifiedAtMs } of versions.slice(0, -1)) count(modifiedAtMs, 'overwritten');
    },
    signal,
  );
  const getLoss = ({ overwritten, deleted }: MinuteOfChanges): number => overwritten + deleted;
  return [...minutes.values()]
    .sort((a, b) => getLoss(b) - getLoss(a) || b.at.localeCompare(a.at))
    .slice(0, limit)
    .sort((a, b) => a.at.localeCompare(b.at));
};

/**
 * Plans the rollback of one cluster to the state just before `atMs`. The bucket is only read.
 *
 * @throws AppError `NOT_FOUND` if no cluster had objects then, `CONFLICT` if several had, and the store's errors.
 */
export const planBucketRollback = async (
  objects: Pick<ObjectStore, 'listVersions'>,
  { prefix, clusterId: selectedId = '', atMs }: Selection & { readonly atMs: number },
  signal: AbortSignal,
): Promise<RollbackPlan> => {
  const plans = new Map<string, RollbackPlan>();
  await objects.listVersions(
    prefix + selectedId,
    (history) => {
      const clusterId = getClusterId(history.key, prefix);
      const step = planRollback(history, atMs);
      if (clusterId === undefined || step === null) return;
      const content = { objects: 0, sizeBytes: 0, vmBackups: 0, latestBackup: null };
      const plan = plans.get(clusterId) ?? { clusterId, steps: [], content };
      plans.set(clusterId, plan);
      addStep(plan, step);
    },
    signal,
  );
  const [plan, ...others] = [...plans.values()].filter(({ content }) => content.objects > 0);
  if (plan === undefined)
    throw new AppError('NOT_FOUND', {
      message: `the bucket has no version of a backup from before ${formatTime(atMs)}`,
      hint: 'Check the time, the bucket and the prefix. Versions whose lock has ended may have been removed.',
    });
  if (others.length === 0) return plan;
  throw new AppError('CONFLICT', {
    message: `the bucket has backups of several clusters: ${[plan, ...others].map(({ clusterId }) => clusterId).join(', ')}`,
    hint: 'Choose a cluster with --cluster. The file name of the recovery kit contains the cluster ID.',
  });
};

const addStep = ({ steps, content }: RollbackPlan, step: RollbackStep): void => {
  if (step.kind !== 'keep') steps.push(step);
  if (step.kind === 'hide') return;
  const name = posix.basename(step.key);
  content.objects += 1;
  content.sizeBytes += step.version.sizeBytes;
  if (posix.basename(posix.dirname(step.key)) === 'quorate' && name.startsWith('manifest-')) content.vmBackups += 1;
  if (parseSnapshotTime(name) !== null && name > (content.latestBackup ?? '')) content.latestBackup = name;
};

/** Applies the steps of a plan, and calls `onStep` after each. Throws the store's errors. */
export const applyBucketRollback = (
  objects: Pick<ObjectStore, 'remove' | 'removeVersion' | 'copyVersion'>,
  { steps, onStep }: { readonly steps: readonly RollbackStep[]; readonly onStep: () => void },
  pass: ExternalPass,
): Promise<void> =>
  forEachConcurrently(steps, async (step) => {
    if (step.kind === 'hide') await objects.remove(step.key, pass);
    if (step.kind === 'copy') await objects.copyVersion(step.key, step.version, pass);
    if (step.kind === 'undelete')
      try {
        for (const id of step.markerIds) await objects.removeVersion(step.key, id, pass);
      } catch (error) {
        // The access key may not delete versions, or the attacker has locked the marker, which SeaweedFS allows.
        if (!isAppError(error, 'OBJECT_STORE_DENIED')) throw error;
        await objects.copyVersion(step.key, step.version, pass);
      }
    onStep();
  });
