/**
 * Compares what the members hold. etcd serves a value that was changed on disk without a word, and its own periodic check stops every write of the
 * cluster when it finds it. Here the leader asks each voter for the hash of its records at one revision; only who is alone against a majority, in
 * several rounds, is named.
 *
 * Owns: the comparison and the row that names a member. Never: stops anything (`fence.ts` on the member itself does) or repairs.
 */
import {
  confirmVerdicts,
  type HashVerdict,
  hashText,
  judgeHashes,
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
  /** Of a voter, this one included. */
  readonly hashOf: (
    member: Member,
    revision: bigint,
    signal: AbortSignal,
  ) => Promise<Pick<KvHash, 'hash' | 'compactRevision'>>;
};

/** A compaction between two answers makes them differ once, and not again. */
const ROUNDS = 3;
const PAUSE_MS = 700;
/** A member that is further behind has not got the revision; one that catches up reads and writes enough already. */
const MAX_LAG = 1_000;
/** What is written a moment ago is still on its way to a follower. */
const TRIES = 5;
const TRY_PAUSE_MS = 200;

/** One turn. Resolves to what was found; null where this replica does not lead, or there is nobody to compare with. */
export const checkHashes = async (deps: CheckDeps, signal: AbortSignal): Promise<HashVerdict | null> => {
  const { leaderId, memberId } = await deps.etcd.status({ signal });
  if (leaderId !== memberId) return null;
  const known = await forgetGone(deps, signal);
  const voters = deps.members().filter(({ role }) => role === 'voter');
  const asked = voters.filter(
    ({ id, phase, lagEntries }) => phase === 'ready' && (lagEntries ?? 0) <= MAX_LAG && !known.includes(id),
  );
  if (asked.length < 2) return null;
  const rounds: HashVerdict[] = [];
  let revision = 0n;
  do {
    if (rounds.length > 0) await deps.clock.sleep(PAUSE_MS, signal);
    ({ revision } = await deps.etcd.status({ signal }));
    rounds.push(judgeHashes(voters.length, await hashesOf(deps, { asked, revision }, signal)));
  } while (rounds.at(-1)?.kind !== 'same' && rounds.length < ROUNDS);
  const verdict = confirmVerdicts(rounds);
  if (verdict.kind === 'split')
    deps.logger.error(
      { revision: revision.toString(), hashes: textsOf(verdict.hashes) },
      'etcd members have inconsistent data, and no majority agrees on one hash',
    );
  if (verdict.kind === 'minority')
    for (const wrong of verdict.wrong) await name(deps, { wrong, right: verdict.right, revision }, signal);
  return verdict;
};

const hashesOf = async (
  deps: CheckDeps,
  { asked, revision }: { asked: readonly Member[]; revision: bigint },
  signal: AbortSignal,
): Promise<MemberHash[]> => {
  const answers: MemberHash[] = [];
  // One after the other: a member applies nothing while it hashes, a gigabyte takes it a second, and whoever writes goes through another one meanwhile.
  for (const member of asked)
    answers.push(...[await hashOf(deps, { member, revision }, signal)].filter((answer) => answer !== null));
  return answers;
};

/** Null: it did not answer, or has not got so far. */
const hashOf = async (
  deps: CheckDeps,
  { member, revision }: { member: Member; revision: bigint },
  signal: AbortSignal,
): Promise<MemberHash | null> => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      const { hash, compactRevision } = await deps.hashOf(member, revision, signal);
      return { id: member.id, name: member.name, hash, compactRevision: compactRevision.toString() };
    } catch (error) {
      signal.throwIfAborted();
      if (attempt < TRIES) await deps.clock.sleep(TRY_PAUSE_MS, signal);
      else {
        deps.logger.info({ err: error, name: member.name }, "failed to compute the hash of an etcd member's data");
        return null;
      }
    }
  }
};

type Finding = { readonly wrong: MemberHash; readonly right: readonly MemberHash[]; readonly revision: bigint };

const name = async (deps: CheckDeps, { wrong, right, revision }: Finding, signal: AbortSignal): Promise<void> => {
  const row = {
    v: 1 as const,
    memberId: wrong.id,
    name: wrong.name,
    revision: revision.toString(),
    hash: hashText(wrong.hash),
    majorityHash: hashText(right[0]?.hash ?? 0),
    majority: right.map((one) => one.name),
    foundAtMs: deps.clock.now(),
    foundBy: deps.replica,
  };
  if (!(await deps.store.mark(row, { signal }))) return;
  deps.logger.error(row, "an etcd member's data is inconsistent with the majority");
  const detail = `The member's data hash at revision ${row.revision} is ${row.hash}, but the hash on ${row.majority.join(', ')} is ${row.majorityHash}`;
  deps.recordEvent({ type: 'member.corrupt', subject: wrong.name, detail });
};

/** Ids of members that are named already; the rows of those that were removed go. */
const forgetGone = async ({ etcd, store }: CheckDeps, signal: AbortSignal): Promise<readonly string[]> => {
  const rows = await store.list({ signal });
  if (rows.length === 0) return [];
  const present = (await etcd.memberList({ signal })).map(({ id }) => id.toString(16));
  for (const { memberId } of rows) if (!present.includes(memberId)) await store.clear(memberId, { signal });
  return rows.map(({ memberId }) => memberId).filter((id) => present.includes(id));
};

const textsOf = (hashes: readonly MemberHash[]) =>
  Object.fromEntries(hashes.map(({ name: of, hash }) => [of, hashText(hash)]));
