/**
 * Detects, before etcd starts, that this member's data was reverted to an older state, for example by a host snapshot.
 * While the replica runs, it also tracks the log positions of the other members so that they can run the same check.
 */

import {
  decideStart,
  highestKnownIndex,
  type KnownMemberResponse,
  KnownMemberResponseSchema,
} from '@quorate/core/cluster-restore/recovery/stale-data';
import { AppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import { DATA_CORRUPT_REASON } from '@quorate/etcd/start-failure';
import { skimWal } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { type MemberLogPositions, openMemberLogPositions } from './member-log-positions';

const REQUEST_TIMEOUT_MS = 1_500;
const RETRY_DELAY_MS = 1_000;
const RECORD_INTERVAL_MS = 5_000;

type StaleDataContext = Pick<ServiceContext, 'client' | 'generation' | 'logger' | 'observer' | 'paths' | 'signal'> & {
  readonly cachedMembers: readonly KnownMember[];
  readonly report: (line: string) => void;
};

/** The startup check for reverted data, and the responder for the same check on other members. */
export type StaleDataCheck = {
  /**
   * Resolves when etcd may start with the local data.
   *
   * @throws AppError `DATA_DIR_CORRUPT` if the data was reverted and the cluster has quorum without this member.
   */
  readonly check: (signal: AbortSignal) => Promise<void>;
  /** Returns what this replica knows about a member that is about to start. */
  readonly describeMember: (memberId: string) => KnownMemberResponse;
};

/** Creates the stale data check, and records the log positions of all members until the context's signal is aborted. */
export const startStaleDataCheck = async (context: StaleDataContext): Promise<StaleDataCheck> => {
  const { logger, observer, paths, cachedMembers, report } = context;
  const positions = await openMemberLogPositions(paths.dataDir, context.generation);
  let wasReverted = false;
  trackLogPositions(context, positions);

  const check = async (signal: AbortSignal): Promise<void> => {
    const walEnd = await skimWal(paths.etcdDataDir);
    // Either there is no log yet, or the log is unreadable and etcd will report the problem itself.
    if (walEnd === null) return;
    // The ID is zero if the start of the segment is unreadable.
    if (walEnd.clusterId !== 0n) positions.setEtcdCluster(walEnd.clusterId);
    const id = walEnd.memberId.toString(16);
    const otherVoters = cachedMembers.filter((member) => member.id !== id && member.role === 'voter');
    const startedAt = systemClock.monotonic();
    for (let hasReported = false; ; hasReported = true) {
      const others = await queryOtherVoters(context, { id, members: otherVoters }, signal);
      const facts = {
        ownIndex: walEnd.lastIndex,
        notedIndex: positions.get(id),
        others,
        otherVoters: otherVoters.length,
      };
      const verdict = decideStart({ ...facts, waitedMs: systemClock.monotonic() - startedAt });
      const newest = highestKnownIndex(facts.notedIndex, others);
      if (verdict === 'refuse') throw staleDataError({ ownIndex: walEnd.lastIndex, newest });
      if (verdict === 'start' && newest > walEnd.lastIndex) {
        wasReverted = true;
        positions.forget(id);
        logger.warn(
          { lastIndex: String(walEnd.lastIndex), previousIndex: String(newest) },
          "this member's data was reverted to an older state; starting anyway, because the cluster has no quorum without this member",
        );
      }
      if (verdict === 'start') return;
      if (!hasReported)
        report(
          `${describeRevertedData({ ownIndex: walEnd.lastIndex, newest })}; checking whether the other replicas have quorum`,
        );
      await systemClock.sleep(RETRY_DELAY_MS, signal);
    }
  };

  return {
    check,
    describeMember: (memberId) => {
      const { quorum, leaderId } = observer.feed.get();
      return {
        index: positions.get(memberId)?.toString() ?? null,
        hasQuorum: quorum.hasQuorum && leaderId !== null,
        hasStaleData: wasReverted,
      };
    },
  };
};

const queryOtherVoters = async (
  { client }: StaleDataContext,
  { id, members }: { readonly id: string; readonly members: readonly KnownMember[] },
  signal: AbortSignal,
): Promise<readonly KnownMemberResponse[]> => {
  const query = async ({ replicaUrl }: KnownMember): Promise<KnownMemberResponse[]> => {
    if (replicaUrl === null) return [];
    const call = {
      url: replicaUrl,
      method: 'GET',
      path: `/v1/replica/known/${id}`,
      schema: KnownMemberResponseSchema,
      signal,
      timeoutMs: REQUEST_TIMEOUT_MS,
    } as const;
    return client()
      .call(call)
      .then(
        (response) => [response],
        () => [],
      );
  };
  const responses = await Promise.all(members.map(query));
  signal.throwIfAborted();
  return responses.flat();
};

const trackLogPositions = ({ logger, observer, signal }: StaleDataContext, positions: MemberLogPositions): void => {
  const recordPositions = async (): Promise<void> => {
    const localStatus = observer.etcdStatus();
    if (localStatus !== null) {
      positions.setEtcdCluster(localStatus.clusterId);
      positions.record(localStatus.memberId.toString(16), localStatus.raftIndex);
    }
    for (const { id } of observer.members()) {
      const contact = observer.getPeerReport(id);
      if (contact?.isFresh === true) positions.record(id, BigInt(contact.status.raftIndex));
    }
    await positions.save();
  };
  const pause = { until: observer.changes };
  runLoop({
    name: 'member log position tracking',
    everyMs: RECORD_INTERVAL_MS,
    pause,
    signal,
    logger,
    run: recordPositions,
  });
};

type IndexComparison = { readonly ownIndex: bigint; readonly newest: bigint };
const describeRevertedData = ({ ownIndex, newest }: IndexComparison): string =>
  `this member's data was reverted to an older state: its Raft log ends at index ${ownIndex}, but previously reached index ${newest}`;

const staleDataError = (comparison: IndexComparison): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${describeRevertedData(comparison)} (the host may have been restored from a snapshot, or the data directory was copied)`,
    hint: 'Join this host again. Its data is moved to the set-aside directory and replaced with the complete data from the other replicas.',
    data: {
      reason: DATA_CORRUPT_REASON,
      hasStaleData: true,
      lastEntry: String(comparison.ownIndex),
      hadOnce: String(comparison.newest),
      permanent: true,
    },
  });
