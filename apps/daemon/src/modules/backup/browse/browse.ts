/**
 * Looks into snapshots: records by kind and one by one, what differs from the live store or another snapshot, and which snapshot still has a record.
 * Reads, and never writes; a snapshot that lies on another replica is named, not fetched.
 */
import type {
  CompareRecordInput,
  CompareRecordOutput,
  DiffSnapshotInput,
  DiffSnapshotOutput,
  LastSeenInput,
  LastSeenOutput,
  ListRecordKindsOutput,
  ListRecordsInput,
  ListRecordsOutput,
  RecordHead,
  RecordKind,
  ShowRecordOutput,
} from '@quorate/core/api/browse';
import { compareFields } from '@quorate/core/browse/compare-fields';
import { familyOf, isInternal, kindOf } from '@quorate/core/browse/kinds';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { countKinds } from '../../../platform/store/key-families';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { pathOf, walkRecords } from '../../../platform/store/walk-records';
import { describeRecord, headOf, hiddenChange, readValue } from './describe-record';
import { parseDiffCursor, writeDiffCursor } from './diff-cursor';
import { diffSides } from './diff-sides';
import type { SnapshotFile } from './opened-snapshots';
import {
  LIVE,
  openedSide,
  type ReadableSide,
  readRecord,
  type SidesDeps,
  shownSide,
  withSide,
  withSides,
} from './sides';

export type BrowseDeps = SidesDeps & {
  readonly clock: Clock;
  readonly formProblemOf: RecordCheck;
  /** Names of all snapshots that any replica has, newest first. */
  readonly names: (signal: AbortSignal) => Promise<readonly string[]>;
  /** What is known of a file without opening it: its records by kind; null: nothing. */
  readonly counted: (
    file: string,
  ) => Promise<{ readonly revision: string; readonly kinds: Readonly<Record<string, number>> } | null>;
};

/** How long a list of kinds waits for their sizes, which a small snapshot has by then. */
const SIZES_MS = 300;

export type Browse = ReturnType<typeof createBrowse>;

