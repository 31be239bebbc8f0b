/**
 * Read-only access to the contents of cluster backups. The service lists and shows records, compares a backup with the
 * live store or another backup, and finds the latest backup that contains a record. A backup that exists only on other
 * replicas is not downloaded: the error names those replicas.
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
import { getRecordFamily, getRecordKind, isInternalKind } from '@quorate/core/browse/kinds';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { countKinds } from '../../../platform/store/key-families';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { keyToPath, walkRecords } from '../../../platform/store/walk-records';
import { describeRecord, readValue, redactChange, toRecordHead } from './describe-record';
import { formatDiffCursor, parseDiffCursor } from './diff-cursor';
import { diffSides } from './diff-sides';
import {
  describeSide,
  LIVE,
  type ReadableSide,
  readRecord,
  requireSide,
  type SidesDeps,
  withSide,
  withSides,
} from './sides';
import type { SnapshotFile } from './snapshot-pool';

export type BrowseDeps = SidesDeps & {
  readonly clock: Clock;
  readonly validateRecord: RecordCheck;
  /** Returns the names of the backups on all replicas, newest first. */
  readonly names: (signal: AbortSignal) => Promise<readonly string[]>;
  /** Returns the record counts by kind that are known without opening the file, or null if there are none. */
  readonly readCachedCounts: (
    file: string,
  ) => Promise<{ readonly revision: string; readonly kinds: Readonly<Record<string, number>> } | null>;
};

/** How long a request for the kinds waits for their sizes. This is long enough to measure a small backup. */
const SIZES_WAIT_MS = 300;

export type BrowseService = ReturnType<typeof createBrowseService>;

export const createBrowseService = (deps: BrowseDeps) => {
  /** The sizes are cached by the etcd client of an open backup, so they are released when the backup is closed. */
  const sizeCache = new WeakMap<object, Promise<ReadonlyMap<string, KindSizes> | null>>();
  const getSizes = (side: ReadableSide) => {
    const measurement = sizeCache.get(side.etcd) ?? measureKinds(side, new AbortController().signal).catch(() => null);
    sizeCache.set(side.etcd, measurement);
    return measurement;
  };
  const timing = { clock: deps.clock };
  const openInBackground = createBackgroundOpener(deps);
  /**
   * Answers from the cached counts and opens the backup in the background. Returns null if the backup is already open,
   * is not local, or has no cached counts.
   */
  const listKindsFromCache = async (name: string, signal: AbortSignal): Promise<ListRecordKindsOutput | null> => {
    const { file } = await deps.find(name, signal);
    const cached = file === null || deps.snapshotPool.isOpen(file) ? null : await deps.readCachedCounts(file);
    if (cached === null || file === null) return null;
    openInBackground({ name, file });
    return {
      snapshot: { name, revision: cached.revision },
      kinds: Object.entries(cached.kinds).map(([kind, records]) => toRecordKind(kind, { records, bytes: null })),
    };
  };

  return {
    kinds: async (name: string, signal: AbortSignal): Promise<ListRecordKindsOutput> =>
      (await listKindsFromCache(name, signal)) ??
      withSide(deps, { name, signal }, async (side) => {
        const sizes = await Promise.race([getSizes(side), deps.clock.sleep(SIZES_WAIT_MS, signal).then(() => null)]);
        const counts = await countKinds(side.etcd, side.revision, signal);
        const kinds = [...counts].map(([kind, records]) =>
          toRecordKind(kind, { records, bytes: sizes?.get(kind)?.bytes ?? null }),
        );
        return { snapshot: describeSide(side), kinds };
      }),

    list: ({ name, ...options }: ListRecordsInput, signal: AbortSignal): Promise<ListRecordsOutput> =>
      withSide(deps, { name, signal }, (side) => listRecords(side, options, { ...timing, signal })),

    /**
     * Returns one record.
     * @throws AppError `NOT_FOUND` if the record does not exist.
     */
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
        return { snapshot: describeSide(side), record: describeRecord(kv, options, deps.validateRecord) };
      }),

    diff: async (
      { name, against, cursor, ...options }: DiffSnapshotInput,
      signal: AbortSignal,
    ): Promise<DiffSnapshotOutput> => {
      const requestedAtMs = deps.clock.monotonic();
      const { after, liveRevision } = parseDiffCursor(cursor, against === LIVE);
      return withSides(deps, { names: [name, against], liveRevision, signal }, async ([beforeSide, afterSide]) => {
        const sides = requireBothSides(beforeSide, afterSide);
        const { last, ...page } = await diffSides(
          sides,
          { ...options, after },
          { ...timing, requestedAtMs, signal },
        ).catch(rethrowAsExpired);
        const nextCursor =
          last === null
            ? null
            : formatDiffCursor({ after: last, liveRevision: against === LIVE ? sides[1].revision : null });
        return { before: describeSide(sides[0]), after: describeSide(sides[1]), ...page, nextCursor };
      });
    },

    /**
     * Compares the fields of one record.
     * @throws AppError `NOT_FOUND` if neither side has the record.
     */
    compare: ({ name, against, path }: CompareRecordInput, signal: AbortSignal): Promise<CompareRecordOutput> =>
      withSides(deps, { names: [name, against], signal }, async ([before, after]) => {
        const sides = requireBothSides(before, after);
        const [beforeRecord, afterRecord] = await Promise.all([
          readRecord(sides[0], path, signal),
          readRecord(sides[1], path, signal),
        ]);
        if (beforeRecord === null && afterRecord === null)
          throw new AppError('NOT_FOUND', {
            message: `record ${path} does not exist in ${name} or ${against}`,
            data: { path },
          });
        return {
          before: describeSide(sides[0]),
          after: describeSide(sides[1]),
          ...compareRecords(beforeRecord, afterRecord, deps.validateRecord),
        };
      }),

    lastSeen: (input: LastSeenInput, signal: AbortSignal): Promise<LastSeenOutput> => findLastSeen(deps, input, signal),
  };
};

