/** What the API shows of the records of this room. */
import type { ApiToken, Session, User } from '@quorate/core/api/access';
import { firstWhere, searchable } from '@quorate/core/api/search';
import type { SessionAnswer } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { ApiTokenRow } from '../api-tokens/store';
import type { AccessView, Marks } from '../authentication/access-view';
import { IDLE_MS, tokenState } from '../authentication/authenticate';
import type { LastUsed } from '../authentication/last-used';
import type { PageOrder } from '../authentication/ordered-table';
import type { SessionRow } from '../sessions/store';
import { pauseIdOf } from '../sessions/throttle';
import type { UserRow } from './store';

type Known = {
  readonly view: Pick<AccessView, 'pauses' | 'users' | 'marks' | 'apiTokens'>;
  readonly lastUsed: Pick<LastUsed, 'ofSession' | 'ofToken'>;
  readonly nowMs: number;
};

const NO_MARKS: Marks = {
  epoch: 0,
  hasPassword: false,
  hasSecondFactor: false,
  mustChangePassword: false,
  lastSignInAtMs: null,
};

export const describeUser = (
  { view, nowMs }: Omit<Known, 'lastUsed'>,
  user: { value: UserRow; modRevision: bigint },
): User => {
  const { value: row } = user;
  const marks = view.marks(row.id) ?? NO_MARKS;
  const blockedUntilMs = view.pauses().get(pauseIdOf(row.userName))?.value.blockedUntilMs ?? 0;
  const isLocked = blockedUntilMs > nowMs;
  return {
    id: row.id,
    userName: row.userName,
    displayName: row.displayName,
    role: row.role,
    state: row.isDisabled ? 'disabled' : isLocked ? 'locked' : 'active',
    lockedUntil: isLocked ? toIso(blockedUntilMs) : null,
    hasPassword: marks.hasPassword,
    hasTwoFactor: marks.hasSecondFactor,
    mustChangePassword: marks.mustChangePassword,
    oidcSubject: row.oidcSubject,
    createdAt: toIso(row.createdAtMs),
    createdBy: row.createdBy,
    lastSignInAt: marks.lastSignInAtMs === null ? null : toIso(marks.lastSignInAtMs),
    etag: user.modRevision.toString(),
  };
};

export const describeSessionUser = (row: UserRow, marks: Marks | null): SessionAnswer['user'] => ({
  id: row.id,
  userName: row.userName,
  displayName: row.displayName,
  role: row.role,
  hasTwoFactor: marks?.hasSecondFactor ?? false,
  mustChangePassword: marks?.mustChangePassword ?? false,
  hasPassword: marks?.hasPassword ?? false,
  hasIdentity: row.oidcSubject !== null,
});

export const describeSession = (
  { view, lastUsed }: Omit<Known, 'nowMs'>,
  row: SessionRow,
  current: string | null,
): Session => {
  const lastUsedAtMs = lastUsed.ofSession(row);
  return {
    id: row.id,
    userId: row.userId,
    userName: view.users().get(row.userId)?.value.userName ?? row.userId,
    isCurrent: row.id === current,
    createdAt: toIso(row.createdAtMs),
    lastUsedAt: toIso(lastUsedAtMs),
    idleExpiresAt: toIso(Math.min(lastUsedAtMs + IDLE_MS, row.expiresAtMs)),
    expiresAt: toIso(row.expiresAtMs),
    from: row.from,
    agent: row.agent,
    method: row.method,
  };
};

export const describeApiToken = ({ view, lastUsed, nowMs }: Known, row: ApiTokenRow): ApiToken => {
  const used = lastUsed.ofToken(row);
  return {
    id: row.id,
    name: row.name,
    role: row.role,
    scopes: row.scopes,
    state: tokenState(view, row, nowMs),
    createdAt: toIso(row.createdAtMs),
    createdBy: row.createdBy,
    parentId: row.parentId ?? null,
    expiresAt: row.expiresAtMs === null ? null : toIso(row.expiresAtMs),
    lastUsedAt: used.atMs === null ? null : toIso(used.atMs),
    lastUsedFrom: used.from,
  };
};

/** What is asked of a list, and what stands beside the rows of its answer. */
export type PageWish = {
  readonly limit: number;
  readonly cursor?: string | undefined;
  readonly search?: string | undefined;
};
export type PageEnd = { nextCursor: string | null; total?: number };

/** One page of rows that are sorted, after the cursor, which has the form of such a key. Throws INVALID_INPUT for one that has not. */
export const pageOf = <T>(
  rows: readonly T[],
  page: { limit: number; cursor?: string | undefined },
  { keyOf, cursorForm }: PageOrder<T>,
): { rows: T[]; nextCursor: string | null; total: number } => {
  const { cursor } = page;
  if (cursor !== undefined && !cursorForm.test(cursor))
    throw new AppError('INVALID_INPUT', {
      message: 'cursor: must be the nextCursor value from a previous page of this list',
      hint: 'Omit the cursor to start at the first page.',
    });
  const begin = cursor === undefined ? 0 : firstWhere(rows, (row) => keyOf(row) > cursor);
  const shown = rows.slice(begin, begin + page.limit);
  const last = shown.at(-1);
  return {
    rows: shown,
    nextCursor: last !== undefined && begin + shown.length < rows.length ? keyOf(last) : null,
    total: rows.length,
  };
};

/** `untilMs`: when time alone changes which rows there are, or what they are found by. */
type Listed<T> = {
  readonly rows: readonly T[];
  readonly textsOf: Parameters<typeof searchable<T>>[1];
  readonly untilMs?: number;
};

/** A list of all that is made anew only when a record has changed or its time is over. Returns what searches it. */
export const createListing = <T>(
  deps: { readonly view: Pick<AccessView, 'version'>; readonly clock: Pick<Clock, 'now'> },
  make: (nowMs: number) => Listed<T>,
) => {
  let last: {
    readonly version: number;
    readonly sinceMs: number;
    readonly untilMs: number;
    readonly search: ReturnType<typeof searchable<T>>;
  } | null = null;
  return (search: string | undefined): readonly T[] => {
    const version = deps.view.version.get();
    const nowMs = deps.clock.now();
    if (last?.version !== version || nowMs < last.sinceMs || nowMs >= last.untilMs) {
      const { rows, textsOf, untilMs = Number.POSITIVE_INFINITY } = make(nowMs);
      last = { version, sinceMs: nowMs, untilMs, search: searchable(rows, textsOf) };
    }
    return last.search(search);
  };
};

const toIso = (ms: number): string => new Date(ms).toISOString();
