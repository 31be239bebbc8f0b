/**
 * Detects members with corrupt data by comparing hashes. etcd silently serves a value that was altered on disk, and its
 * built-in periodic check blocks all writes in the cluster when it finds a mismatch. Instead, the leader requests each
 * voter's hash at one revision, and marks a member as corrupt only if it differs from the majority in several rounds.
 *
 * This file only writes the mark. The marked replica stops its own etcd (`fence.ts`), and `rebuild.ts` repairs it.
 */
import {
  compareHashes,
  confirmVerdicts,
  formatHash,
  type HashVerdict,
  type MemberHash,
} from '@quorate/core/cluster/hash-vote';
import type { Member } from '@quorate/core/cluster/member';
import type { RecordEvent } from '@quorate/core/events/event';
import type { EtcdClient, KvHash } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { CorruptStore } from './store';

export type CheckDeps = {
  readonly etcd: Pick<EtcdClient, 'status' | 'memberList'>;
  readonly store: Pick<CorruptStore, 'list' | 'mark' | 'clear'>;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly logger: Logger;
  readonly replica: string;
  readonly recordEvent: RecordEvent;
  readonly members: () => readonly Member[];
  /** Requests the hash of a voter's data at a revision. The voter can be the local member. */
  readonly getHash: (
    member: Member,
    revision: bigint,
    signal: AbortSignal,
  ) => Promise<Pick<KvHash, 'hash' | 'compactRevision'>>;
};

/** A compaction between two responses can cause a mismatch in one round, so a mismatch must repeat to count. */
const MAX_ROUNDS = 3;
const ROUND_DELAY_MS = 700;
/** A member that lags further does not have the revision yet, and is already busy catching up. */
const MAX_LAG_ENTRIES = 1_000;
/** Requests are retried because the latest revision may not have reached a follower yet. */
const MAX_ATTEMPTS = 5;
const RETRY_DELAY_MS = 200;

/**
 * Compares the voters' hashes once and marks corrupt members.
 * @returns The verdict, or null if this replica is not the leader or fewer than two voters can be compared.
 */
export const checkHashes = async (deps: CheckDeps, signal: AbortSignal): Promise<HashVerdict | null> => {
  const { leaderId, memberId } = await deps.etcd.status({ signal });
  if (leaderId !== memberId) return null;
  const markedIds = await pruneMarks(deps, signal);
  const voters = deps.members().filter(({ role }) => role === 'voter');
  const candidates = voters.filter(
    ({ id, phase, lagEntries }) => phase === 'ready' && (lagEntries ?? 0) <= MAX_LAG_ENTRIES && !markedIds.includes(id),
  );
  if (candidates.length < 2) return null;
  const rounds: HashVerdict[] = [];
  let revision = 0n;
  do {
    if (rounds.length > 0) await deps.clock.sleep(ROUND_DELAY_MS, signal);
    ({ revision } = await deps.etcd.status({ signal }));
    rounds.push(compareHashes(voters.length, await collectHashes(deps, { candidates, revision }, signal)));
  } while (rounds.at(-1)?.kind !== 'same' && rounds.length < MAX_ROUNDS);
  const verdict = confirmVerdicts(rounds);
  if (verdict.kind === 'split')
    deps.logger.error(
      { revision: revision.toString(), hashes: formatHashes(verdict.hashes) },
      'etcd members have inconsistent data, and no majority agrees on one hash',
    );
  if (verdict.kind === 'minority')
    for (const wrong of verdict.wrong) await markCorrupt(deps, { wrong, right: verdict.right, revision }, signal);
  return verdict;
};

const collectHashes = async (
  deps: CheckDeps,
  { candidates, revision }: { candidates: readonly Member[]; revision: bigint },
  signal: AbortSignal,
): Promise<MemberHash[]> => {
  const hashes: MemberHash[] = [];
  // Hash one member at a time. A member applies no writes while it hashes (about a second per gigabyte), and clients
  // can write through another member in the meantime.
  for (const member of candidates)
    hashes.push(...[await fetchHash(deps, { member, revision }, signal)].filter((result) => result !== null));
  return hashes;
};

/**
 * Requests one member's hash, with retries. Returns null if the member does not respond or has not reached the
 * revision.
 */
const fetchHash = async (
  deps: CheckDeps,
  { member, revision }: { member: Member; revision: bigint },
  signal: AbortSignal,
): Promise<MemberHash | null> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      const { hash, compactRevision } = await deps.getHash(member, revision, signal);
      return { id: member.id, name: member.name, hash, compactRevision: compactRevision.toString() };
    } catch (error) {
      signal.throwIfAborted();
      if (attempt < MAX_ATTEMPTS) await deps.clock.sleep(RETRY_DELAY_MS, signal);
      else {
        deps.logger.info({ err: error, name: member.name }, "failed to compute the hash of an etcd member's data");
        return null;
      }
    }
  }
};

type Mismatch = { readonly wrong: MemberHash; readonly right: readonly MemberHash[]; readonly revision: bigint };

const markCorrupt = async (
  deps: CheckDeps,
  { wrong, right, revision }: Mismatch,
  signal: AbortSignal,
): Promise<void> => {
  const record = {
    v: 1 as const,
    memberId: wrong.id,
    name: wrong.name,
    revision: revision.toString(),
    hash: formatHash(wrong.hash),
    majorityHash: formatHash(right[0]?.hash ?? 0),
    majority: right.map((member) => member.name),
    foundAtMs: deps.clock.now(),
    foundBy: deps.replica,
  };
  if (!(await deps.store.mark(record, { signal }))) return;
  deps.logger.error(record, "an etcd member's data is inconsistent with the majority");
  const detail = `The member's data hash at revision ${record.revision} is ${record.hash}, but the hash on ${record.majority.join(', ')} is ${record.majorityHash}`;
  deps.recordEvent({ type: 'member.corrupt', subject: wrong.name, detail });
};

/** Deletes the marks of members that have been removed, and returns the IDs of the members that are still marked. */
const pruneMarks = async ({ etcd, store }: CheckDeps, signal: AbortSignal): Promise<readonly string[]> => {
  const records = await store.list({ signal });
  if (records.length === 0) return [];
  const memberIds = (await etcd.memberList({ signal })).map(({ id }) => id.toString(16));
  for (const { memberId } of records) if (!memberIds.includes(memberId)) await store.clear(memberId, { signal });
  return records.map(({ memberId }) => memberId).filter((id) => memberIds.includes(id));
};

const formatHashes = (hashes: readonly MemberHash[]) =>
  Object.fromEntries(hashes.map(({ name: memberName, hash }) => [memberName, formatHash(hash)]));
