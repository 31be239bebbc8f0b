/**
 * The access view is this replica's in-memory copy of all users, sessions and API tokens. It lets the replica
 * authenticate requests without calling etcd. The view never writes to etcd and makes no authorization decisions.
 *
 * A voter reads all records once and then watches for changes. A learner cannot watch, so it rereads all records every
 * second. While etcd is unavailable, the view keeps its last state. At startup, the view is loaded from
 * `access-cache.json`.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import type { Stored } from '../../../platform/store/records';
import type { ApiTokenRecord } from '../definitions/api-token';
import type { GroupRecord } from '../definitions/group';
import type { SessionRecord } from '../definitions/session';
import type { AccountLockoutRecord } from '../definitions/throttle';
import type { CredentialsRecord, UserRecord } from '../definitions/user';
import type { AccessChanges, AccessRecord, AccessRecords } from './access-records';
import { byUserName, createOrderedTable, newestFirst } from './ordered-table';

/** The facts about a user's credentials that are not secret. The field names are part of the cache file format. */
export type CredentialSummary = {
  readonly epoch: number;
  readonly hasPassword: boolean;
  readonly hasTwoFactor: boolean;
  readonly mustChangePassword: boolean;
  readonly lastSignInAtMs: number | null;
};
/** One line of the cache file: a full snapshot or a set of changes. `marks` holds the credential summaries. */
export type AccessSnapshot = {
  readonly revision: bigint;
  readonly users: readonly UserRecord[];
  readonly marks: readonly (readonly [id: string, marks: CredentialSummary])[];
  readonly sessions: readonly SessionRecord[];
  readonly apiTokens: readonly ApiTokenRecord[];
  readonly groups?: readonly GroupRecord[] | undefined;
  readonly hasAdmin: boolean;
  /** Only in a set of changes: the IDs that changed. An ID without a record in this line was deleted. */
  readonly changed?: readonly string[] | undefined;
};

const POLL_MS = 1_000;
/**
 * A local write normally reaches the view within milliseconds. The limit prevents a broken watch from blocking
 * requests.
 */
const REVISION_TIMEOUT_MS = 1_000;

