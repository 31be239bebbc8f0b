/**
 * The `maintenance.defragment` job returns the free space in the local member's database to the file system. A member
 * serves no requests while it defragments. Therefore only one member in the cluster defragments at a time, and the
 * leader goes after all other waiting members. The job runs only if the cluster can spare a voter or has just one
 * voter.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';
import type { EtcdLock } from '../../../../platform/store/lock';
import { type DeclaredJobKind, defineJobKind, type JobRun } from '../../../jobs/job-kind';
import type { MaintenanceStore } from '../store';

/** The number of voters, and how many more of them can fail, as this replica sees it. */
export type Votes = { readonly voters: number; readonly toleranceNow: number };
type DefragmentDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'defragment'>;
  readonly store: MaintenanceStore;
  readonly clock: Pick<Clock, 'sleep' | 'monotonic'>;
  readonly votes: () => Votes;
};

/** Defragmenting takes about ten seconds per gigabyte. The lock's TTL is longer than this timeout. */
const DEFRAGMENT_TIMEOUT_MS = 9 * 60_000;
const LOCK_TTL_SECONDS = 600;
const REQUEST_TTL_SECONDS = 30;
const POLL_INTERVAL_MS = 250;
/**
 * The leader waits at least this long for other members to register, because the jobs for all members are enqueued
 * together.
 */
const LEADER_DELAY_MS = 3_000;
const TIMEOUT_MS = 30 * 60_000;

export const defineDefragmentJob = (deps: DefragmentDeps): DeclaredJobKind =>
  defineJobKind({
    kind: 'maintenance.defragment',
    isInternal: true,
    schema: z.strictObject({}),
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    undo: null,
    run: async (_, run) => {
      run.allowFailure('keep');
      const lock = await acquireLock(deps, run);
      try {
        requireSpareVoter(deps.votes());
        await run.commit();
        return await defragment(deps, run);
      } finally {
        await lock.release();
      }
    },
  });

const defragment = async ({ etcd, clock }: DefragmentDeps, { signal, progress, log }: JobRun) => {
  const before = await etcd.status({ signal });
  signal.throwIfAborted();
  progress({ percent: null, message: 'defragments' });
  const startedAt = clock.monotonic();
  // The call ignores the job's signal, because etcd would continue anyway, and the lock must be held until etcd
  // finishes.
  await etcd.defragment({ timeoutMs: DEFRAGMENT_TIMEOUT_MS });
  const tookMs = Math.round(clock.monotonic() - startedAt);
  const after = await etcd.status();
  log(
    `defragmented the database from ${formatBytes(Number(before.dbSizeBytes))} to ${formatBytes(Number(after.dbSizeBytes))} in ${formatElapsed(tookMs)}`,
    'note',
  );
  return {
    member: before.memberId.toString(16),
    bytesBefore: Number(before.dbSizeBytes),
    bytesAfter: Number(after.dbSizeBytes),
    tookMs,
  };
};

/** Registers this member as waiting, and acquires the cluster-wide defragmentation lock when the member may start. */
const acquireLock = async ({ etcd, store, clock, votes }: DefragmentDeps, run: JobRun): Promise<EtcdLock> => {
  const { signal, progress } = run;
  const lockOwner = `${run.id} ${run.attempt} ${run.fence}`;
  requireSpareVoter(votes());
  const localMemberId = (await etcd.status({ signal })).memberId.toString(16);
  const request = await store.registerWaiter(localMemberId, { ttlSeconds: REQUEST_TTL_SECONDS, by: lockOwner }, signal);
  if (request === null)
    throw new AppError('CONFLICT', { message: 'another job is already waiting to defragment this member' });
  const startedAt = clock.monotonic();
  try {
    for (;;) {
      const { busy, waitingMemberIds } = await store.state(signal);
      const isLeader = await isLocalLeader(etcd, signal);
      const isLast =
        waitingMemberIds.every((id) => id === localMemberId) && clock.monotonic() - startedAt >= LEADER_DELAY_MS;
      const mayStart = !busy && (!isLeader || votes().voters <= 1 || isLast);
      const lock = mayStart ? await store.acquireLock({ ttlSeconds: LOCK_TTL_SECONDS, by: lockOwner }, signal) : null;
      if (lock !== null) return lock;
      progress({
        percent: null,
        message: isLeader
          ? 'waiting for the other members to finish defragmenting, because the leader is defragmented last'
          : 'waiting for another member to finish defragmenting',
      });
      await clock.sleep(POLL_INTERVAL_MS, signal);
      if (!(await request.keep(signal)))
        throw new AppError('CONFLICT', { message: 'the job lost its position in the defragmentation queue' });
    }
  } finally {
    await request.release();
  }
};

const isLocalLeader = async (etcd: Pick<EtcdClient, 'status'>, signal: AbortSignal): Promise<boolean> => {
  const { leaderId, memberId } = await etcd.status({ signal });
  return leaderId === memberId;
};

const requireSpareVoter = ({ voters, toleranceNow }: Votes): void => {
  if (voters <= 1 || toleranceNow >= 1) return;
  throw new AppError('MEMBERSHIP_NOT_STABLE', {
    message: 'the cluster would lose quorum while this member is being defragmented',
    hint: 'Start the replicas that are down. The job is retried automatically.',
  });
};
