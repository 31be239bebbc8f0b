/** Before etcd starts: are these data as new as this member had them once? And what this replica tells others about that, while it runs. */
import { AppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import { judgeStart, type KnownMemberAnswer, KnownMemberAnswerSchema, newestOf } from '@quorate/core/recovery/went-back';
import { DATA_DAMAGED } from '../../etcd/start-failure';
import { skimWal } from '../../etcd/wal';
import type { Here } from '../../here';
import { systemClock } from '../../kit/clock';
import { runLoop } from '../../kit/loop';
import { type MemberNotes, openMemberNotes } from './member-notes';

const ASK_MS = 1_500;
const AGAIN_MS = 1_000;
const NOTE_EVERY_MS = 5_000;

type OlderDataHere = Pick<Here, 'client' | 'generation' | 'logger' | 'observer' | 'paths' | 'signal'> & {
  readonly remembered: readonly KnownMember[];
  readonly report: (line: string) => void;
};

export type OlderData = {
  /** Resolves when etcd may start on the data that are here. Throws DATA_DIR_DAMAGED when they are older than they were, and a quorum lives without them. */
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
          { lastEntry: String(last.lastIndex), hadOnce: String(newest) },
          'the data of this member are older than they were; no quorum lives without them',
        );
      }
      if (verdict === 'start') return;
      if (!isTold) report(`${wordsOf({ ownIndex: last.lastIndex, newest })}; waiting to hear whether the others have a quorum`);
      await systemClock.sleep(AGAIN_MS, signal);
    }
  };

  return {
    check,
    known: (memberId) => {
      const { quorum, leaderId } = observer.feed.get();
      return { index: notes.of(memberId)?.toString() ?? null, hasQuorum: quorum.hasQuorum && leaderId !== null, wentBack };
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
    const call = { url: replicaUrl, method: 'GET', path: `/v1/replica/known/${id}`, schema: KnownMemberAnswerSchema, signal, timeoutMs: ASK_MS } as const;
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
  runLoop({ name: 'member notes', everyMs: NOTE_EVERY_MS, signal, logger, run: note });
};

type Compared = { readonly ownIndex: bigint; readonly newest: bigint };
const wordsOf = ({ ownIndex, newest }: Compared): string =>
  `the data of this member went back in time: its log ends at entry ${ownIndex}, and it had entry ${newest} before`;

const olderData = (compared: Compared): AppError =>
  new AppError('DATA_DIR_DAMAGED', {
    message: `${wordsOf(compared)} (a restored snapshot of the machine, or a copied directory)`,
    hint: 'Let this host join again: its data are set aside, and it copies those of the others. They hold all that was written.',
    data: { reason: DATA_DAMAGED, wentBack: true, lastEntry: String(compared.ownIndex), hadOnce: String(compared.newest), permanent: true },
  });