export const createBrowse = (deps: BrowseDeps) => {
  /** By the etcd of an open snapshot: they go together. */
  const measured = new WeakMap<object, Promise<ReadonlyMap<string, KindSizes> | null>>();
  const sizesOf = (side: ReadableSide) => {
    const known = measured.get(side.etcd) ?? measureKinds(side, new AbortController().signal).catch(() => null);
    measured.set(side.etcd, known);
    return known;
  };
  const within = { clock: deps.clock };
  const openSoon = createOpenSoon(deps);
  /** The first look need not wait until the snapshot is open, where its records were counted before. */
  const atOnce = async (name: string, signal: AbortSignal): Promise<ListRecordKindsOutput | null> => {
    const { file } = await deps.find(name, signal);
    const counted = file === null || deps.opened.isOpen(file) ? null : await deps.counted(file);
    if (counted === null || file === null) return null;
    openSoon({ name, file });
    return {
      snapshot: { name, revision: counted.revision },
      kinds: Object.entries(counted.kinds).map(([kind, records]) => shownKind(kind, { records, bytes: null })),
    };
  };

  return {
    kinds: async (name: string, signal: AbortSignal): Promise<ListRecordKindsOutput> =>
      (await atOnce(name, signal)) ??
      withSide(deps, { name, signal }, async (side) => {
        const sizes = await Promise.race([sizesOf(side), deps.clock.sleep(SIZES_MS, signal).then(() => null)]);
        const counts = await countKinds(side.etcd, side.revision, signal);
        const kinds = [...counts].map(([kind, records]) =>
          shownKind(kind, { records, bytes: sizes?.get(kind)?.bytes ?? null }),
        );
        return { snapshot: shownSide(side), kinds };
      }),

    list: ({ name, ...wish }: ListRecordsInput, signal: AbortSignal): Promise<ListRecordsOutput> =>
      withSide(deps, { name, signal }, (side) => listRecords(side, wish, { ...within, signal })),

    /** Throws NOT_FOUND when it is not there. */
    show: (
      { name, path }: { name: string; path: string },
      options: { secrets: boolean; signal: AbortSignal },
    ): Promise<ShowRecordOutput> =>
      withSide(deps, { name, signal: options.signal }, async (side) => {
        const kv = await readRecord(side, path, options.signal);
        if (kv === null)
          throw new AppError('NOT_FOUND', {
            message: `record ${path} does not exist in ${name}`,
            data: { name, path },
          });
        return { snapshot: shownSide(side), record: describeRecord(kv, options, deps.formProblemOf) };
      }),

    diff: async (
      { name, against, cursor, ...wish }: DiffSnapshotInput,
      signal: AbortSignal,
    ): Promise<DiffSnapshotOutput> => {
      const askedAt = deps.clock.monotonic();
      const { after, liveRevision } = parseDiffCursor(cursor, against === LIVE);
      return withSides(deps, { names: [name, against], liveRevision, signal }, async ([before, other]) => {
        const sides = bothOf(before, other);
        const { last, ...found } = await diffSides(sides, { ...wish, after }, { ...within, askedAt, signal }).catch(
          explainCompacted,
        );
        const nextCursor =
          last === null
            ? null
            : writeDiffCursor({ after: last, liveRevision: against === LIVE ? sides[1].revision : null });
        return { before: shownSide(sides[0]), after: shownSide(sides[1]), ...found, nextCursor };
      });
    },

    /** Throws NOT_FOUND when neither has it. */
    compare: ({ name, against, path }: CompareRecordInput, signal: AbortSignal): Promise<CompareRecordOutput> =>
      withSides(deps, { names: [name, against], signal }, async ([before, after]) => {
        const sides = bothOf(before, after);
        const [one, other] = await Promise.all([
          readRecord(sides[0], path, signal),
          readRecord(sides[1], path, signal),
        ]);
        if (one === null && other === null)
          throw new AppError('NOT_FOUND', {
            message: `record ${path} does not exist in ${name} or ${against}`,
            data: { path },
          });
        return {
          before: shownSide(sides[0]),
          after: shownSide(sides[1]),
          ...compareRecords(one, other, deps.formProblemOf),
        };
      }),

    lastSeen: (input: LastSeenInput, signal: AbortSignal): Promise<LastSeenOutput> => lastSeen(deps, input, signal),
  };
};

/** Opens what was looked at, for what is asked next. Why that failed is told to whoever looks again. */
const createOpenSoon = (deps: SidesDeps) => {
  const failures = new Map<string, unknown>();
  const underWay = new Set<string>();
  return ({ name, file }: SnapshotFile): void => {
    const failure = failures.get(file);
    failures.delete(file);
    if (failure !== undefined) throw failure;
    if (underWay.has(file)) return;
    underWay.add(file);
    withSide(deps, { name, signal: new AbortController().signal }, async () => undefined)
      .catch((error: unknown) => failures.set(file, error))
      .finally(() => underWay.delete(file));
  };
};

const bothOf = (
  before: ReadableSide | undefined,
  after: ReadableSide | undefined,
): readonly [ReadableSide, ReadableSide] => [openedSide(before), openedSide(after)];

/** Secrets that differ are told by name, as redacted on both sides. */
const compareRecords = (
  before: KeyValue | null,
  after: KeyValue | null,
  formProblemOf: RecordCheck,
): Pick<CompareRecordOutput, 'records' | 'fields'> => {
  const shown = (kv: KeyValue | null) => kv && describeRecord(kv, { secrets: false }, formProblemOf);
  const records = { before: shown(before), after: shown(after) };
  const raw = (kv: KeyValue | null) => (kv === null ? undefined : readValue(kv.value).value);
  const path = records.before?.path ?? records.after?.path ?? '';
  return { records, fields: compareFields(raw(before), raw(after)).map((change) => hiddenChange(path, change)) };
};

/** The live store forgets its history after an hour. */
const explainCompacted = (error: unknown): never => {
  if (isAppError(error) && error.data.etcd === 'compacted')
    throw new AppError('STALE_EDIT', {
      message: 'this comparison has expired, because etcd has compacted the revision at which it started',
      hint: 'Restart the comparison without a cursor.',
      cause: error,
    });
  throw error;
};

type KindSizes = { readonly records: number; readonly bytes: number };