type ViewDeps = {
  readonly records: AccessRecords;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

const emptyTables = () => ({
  users: createOrderedTable<UserRecord>(byUserName),
  marks: new Map<string, CredentialSummary>(),
  sessions: createOrderedTable<SessionRecord>(newestFirst),
  apiTokens: createOrderedTable<ApiTokenRecord>(newestFirst),
  groups: new Map<string, GroupRecord>(),
  lockouts: new Map<string, Stored<AccountLockoutRecord>>(),
  hasAdmin: false,
});
type Tables = ReturnType<typeof emptyTables>;

/** Creates an empty access view. Call `start` to load it from etcd. */
export const createAccessView = (deps: ViewDeps) => {
  let tables = emptyTables();
  let isKnown = false;
  /** The IDs that changed since the cache was last written, or null if anything may have changed. */
  let changed: Set<string> | null = null;
  /** The etcd revision up to which the view is complete, or 0 while the view comes from the cache file. */
  const revision: Feed<bigint> = createFeed(0n);
  /** A counter that increases whenever the cached part of the view changes. */
  const version: Feed<number> = createFeed(0);

  const replaceAll = (all: AccessChanges): void => {
    const fresh = emptyTables();
    for (const record of all.records) apply(fresh, record);
    tables = fresh;
    changed = null;
    isKnown = true;
    if (all.revision !== revision.get()) version.set(version.get() + 1);
    revision.set(all.revision);
    warnUnreadable(all.unreadable);
  };
  const applyChanges = (changes: AccessChanges): void => {
    for (const record of changes.records) apply(tables, record);
    const cachedRecords = changes.records.filter(({ kind }) => kind !== 'pause');
    for (const { id } of cachedRecords) changed?.add(id);
    if (cachedRecords.length > 0) version.set(version.get() + 1);
    if (changes.revision > revision.get()) revision.set(changes.revision);
    warnUnreadable(changes.unreadable);
  };
  const warnUnreadable = (unreadable: readonly string[]): void => {
    if (unreadable.length > 0) deps.logger.warn({ keys: unreadable }, 'ignoring unreadable access control records');
  };

  /** Reads all records and then applies changes until the watch ends. The loop calls it again after an etcd error. */
  const loadAndWatch = async (signal: AbortSignal): Promise<void> => {
    const all = await deps.records.readAll(signal);
    replaceAll(all);
    try {
      for await (const changes of deps.records.watch(all.revision + 1n, signal)) applyChanges(changes);
    } catch (error) {
      if (!isAppError(error, 'LEARNER_READ_ONLY')) throw error;
    }
  };

  return {
    /** Returns true once the view was loaded from etcd or from the cache file. */
    isKnown: (): boolean => isKnown,
    revision: (): bigint => revision.get(),
    version,
    ...createLookups(() => tables),
    /** Returns a separate view with only the given keys, as etcd has them now. Throws like `AccessRecords.read`. */
    readCurrent: async (recordKeys: readonly string[]) => {
      const current = emptyTables();
      const { records, compares } = await deps.records.read(recordKeys);
      for (const record of records) apply(current, record);
      return { view: createLookups(() => current), compares };
    },
    userByName: (name: string): Stored<UserRecord> | null => {
      const found = tables.users.from(byUserName.getKey({ userName: name }));
      return found?.value.userName === name ? found : null;
    },
    /** Returns accessors for the records in list order. Their results are valid until the next change. */
    inOrder: () => ({
      users: tables.users.inOrder,
      sessions: tables.sessions.inOrder,
      apiTokens: tables.apiTokens.inOrder,
    }),
    lockouts: (): ReadonlyMap<string, Stored<AccountLockoutRecord>> => tables.lockouts,
    /** Returns true once the first administrator exists. */
    hasAdmin: (): boolean => tables.hasAdmin,
    /** Keeps the view in sync with etcd until `signal` aborts. */
    start: (signal: AbortSignal): Loop =>
      runLoop({
        name: 'access control watch',
        everyMs: POLL_MS,
        backoff: { baseMs: 100, maxMs: POLL_MS },
        signal,
        clock: deps.clock,
        logger: deps.logger,
        run: loadAndWatch,
      }),
    /**
     * Resolves when the view has reached `target`, or after one second. Call it after a write to read that write. Never
     * rejects.
     */
    waitForRevision: async (target: bigint, signal: AbortSignal): Promise<void> => {
      const timeout = AbortSignal.any([signal, AbortSignal.timeout(REVISION_TIMEOUT_MS)]);
      for await (const currentRevision of revision.watch(timeout)) if (currentRevision >= target) return;
    },
    /** Loads the lines of the cache file. Does nothing if the view is already loaded. */
    restoreFromCache: (snapshots: readonly AccessSnapshot[]): void => {
      if (isKnown) return;
      tables = buildTables(snapshots);
      isKnown = true;
      version.set(version.get() + 1);
    },
    /** Returns a full snapshot for the cache file, and starts tracking changes from this point. */
    takeSnapshot: (): AccessSnapshot => {
      changed = new Set();
      return toSnapshot(tables, { revision: revision.get(), ids: null });
    },
    /** Returns the changes since the last snapshot or call, or null if a full snapshot is required. */
    takeChanges: (): AccessSnapshot | null => {
      const ids = changed && [...changed];
      changed?.clear();
      return ids && { ...toSnapshot(tables, { revision: revision.get(), ids }), changed: ids };
    },
  };
};
export type AccessView = ReturnType<typeof createAccessView>;

const createLookups = (getTables: () => Tables) => ({
  users: (): ReadonlyMap<string, Stored<UserRecord>> => getTables().users.byId,
  credentialSummary: (userId: string): CredentialSummary | null => getTables().marks.get(userId) ?? null,
  sessions: (): ReadonlyMap<string, Stored<SessionRecord>> => getTables().sessions.byId,
  apiTokens: (): ReadonlyMap<string, Stored<ApiTokenRecord>> => getTables().apiTokens.byId,
  groups: (): ReadonlyMap<string, GroupRecord> => getTables().groups,
});
/** The records that determine who a caller is, and which roles the caller has. */
export type AccessLookups = ReturnType<typeof createLookups>;

/** Builds a snapshot of the records with the given IDs, or of all records if `ids` is null. */
const toSnapshot = (
  tables: Tables,
  { revision, ids }: { readonly revision: bigint; readonly ids: readonly string[] | null },
): AccessSnapshot => {
  const selectEntries = <T>(table: ReadonlyMap<string, T>): (readonly [string, T])[] =>
    ids === null ? [...table] : ids.filter((id) => table.has(id)).map((id) => [id, table.get(id) as T]);
  const selectRecords = <T>({ byId }: { readonly byId: ReadonlyMap<string, Stored<T>> }): T[] =>
    selectEntries(byId).map((entry) => entry[1].value);
  const { users, marks, sessions, apiTokens, hasAdmin } = tables;
  return {
    revision,
    users: selectRecords(users),
    marks: selectEntries(marks),
    sessions: selectRecords(sessions),
    apiTokens: selectRecords(apiTokens),
    groups: selectEntries(tables.groups).map(([, group]) => group),
    hasAdmin,
  };
};

const buildTables = (snapshots: readonly AccessSnapshot[]): Tables => {
  const tables = emptyTables();
  const stored = <T>(value: T): Stored<T> => ({ value, modRevision: 0n, createRevision: 0n, lease: 0n });
  for (const { changed = [], groups = [], users, marks, sessions, apiTokens, hasAdmin } of snapshots) {
    for (const id of changed) {
      for (const table of [tables.users, tables.sessions, tables.apiTokens]) table.put(id, null);
      tables.marks.delete(id);
      tables.groups.delete(id);
    }
    for (const record of users) tables.users.put(record.id, stored(record));
    for (const [id, summary] of marks) tables.marks.set(id, summary);
    for (const record of sessions) tables.sessions.put(record.id, stored(record));
    for (const record of apiTokens) tables.apiTokens.put(record.id, stored(record));
    for (const record of groups) tables.groups.set(record.id, record);
    tables.hasAdmin = hasAdmin;
  }
  return tables;
};

const apply = (tables: Tables, record: AccessRecord): void => {
  switch (record.kind) {
    case 'user':
      tables.users.put(record.id, record.stored);
      return;
    case 'credentials':
      put(tables.marks, record.id, record.stored && toCredentialSummary(record.stored.value));
      return;
    case 'session':
      tables.sessions.put(record.id, record.stored);
      return;
    case 'api-token':
      tables.apiTokens.put(record.id, record.stored);
      return;
    case 'group':
      put(tables.groups, record.id, record.stored?.value ?? null);
      return;
    case 'pause':
      put(tables.lockouts, record.id, record.stored);
      return;
    case 'admins':
      tables.hasAdmin = record.stored !== null;
  }
};

const put = <T>(table: Map<string, T>, id: string, value: T | null): void => {
  if (value === null) table.delete(id);
  else table.set(id, value);
};

const toCredentialSummary = (record: CredentialsRecord): CredentialSummary => ({
  epoch: record.epoch,
  hasPassword: record.password !== null,
  hasTwoFactor: record.twoFactor !== null,
  mustChangePassword: record.mustChangePassword,
  lastSignInAtMs: record.lastSignInAtMs,
});