/**
 * Creates a function that opens a backup in the background for later requests. If opening fails, the next call for that
 * backup throws the error.
 */
const createBackgroundOpener = (deps: SidesDeps) => {
  const failures = new Map<string, unknown>();
  const opening = new Set<string>();
  return ({ name, file }: SnapshotFile): void => {
    const failure = failures.get(file);
    failures.delete(file);
    if (failure !== undefined) throw failure;
    if (opening.has(file)) return;
    opening.add(file);
    withSide(deps, { name, signal: new AbortController().signal }, async () => undefined)
      .catch((error: unknown) => failures.set(file, error))
      .finally(() => opening.delete(file));
  };
};

const requireBothSides = (
  before: ReadableSide | undefined,
  after: ReadableSide | undefined,
): readonly [ReadableSide, ReadableSide] => [requireSide(before), requireSide(after)];

/** Compares two versions of a record. A secret that differs is listed by name, with both values redacted. */
const compareRecords = (
  before: KeyValue | null,
  after: KeyValue | null,
  formProblemOf: RecordCheck,
): Pick<CompareRecordOutput, 'records' | 'fields'> => {
  const describe = (kv: KeyValue | null) => kv && describeRecord(kv, { secrets: false }, formProblemOf);
  const records = { before: describe(before), after: describe(after) };
  const raw = (kv: KeyValue | null) => (kv === null ? undefined : readValue(kv.value).value);
  const path = records.before?.path ?? records.after?.path ?? '';
  return { records, fields: compareFields(raw(before), raw(after)).map((change) => redactChange(path, change)) };
};

/** Converts etcd's compaction error to `STALE_EDIT`. The live store keeps at most an hour of history. */
const rethrowAsExpired = (error: unknown): never => {
  if (isAppError(error) && error.data.etcd === 'compacted')
    throw new AppError('STALE_EDIT', {
      message: 'this comparison has expired, because etcd has compacted the revision at which it started',
      hint: 'Restart the comparison without a cursor.',
      cause: error,
    });
  throw error;
};

type KindSizes = { readonly records: number; readonly bytes: number };

