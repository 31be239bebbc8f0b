/**
 * What this replica knows of users, sessions and API tokens: all of it, in memory. Answers need no call to etcd, and a change made anywhere
 * is here as soon as the own etcd has it. Owns nothing in etcd and decides nothing; who may do what is decided by those who ask.
 *
 * A voter reads everything once and watches from that revision on. A learner has no watch: it reads again every second. While etcd does not
 * answer the view stays as it was, and at a start it is what `access-cache.json` remembers.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import type { Stored } from '../../../platform/store/records';
import type { ApiTokenRow } from '../api-tokens/store';
import type { SessionRow } from '../sessions/store';
import type { AccountPauseRow } from '../sessions/throttle-store';
import type { CredentialsRow, UserRow } from '../users/store';
import type { AccessChanges, AccessRecord, AccessRecords } from './access-records';
import { byUserName, createOrderedTable, newestFirst } from './ordered-table';

/** What is known of credentials: nothing that proves or opens anything. */
export type Marks = {
  readonly epoch: number;
  readonly hasPassword: boolean;
  readonly hasSecondFactor: boolean;
  readonly mustChangePassword: boolean;
  readonly lastSignInAtMs: number | null;
};
/** What the cache remembers. */
export type AccessMemory = {
  readonly revision: bigint;
  readonly users: readonly UserRow[];
  readonly marks: readonly (readonly [id: string, marks: Marks])[];
  readonly sessions: readonly SessionRow[];
  readonly apiTokens: readonly ApiTokenRow[];
  readonly hasAdmin: boolean;
  /** Of news: the ids that they are about. What they do not hold of these is gone. */
  readonly changed?: readonly string[] | undefined;
};

const POLL_MS = 1_000;
/** An own write is here within milliseconds; a voter whose watch is broken must not hold up its callers. */
const SETTLE_MS = 1_000;

