/** Before etcd starts: are these data as new as this member had them once? And what this replica tells others about that, while it runs. */
import { AppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import {
  judgeStart,
  type KnownMemberAnswer,
  KnownMemberAnswerSchema,
  newestOf,
} from '@quorate/core/recovery/went-back';
import { DATA_DAMAGED } from '@quorate/etcd/start-failure';
import { skimWal } from '@quorate/etcd/wal';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import { type MemberNotes, openMemberNotes } from './member-notes';

const ASK_MS = 1_500;
const AGAIN_MS = 1_000;
const NOTE_EVERY_MS = 5_000;

type OlderDataHere = Pick<Here, 'client' | 'generation' | 'logger' | 'observer' | 'paths' | 'signal'> & {
  readonly remembered: readonly KnownMember[];
  readonly report: (line: string) => void;
};

export type OlderData = {
  /** Resolves when etcd may start on the data that are here. Throws DATA_DIR_CORRUPT when they are older than they were, and a quorum lives without them. */
  readonly check: (signal: AbortSignal) => Promise<void>;
  /** What a member that is about to start is told of itself. */
  readonly known: (memberId: string) => KnownMemberAnswer;
};

/** Notes what all members tell of themselves until this run ends. */
export const openOlderData = async (here: OlderDataHere): Promise<OlderData> => {
  const { logger, observer, paths, remembered, report } = here;
  const notes = await openMemberNotes(paths.dataDir, here.generation);
  let wentBack = false;
  noteMembers(here, notes);

  const check = async (signal: AbortSignal): Promise<void> => {
    const last = await skimWal(paths.etcdDataDir);
    // Nothing is there yet, or etcd has to say what is wrong with it.
    if (last === null) return;
    const id = last.memberId.toString(16);
    const otherVoters = remembered.filter((member) => member.id !== id && member.role === 'voter');
    const startedAt = systemClock.monotonic();
    for (let isTold = false; ; isTold = true) {
      const others = await askOthers(here, { id, members: otherVoters }, signal);
      const facts = { ownIndex: last.lastIndex, notedIndex: notes.of(id), others, otherVoters: otherVoters.length };
      const verdict = judgeStart({ ...facts, waitedMs: systemClock.monotonic() - startedAt });
      const newest = newestOf(facts.notedIndex, others);
      if (verdict === 'refuse') throw olderData({ ownIndex: last.lastIndex, newest });
      if (verdict === 'start' && newest > last.lastIndex) {
        wentBack = true;
        notes.forget(id);
        logger.warn(
          { lastIndex: String(last.lastIndex), previousIndex: String(newest) },
          "this member's data was reverted to an older state; starting anyway, because the cluster has no quorum without this member",
        );
      }
      if (verdict === 'start') return;
      if (!isTold)
        report(`${wordsOf({ ownIndex: last.lastIndex, newest })}; checking whether the other replicas have quorum`);
      await systemClock.sleep(AGAIN_MS, signal);
    }
  };

  return {
    check,
    known: (memberId) => {
      const { quorum, leaderId } = observer.feed.get();
      return {
        index: notes.of(memberId)?.toString() ?? null,
        hasQuorum: quorum.hasQuorum && leaderId !== null,
        wentBack,
      };
    },
  };
};

const askOthers = async (
  { client }: OlderDataHere,
  { id, members }: { readonly id: string; readonly members: readonly KnownMember[] },
  signal: AbortSignal,
): Promise<readonly KnownMemberAnswer[]> => {
  const ask = async ({ replicaUrl }: KnownMember): Promise<KnownMemberAnswer[]> => {
    if (replicaUrl === null) return [];
    const call = {
      url: replicaUrl,
      method: 'GET',
      path: `/v1/replica/known/${id}`,
      schema: KnownMemberAnswerSchema,
      signal,
      timeoutMs: ASK_MS,
    } as const;
    return client()
      .call(call)
      .then(
        (answer) => [answer],
        () => [],
      );
  };
  const answers = await Promise.all(members.map(ask));
  signal.throwIfAborted();
  return answers.flat();
};

const noteMembers = ({ logger, observer, signal }: OlderDataHere, notes: MemberNotes): void => {
  const note = async (): Promise<void> => {
    const own = observer.etcdStatus();
    if (own !== null) notes.hear(own.memberId.toString(16), own.raftIndex);
    for (const { id } of observer.members()) {
      const heard = observer.heard(id);
      if (heard?.isFresh === true) notes.hear(id, BigInt(heard.status.raftIndex));
    }
    await notes.save();
  };
  runLoop({ name: 'member log position tracking', everyMs: NOTE_EVERY_MS, signal, logger, run: note });
};

type Compared = { readonly ownIndex: bigint; readonly newest: bigint };
const wordsOf = ({ ownIndex, newest }: Compared): string =>
  `this member's data was reverted to an older state: its Raft log ends at index ${ownIndex}, but previously reached index ${newest}`;

const olderData = (compared: Compared): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${wordsOf(compared)} (the host may have been restored from a snapshot, or the data directory was copied)`,
    hint: 'Join this host again. Its data is moved to the set-aside directory and replaced with the complete data from the other replicas.',
    data: {
      reason: DATA_DAMAGED,
      wentBack: true,
      lastEntry: String(compared.ownIndex),
      hadOnce: String(compared.newest),
      permanent: true,
    },
  });
