/**
 * Makes the disk of this replica agree with the records: removes what was deleted, pulls what lacks, compares what it has, and says when a majority has a file.
 * Whole bytes that no name leads to and nobody has deleted get a name again: the records went back in time, and the bytes are in no snapshot.
 */
import { FileNameSchema, type Holdings } from '@quorate/core/api/files';
import { toAppError } from '@quorate/core/errors/app-error';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { Here } from '../../../platform/context';
import { type Answer, hasWhole, isMajority, nobodyHas, type Peers } from './peers';
import type { Held, Shelf } from './shelf';
import type { FileRecord, FilesNow, FilesStore } from './store';

type KeepDeps = Pick<Here, 'clock' | 'logger'> & {
  readonly store: FilesStore;
  readonly shelf: Shelf;
  readonly peers: Peers;
  readonly replica: string;
  /** It reads its own member, and writes nothing. */
  readonly isLearner: () => boolean;
  /** Asks for a turn. */
  readonly wake: () => void;
  /** Asks for one in a while: others are still pulling, and the last of them may die before it says so. */
  readonly later: () => void;
  /** The stored files that this replica has not got, again and again. */
  readonly tellLacking: (lacking: readonly { readonly file: string; readonly why: string }[]) => void;
};

const PROBLEM_CHARS = 300;
/** A replica that has it may be restarting. */
const TOLD_AFTER_MS = 60_000;
/** Between two readings of a damaged copy that is the last. */
const RECONSIDER_MS = 3_600_000;

export const createKeeper = (deps: KeepDeps) => {
  const { shelf, store } = deps;
  // Nobody is told of bytes between the read that condemns them and their removal: they may have been put again meanwhile.
  const inTurn = createOneAtATime();
  const problems = new Map<string, string>();
  let wholeBefore: readonly string[] = [];
  const lacks = createLacks(deps);

  const sweep = async (held: ReadonlyMap<string, Held>, signal: AbortSignal): Promise<void> => {
    const now = await store.read(signal, deps.isLearner());
    for (const sha256 of condemned(held, now)) await shelf.remove(sha256);
  };

  return {
    holdings: async (signal: AbortSignal): Promise<Holdings> => {
      const held = await inTurn(shelf.look, signal);
      if (wholeBefore.some((sha256) => held.get(sha256)?.state !== 'whole')) deps.wake();
      wholeBefore = wholeIn(held);
      return {
        roomBytes: await shelf.roomBytes(),
        held: Object.fromEntries(
          [...held].map(([sha256, { state, bytes }]) => [
            sha256,
            { bytes: state === 'unsure' ? 0 : bytes, isWhole: state === 'whole' },
          ]),
        ),
        problems: Object.fromEntries(problems),
      };
    },
    /** Throws while something lacks, so that it is tried again. */
    turn: async (signal: AbortSignal): Promise<void> => {
      // The disk first: bytes come only after their record.
      const held = await shelf.look();
      wholeBefore = wholeIn(held);
      const now = await store.read(signal, deps.isLearner());
      if (condemned(held, now).length > 0) await inTurn(() => sweep(held, signal), signal);
      const nameless = [...held].find(([sha256, { state }]) => state === 'whole' && isUnknown(sha256, now));
      if (nameless !== undefined && !deps.isLearner()) await nameAgain(deps, { nameless, now }, signal);
      const due = [...held].filter(
        ([sha256, { isDue }]) => isDue && !shelf.isBusy(sha256) && !condemned(held, now).includes(sha256),
      );
      // Few at a time: somebody may be waiting for a new file.
      for (const [sha256, { name }] of due.slice(0, 1)) await shelf.compare(sha256, name ?? '');
      if (due.length > 0) deps.wake();
      const wanted = now.files.filter(({ sha256, row }) => hasWork(row.phase, held.get(sha256)));
      for (const sha256 of problems.keys()) if (!wanted.some((file) => file.sha256 === sha256)) problems.delete(sha256);
      const failures: unknown[] = [];
      for (const file of wanted.toSorted((one, other) => other.row.atMs - one.row.atMs)) {
        try {
          await bring(deps, file, signal);
          problems.delete(file.sha256);
        } catch (error) {
          signal.throwIfAborted();
          problems.set(file.sha256, toAppError(error).message.slice(0, PROBLEM_CHARS));
          failures.push(error);
        }
      }
      await lacks(
        wanted.flatMap((file) =>
          file.row.phase === 'stored' && problems.has(file.sha256)
            ? [{ file, why: problems.get(file.sha256) ?? '' }]
            : [],
        ),
      );
      wholeBefore = wholeIn(await shelf.look());
      if (failures.length > 0) throw failures[0];
    },
  };
};