/** Reads everything once and adds it up by kind; a page of records is all that it holds. */
const measureKinds = async (side: ReadableSide, signal: AbortSignal): Promise<ReadonlyMap<string, KindSizes>> => {
  const kinds = new Map<string, { records: number; bytes: number }>();
  for await (const page of walkRecords(side.etcd, { prefix: '', revision: side.revision }, signal)) {
    for (const { key, value } of page) {
      const kind = kindOf(pathOf(key));
      const sizes = kinds.get(kind) ?? { records: 0, bytes: 0 };
      kinds.set(kind, sizes);
      sizes.records += 1;
      sizes.bytes += Buffer.byteLength(key) + value.length;
    }
  }
  return kinds;
};

/** Kinds as they are listed. */
const shownKind = (kind: string, sizes: { readonly records: number; readonly bytes: number | null }): RecordKind => ({
  kind,
  family: familyOf(kind === 'other' ? 'other:' : kind),
  ...sizes,
  isInternal: isInternal(kind),
});

/** A search that finds little answers with what it has, and where to go on, before its caller loses patience. */
const SEARCH_MS = 2_000;

/** Records below a prefix in the order of their keys. The cursor is the path of the record that was looked at last. */
const listRecords = async (
  side: ReadableSide,
  { prefix, text, limit, cursor }: Omit<ListRecordsInput, 'name'>,
  { clock, signal }: { readonly clock: Pick<Clock, 'monotonic'>; readonly signal: AbortSignal },
): Promise<ListRecordsOutput> => {
  const until = clock.monotonic() + SEARCH_MS;
  const records: RecordHead[] = [];
  let searched = 0;
  const end = (nextCursor: string | null): ListRecordsOutput => ({
    snapshot: shownSide(side),
    records,
    searched,
    nextCursor,
  });
  for await (const page of walkRecords(side.etcd, { prefix, after: cursor, revision: side.revision }, signal)) {
    for (const kv of page) {
      const path = pathOf(kv.key);
      searched += 1;
      if (text === undefined || path.includes(text)) records.push(headOf(kv));
      if (records.length >= limit) return end(path);
    }
    const last = page.at(-1);
    if (last !== undefined && clock.monotonic() > until) return end(pathOf(last.key));
  }
  return end(null);
};

type Outcome = LastSeenOutput['searched'][number]['outcome'];

/**
 * From the named snapshot back to older ones, one by one: a record may have come and gone more than once, so that halving the list would find some
 * other one. Stops at the first that has it.
 */
const lastSeen = async (
  deps: SidesDeps & { readonly names: (signal: AbortSignal) => Promise<readonly string[]> },
  { name, path, limit }: LastSeenInput,
  signal: AbortSignal,
): Promise<LastSeenOutput> => {
  const older = (await deps.names(signal)).filter((one) => one <= name);
  const searched: LastSeenOutput['searched'] = [];
  let opened = 0;
  for (const [at, one] of older.entries()) {
    const nextName = older[at + 1] ?? null;
    const look = await lookInto(deps, { name: one, path }, signal);
    searched.push({ name: one, outcome: look.outcome });
    if (look.record !== null) return { found: { name: one, record: look.record }, searched, nextName };
    if (look.outcome !== 'elsewhere') opened += 1;
    if (opened >= limit) return { found: null, searched, nextName };
  }
  return { found: null, searched, nextName: null };
};

const lookInto = async (
  deps: SidesDeps,
  { name, path }: { readonly name: string; readonly path: string },
  signal: AbortSignal,
) => {
  const none = (outcome: Outcome) => ({ outcome, record: null });
  try {
    return await withSides(deps, { names: [name], signal }, async ([side]) => {
      const kv = side === undefined ? null : await readRecord(side, path, signal);
      return kv === null ? none('not-there') : { outcome: 'there' as const, record: headOf(kv) };
    });
  } catch (error) {
    if (isAppError(error, 'SNAPSHOT_NOT_LOCAL') || isAppError(error, 'NOT_FOUND')) return none('elsewhere');
    if (isAppError(error, 'SNAPSHOT_CORRUPT')) return none('broken');
    throw error;
  }
};