/** Adds up the number and size of the records by kind. Only one page of records is in memory at a time. */
const measureKinds = async (side: ReadableSide, signal: AbortSignal): Promise<ReadonlyMap<string, KindSizes>> => {
  const kinds = new Map<string, { records: number; bytes: number }>();
  for await (const page of walkRecords(side.etcd, { prefix: '', revision: side.revision }, signal)) {
    for (const { key, value } of page) {
      const kind = getRecordKind(keyToPath(key));
      const sizes = kinds.get(kind) ?? { records: 0, bytes: 0 };
      kinds.set(kind, sizes);
      sizes.records += 1;
      sizes.bytes += Buffer.byteLength(key) + value.length;
    }
  }
  return kinds;
};

/** Builds the API's description of a kind. */
const toRecordKind = (
  kind: string,
  sizes: { readonly records: number; readonly bytes: number | null },
): RecordKind => ({
  kind,
  family: getRecordFamily(kind === 'other' ? 'other:' : kind),
  ...sizes,
  isInternal: isInternalKind(kind),
});

/** The time limit of a search. After it, the search returns the results so far and a cursor. */
const SEARCH_TIME_LIMIT_MS = 2_000;

/** Lists the records under a prefix in key order. The cursor is the path of the last record that was examined. */
const listRecords = async (
  side: ReadableSide,
  { prefix, text, limit, cursor }: Omit<ListRecordsInput, 'name'>,
  { clock, signal }: { readonly clock: Pick<Clock, 'monotonic'>; readonly signal: AbortSignal },
): Promise<ListRecordsOutput> => {
  const deadline = clock.monotonic() + SEARCH_TIME_LIMIT_MS;
  const records: RecordHead[] = [];
  let searched = 0;
  const toOutput = (nextCursor: string | null): ListRecordsOutput => ({
    snapshot: describeSide(side),
    records,
    searched,
    nextCursor,
  });
  for await (const page of walkRecords(side.etcd, { prefix, after: cursor, revision: side.revision }, signal)) {
    for (const kv of page) {
      const path = keyToPath(kv.key);
      searched += 1;
      if (text === undefined || path.includes(text)) records.push(toRecordHead(kv));
      if (records.length >= limit) return toOutput(path);
    }
    const last = page.at(-1);
    if (last !== undefined && clock.monotonic() > deadline) return toOutput(keyToPath(last.key));
  }
  return toOutput(null);
};

type Outcome = LastSeenOutput['searched'][number]['outcome'];

/**
 * Finds the latest backup that contains a record, starting at the named backup. The search is linear, because a record
 * may have been created and deleted several times, so a binary search could return the wrong backup.
 */
const findLastSeen = async (
  deps: SidesDeps & { readonly names: (signal: AbortSignal) => Promise<readonly string[]> },
  { name, path, limit }: LastSeenInput,
  signal: AbortSignal,
): Promise<LastSeenOutput> => {
  const names = await deps.names(signal);
  const older = names.includes(name)
    ? names.slice(names.indexOf(name))
    : names.filter((candidate) => candidate <= name);
  const searched: LastSeenOutput['searched'] = [];
  let openedCount = 0;
  for (const [index, candidate] of older.entries()) {
    const nextName = older[index + 1] ?? null;
    const result = await searchSnapshot(deps, { name: candidate, path }, signal);
    searched.push({ name: candidate, outcome: result.outcome });
    if (result.record !== null) return { found: { name: candidate, record: result.record }, searched, nextName };
    if (result.outcome !== 'not-local') openedCount += 1;
    if (openedCount >= limit) return { found: null, searched, nextName };
  }
  return { found: null, searched, nextName: null };
};

const searchSnapshot = async (
  deps: SidesDeps,
  { name, path }: { readonly name: string; readonly path: string },
  signal: AbortSignal,
) => {
  const notFound = (outcome: Outcome) => ({ outcome, record: null });
  try {
    return await withSides(deps, { names: [name], signal }, async ([side]) => {
      const kv = side === undefined ? null : await readRecord(side, path, signal);
      return kv === null ? notFound('not-found') : { outcome: 'found' as const, record: toRecordHead(kv) };
    });
  } catch (error) {
    if (isAppError(error, 'SNAPSHOT_NOT_LOCAL') || isAppError(error, 'NOT_FOUND')) return notFound('not-local');
    if (isAppError(error, 'SNAPSHOT_CORRUPT')) return notFound('corrupt');
    throw error;
  }
};