/** What follows when stored files cannot be pulled: a damaged copy here is looked at once more, and what lasts is told. */
const createLacks = ({ clock, shelf, tellLacking, wake }: KeepDeps) => {
  let known = new Map<string, { readonly sinceMs: number; readAtMs: number }>();
  return async (lacking: readonly { readonly file: FileRecord; readonly why: string }[]): Promise<void> => {
    const nowMs = clock.monotonic();
    known = new Map(
      lacking.map(({ file: { sha256 } }) => [
        sha256,
        known.get(sha256) ?? { sinceMs: nowMs, readAtMs: Number.NEGATIVE_INFINITY },
      ]),
    );
    tellLacking(
      lacking.flatMap(({ file, why }) =>
        nowMs - (known.get(file.sha256)?.sinceMs ?? nowMs) >= TOLD_AFTER_MS ? [{ file: file.name, why }] : [],
      ),
    );
    for (const { file } of lacking) {
      const one = known.get(file.sha256);
      if (one === undefined || nowMs - one.readAtMs < RECONSIDER_MS) continue;
      one.readAtMs = nowMs;
      if (await shelf.reconsider(file.sha256, file.name)) wake();
    }
  };
};

const isThere = (held: Held | undefined): boolean => held?.state === 'whole' || held?.state === 'unsure';
/** One that lies here whole is being uploaded no longer, whatever a restored record says. */
const hasWork = (phase: FileRecord['row']['phase'], held: Held | undefined): boolean =>
  ({ uploading: held?.state === 'whole', copying: true, stored: !isThere(held) })[phase];
const wholeIn = (held: ReadonlyMap<string, Held>): readonly string[] =>
  [...held].flatMap(([sha256, { state }]) => (state === 'whole' ? [sha256] : []));
/** A record that cannot be read may be that of any bytes. */
const isUnnamed = (sha256: string, { files, unreadable }: FilesNow): boolean =>
  unreadable.size === 0 && files.every((file) => file.sha256 !== sha256);
const isUnknown = (sha256: string, now: FilesNow): boolean => isUnnamed(sha256, now) && !now.deleted.has(sha256);

/** Of a mere beginning nobody was told that it is kept. */
const condemned = (held: ReadonlyMap<string, Held>, now: FilesNow): readonly string[] =>
  [...held].flatMap(([sha256, { state }]) =>
    isUnnamed(sha256, now) && (now.deleted.has(sha256) || state === 'part') ? [sha256] : [],
  );

/** One a turn: whatever is written brings the next. */
const nameAgain = async (
  deps: KeepDeps,
  { nameless, now }: { readonly nameless: [string, Held]; readonly now: FilesNow },
  signal: AbortSignal,
) => {
  const [sha256, { bytes: sizeBytes, name: before }] = nameless;
  const isFree = (one: string): boolean =>
    FileNameSchema.safeParse(one).success && now.files.every((file) => file.name !== one);
  const name = [before ?? '', `found-${sha256.slice(0, 12)}-${before}`].find(isFree) ?? `found-${sha256}`;
  const row = {
    v: 1,
    sha256,
    sizeBytes,
    phase: 'copying',
    atMs: Math.round(deps.clock.now()),
    by: `found on ${deps.replica}`,
  } as const;
  if (await deps.store.create({ name, row, seen: now }, { signal }))
    deps.logger.warn({ name, sha256 }, 'recreated the missing record of a file found on disk');
};

const bring = async (deps: KeepDeps, file: FileRecord, signal: AbortSignal): Promise<void> => {
  const { shelf, peers, store } = deps;
  // An upload that brings the same asks for a turn when it ends.
  if (shelf.isBusy(file.sha256)) return;
  if (!isThere((await shelf.heldOf(file.sha256)) ?? undefined)) await pull(deps, file, signal);
  if (file.row.phase === 'stored' || deps.isLearner()) return;
  if (file.row.phase === 'uploading') return void (await store.setPhase(file, 'copying', { signal }));
  if (!isMajority(await peers.answers(signal), (one) => hasWhole(one, file))) return deps.later();
  await store.setPhase(file, 'stored', { signal });
};

const pull = async (deps: KeepDeps, file: FileRecord, signal: AbortSignal): Promise<void> => {
  const { shelf, peers, logger } = deps;
  const { name, sha256, sizeBytes } = file;
  let failure: unknown = nobodyHas(file);
  const source = (peer: Answer) => (from: number, at: AbortSignal) =>
    peers.fetch(peer, { sha256, from, to: sizeBytes }, at);
  for (const peer of (await peers.answers(signal)).filter((one) => !one.isSelf && hasWhole(one, file))) {
    if (shelf.isBusy(sha256)) return;
    try {
      if (await shelf.fill(file, { keepBytes: sizeBytes, source: source(peer) }, signal))
        return logger.info({ name, from: peer.name }, 'copied a file from another replica');
    } catch (error) {
      signal.throwIfAborted();
      failure = error;
    }
  }
  throw failure;
};