type ViewDeps = {
  readonly records: AccessRecords;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

const emptyTables = () => ({
  users: createOrderedTable<UserRow>(byUserName),
  marks: new Map<string, Marks>(),
  sessions: createOrderedTable<SessionRow>(newestFirst),
  apiTokens: createOrderedTable<ApiTokenRow>(newestFirst),
  pauses: new Map<string, Stored<AccountPauseRow>>(),
  hasAdmin: false,
});
type Tables = ReturnType<typeof emptyTables>;

export const createAccessView = (deps: ViewDeps) => {
  let tables = emptyTables();
  let isKnown = false;
  /** Ids of what the cache has not been told of; null: anything may have changed. */
  let changed: Set<string> | null = null;
  /** Up to which revision of the store this view is complete; 0 while it comes from the cache. */
  const revision: Feed<bigint> = createFeed(0n);
  /** Counts changes of what the cache keeps. */
  const version: Feed<number> = createFeed(0);

  const replace = (all: AccessChanges): void => {
    const fresh = emptyTables();
    for (const record of all.records) apply(fresh, record);
    tables = fresh;
    changed = null;
    isKnown = true;
    if (all.revision !== revision.get()) version.set(version.get() + 1);
    revision.set(all.revision);
    warnUnreadable(all.unreadable);
  };
  const advance = (changes: AccessChanges): void => {
    for (const record of changes.records) apply(tables, record);
    const kept = changes.records.filter(({ kind }) => kind !== 'pause');
    for (const { id } of kept) changed?.add(id);
    if (kept.length > 0) version.set(version.get() + 1);
    if (changes.revision > revision.get()) revision.set(changes.revision);
    warnUnreadable(changes.unreadable);
  };
  const warnUnreadable = (unreadable: readonly string[]): void => {
    if (unreadable.length > 0) deps.logger.warn({ keys: unreadable }, 'ignoring unreadable access control records');
  };

  /** One turn: reads all, then follows until the watch ends. Throws what etcd refuses with; then it is time to read again. */
  const follow = async (signal: AbortSignal): Promise<void> => {
    const all = await deps.records.readAll(signal);
    replace(all);
    try {
      for await (const changes of deps.records.watch(all.revision + 1n, signal)) advance(changes);
    } catch (error) {
      if (!isAppError(error, 'LEARNER_READ_ONLY')) throw error;
    }
  };

  return {
    /** False until anything is known, be it from the cache. */
    isKnown: (): boolean => isKnown,
    revision: (): bigint => revision.get(),
    version,
    users: (): ReadonlyMap<string, Stored<UserRow>> => tables.users.byId,
    userByName: (name: string): Stored<UserRow> | null => {
      const found = tables.users.from(byUserName.keyOf({ userName: name }));
      return found?.value.userName === name ? found : null;
    },
    /** As their lists have them, until the next change. */
    inOrder: () => ({
      users: tables.users.inOrder,
      sessions: tables.sessions.inOrder,
      apiTokens: tables.apiTokens.inOrder,
    }),
    marks: (userId: string): Marks | null => tables.marks.get(userId) ?? null,
    sessions: (): ReadonlyMap<string, Stored<SessionRow>> => tables.sessions.byId,
    apiTokens: (): ReadonlyMap<string, Stored<ApiTokenRow>> => tables.apiTokens.byId,
    pauses: (): ReadonlyMap<string, Stored<AccountPauseRow>> => tables.pauses,
    /** True once the first administrator exists. */
    hasAdmin: (): boolean => tables.hasAdmin,
    /** Starts following; ends with the signal. */
    start: (signal: AbortSignal): Loop =>
      runLoop({
        name: 'access control watch',
        everyMs: POLL_MS,
        backoff: { baseMs: 100, maxMs: POLL_MS },
        signal,
        clock: deps.clock,
        logger: deps.logger,
        run: follow,
      }),
    /** Resolves when this view has seen the revision of an own write, or after a second: it never fails. */
    settle: async (own: bigint, signal: AbortSignal): Promise<void> => {
      const patience = AbortSignal.any([signal, AbortSignal.timeout(SETTLE_MS)]);
      for await (const seen of revision.watch(patience)) if (seen >= own) return;
    },
    /** The last run's knowledge and its news, until etcd answers. */
    remember: (memories: readonly AccessMemory[]): void => {
      if (isKnown) return;
      tables = tablesOf(memories);
      isKnown = true;
      version.set(version.get() + 1);
    },
    /** All that the cache keeps. */
    memory: (): AccessMemory => {
      changed = new Set();
      return memoryOf(tables, { revision: revision.get(), ids: null });
    },
    /** Of that, all with an id that has changed since it was last asked for; null: nobody can tell. */
    news: (): AccessMemory | null => {
      const ids = changed && [...changed];
      changed?.clear();
      return ids && { ...memoryOf(tables, { revision: revision.get(), ids }), changed: ids };
    },
  };
};
export type AccessView = ReturnType<typeof createAccessView>;

const memoryOf = (
  tables: Tables,
  { revision, ids }: { readonly revision: bigint; readonly ids: readonly string[] | null },
): AccessMemory => {
  const among = <T>(table: ReadonlyMap<string, T>): (readonly [string, T])[] =>
    ids === null ? [...table] : ids.filter((id) => table.has(id)).map((id) => [id, table.get(id) as T]);
  const rows = <T>({ byId }: { readonly byId: ReadonlyMap<string, Stored<T>> }): T[] =>
    among(byId).map((entry) => entry[1].value);
  const { users, marks, sessions, apiTokens, hasAdmin } = tables;
  return {
    revision,
    users: rows(users),
    marks: among(marks),
    sessions: rows(sessions),
    apiTokens: rows(apiTokens),
    hasAdmin,
  };
};

const tablesOf = (memories: readonly AccessMemory[]): Tables => {
  const tables = emptyTables();
  const stored = <T>(value: T): Stored<T> => ({ value, modRevision: 0n, createRevision: 0n, lease: 0n });
  for (const { changed = [], users, marks, sessions, apiTokens, hasAdmin } of memories) {
    for (const id of changed) {
      for (const table of [tables.users, tables.sessions, tables.apiTokens]) table.put(id, null);
      tables.marks.delete(id);
    }
    for (const row of users) tables.users.put(row.id, stored(row));
    for (const [id, one] of marks) tables.marks.set(id, one);
    for (const row of sessions) tables.sessions.put(row.id, stored(row));
    for (const row of apiTokens) tables.apiTokens.put(row.id, stored(row));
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
      put(tables.marks, record.id, record.stored && toMarks(record.stored.value));
      return;
    case 'session':
      tables.sessions.put(record.id, record.stored);
      return;
    case 'api-token':
      tables.apiTokens.put(record.id, record.stored);
      return;
    case 'pause':
      put(tables.pauses, record.id, record.stored);
      return;
    case 'admins':
      tables.hasAdmin = record.stored !== null;
  }
};

const put = <T>(table: Map<string, T>, id: string, value: T | null): void => {
  if (value === null) table.delete(id);
  else table.set(id, value);
};

const toMarks = (row: CredentialsRow): Marks => ({
  epoch: row.epoch,
  hasPassword: row.password !== null,
  hasSecondFactor: row.secondFactor !== null,
  mustChangePassword: row.mustChangePassword,
  lastSignInAtMs: row.lastSignInAtMs,
});
