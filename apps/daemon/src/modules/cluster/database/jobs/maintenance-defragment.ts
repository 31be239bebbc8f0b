/**
 * `maintenance.defragment`: gives the free space in the database of one member, that of the replica it runs on, back to the file system. The
 * member serves nothing meanwhile. So it is one member at a time in the whole cluster, the leader after all others that wait for it, and only
 * where the cluster does without this one: with one voter to spare, or where there is only one anyway.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';
import type { Held } from '../../../../platform/store/held-key';
import { anyKind, type DeclaredJobKind, type JobRun } from '../../../jobs/job-kind';
import type { MaintenanceStore } from '../store';

/** Votes of the cluster as this replica sees them. */
export type Votes = { readonly voters: number; readonly toleranceNow: number };
type DefragmentDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'defragment'>;
  readonly store: MaintenanceStore;
  readonly clock: Pick<Clock, 'sleep' | 'monotonic'>;
  readonly votes: () => Votes;
};

/** A gigabyte takes some ten seconds; the lock outlives the call. */
const CALL_MS = 9 * 60_000;
const LOCK_SECONDS = 600;
const WISH_SECONDS = 30;
const LOOK_MS = 250;
/** The leader waits at least this long for others to say that they wait too: jobs for all members are enqueued together. */
const LEADER_PATIENCE_MS = 3_000;
const TIMEOUT_MS = 30 * 60_000;

export const defragmentKind = (deps: DefragmentDeps): DeclaredJobKind =>
  anyKind({
    kind: 'maintenance.defragment',
    isInward: true,
    schema: z.strictObject({}),
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    run: async (_, run) => {
      const lock = await takeTurn(deps, run);
      try {
        requireSpare(deps.votes());
        return await defragment(deps, run);
      } finally {
        await lock.release();
      }
    },
  });

const defragment = async ({ etcd, clock }: DefragmentDeps, { signal, progress, log }: JobRun) => {
  const before = await etcd.status({ signal });
  signal.throwIfAborted();
  progress({ percent: null, words: 'defragments' });
  const startedAt = clock.monotonic();
  // Not ended with the job: etcd would go on all the same, and the lock must last as long.
  await etcd.defragment({ timeoutMs: CALL_MS });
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

/** Waits until it is this member's turn; the lock is then ours. */
const takeTurn = async ({ etcd, store, clock, votes }: DefragmentDeps, run: JobRun): Promise<Held> => {
  const { signal, progress } = run;
  const by = `${run.id} ${run.attempt} ${run.fence}`;
  requireSpare(votes());
  const own = (await etcd.status({ signal })).memberId.toString(16);
  const wish = await store.wish(own, { ttlSeconds: WISH_SECONDS, by }, signal);
  if (wish === null)
    throw new AppError('CONFLICT', { message: 'another job is already waiting to defragment this member' });
  const startedAt = clock.monotonic();
  try {
    for (;;) {
      const { busy, wishes } = await store.state(signal);
      const isLeader = await leads(etcd, signal);
      const isLast = wishes.every((id) => id === own) && clock.monotonic() - startedAt >= LEADER_PATIENCE_MS;
      const mayBegin = !busy && (!isLeader || votes().voters <= 1 || isLast);
      const lock = mayBegin ? await store.begin({ ttlSeconds: LOCK_SECONDS, by }, signal) : null;
      if (lock !== null) return lock;
      progress({
        percent: null,
        words: isLeader
          ? 'waiting for the other members to finish defragmenting, because the leader is defragmented last'
          : 'waiting for another member to finish defragmenting',
      });
      await clock.sleep(LOOK_MS, signal);
      if (!(await wish.keep(signal)))
        throw new AppError('CONFLICT', { message: 'the job lost its position in the defragmentation queue' });
    }
  } finally {
    await wish.release();
  }
};

const leads = async (etcd: Pick<EtcdClient, 'status'>, signal: AbortSignal): Promise<boolean> => {
  const { leaderId, memberId } = await etcd.status({ signal });
  return leaderId === memberId;
};

const requireSpare = ({ voters, toleranceNow }: Votes): void => {
  if (voters <= 1 || toleranceNow >= 1) return;
  throw new AppError('MEMBERSHIP_NOT_STABLE', {
    message: 'the cluster would lose quorum while this member is being defragmented',
    hint: 'Start the replicas that are down. The job is retried automatically.',
  });
};
