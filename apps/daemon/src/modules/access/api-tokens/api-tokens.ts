/** API tokens: made, listed, revoked. The plaintext is shown once; the store keeps its SHA-256. What a token makes ends with it. */
import { ROLES, scopeAllows } from '@quorate/core/access/role';
import { formatStoredSecret } from '@quorate/core/access/secret';
import { API_TOKEN_TTL_MS, type ApiToken, type CreateApiTokenInput } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTokenId, TOKEN_ID_BYTES } from '@quorate/core/join/token';
import type { Clock } from '@quorate/kit/clock';
import type { Actor, ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { MAKERS_LIMIT, makersOf, sha256, tokenState } from '../authentication/authenticate';
import type { LastUsed } from '../authentication/last-used';
import { newestFirst } from '../authentication/ordered-table';
import { createListing, describeApiToken, type PageEnd, type PageWish, pageOf } from '../users/describe';
import type { ApiTokenRow, ApiTokensStore } from './store';

type ApiTokensDeps = {
  readonly view: AccessView;
  readonly store: ApiTokensStore;
  readonly lastUsed: LastUsed;
  readonly clock: Pick<Clock, 'now'>;
};

export const createApiTokens = (deps: ApiTokensDeps) => {
  const { view, store } = deps;
  const describe = (row: ApiTokenRow): ApiToken =>
    describeApiToken({ view, lastUsed: deps.lastUsed, nowMs: deps.clock.now() }, row);
  const listed = createListing<ApiTokenRow>(deps, (nowMs) => {
    const rows = view
      .inOrder()
      .apiTokens()
      .map(({ value }) => value);
    const untilMs = rows.reduce(
      (first, { expiresAtMs: atMs }) => (atMs !== null && atMs > nowMs && atMs < first ? atMs : first),
      Number.POSITIVE_INFINITY,
    );
    return {
      rows,
      untilMs,
      textsOf: (row) => [row.name, row.id, row.createdBy, row.role, tokenState(view, row, nowMs)],
    };
  });
  return {
    /** Of everybody for administrators, else the own ones; newest first. */
    list: (page: PageWish, actor: Actor): { tokens: ApiToken[] } & PageEnd => {
      const found =
        actor.role === 'admin' ? listed(page.search) : listed(page.search).filter((row) => maySee(view, row, actor));
      const { rows: shown, ...end } = pageOf(found, page, newestFirst);
      return { tokens: shown.map(describe), ...end };
    },

    /** Throws FORBIDDEN for more than the creator may. It ends with the token that made it, at the latest. A repeated request finds its own token and shows it again. */
    create: async (
      input: CreateApiTokenInput,
      change: ActorChange,
    ): Promise<{ token: ApiToken; plaintext: string }> => {
      const { actor, once, signal } = change;
      requireWithin(input, actor);
      const parent = parentOf(view, actor);
      const id = formatTokenId(once.seed('api-token id').subarray(0, TOKEN_ID_BYTES));
      const plaintext = formatStoredSecret('api', { id, secret: once.seed('api-token secret') });
      const nowMs = deps.clock.now();
      const ttlMs = input.ttl === undefined ? API_TOKEN_TTL_MS.default : input.ttl;
      const row: ApiTokenRow = {
        v: 1,
        id,
        name: input.name,
        role: input.role,
        scopes: input.scopes ?? (actor.scopes === null ? null : [...actor.scopes]),
        sha256: sha256(plaintext).toString('hex'),
        createdAtMs: nowMs,
        createdBy: actor.name,
        ownerId: ownerOf(view, actor),
        parentId: parent?.id ?? null,
        expiresAtMs: earlier(ttlMs === null ? null : nowMs + ttlMs, parent?.expiresAtMs ?? null),
        revokedAtMs: null,
        lastUsedAtMs: null,
        lastUsedFrom: null,
      };
      const made = await store.create(row, { signal });
      if (made.ok) {
        await view.settle(made.revision, signal);
        return { token: describe(row), plaintext };
      }
      const found = (await store.get(id, signal))?.value;
      if (found?.sha256 !== row.sha256)
        throw new AppError('CONFLICT', { message: 'an API token with this ID already exists' });
      return { token: describe(found), plaintext };
    },

    /** Throws NOT_FOUND, also for the token of somebody else. Revoking twice is no error. */
    revoke: async (id: string, { actor, signal }: ActorChange): Promise<ApiToken> => {
      for (;;) {
        const stored = await store.get(id, signal);
        if (!stored || !maySee(view, stored.value, actor))
          throw new AppError('NOT_FOUND', { message: `API token ${id} does not exist`, data: { id } });
        if (stored.value.revokedAtMs !== null) return describe(stored.value);
        const row = { ...stored.value, revokedAtMs: deps.clock.now() };
        const result = await store.revoke(stored, row, { signal });
        if (!result.ok) continue;
        await view.settle(result.revision, signal);
        return describe(row);
      }
    },
  };
};

/** The user whose fate the tokens of this caller share; null: made on the host itself. */
const ownerOf = (view: AccessView, actor: Actor): string | null => {
  if (actor.kind === 'admin-socket' || actor.id === null) return null;
  return actor.kind === 'session' ? actor.id : (view.apiTokens().get(actor.id)?.value.ownerId ?? null);
};

/** Throws FORBIDDEN where too many tokens stand behind it already. */
const parentOf = (view: AccessView, actor: Actor): ApiTokenRow | null => {
  if (actor.kind !== 'api-token' || actor.id === null) return null;
  const parent = view.apiTokens().get(actor.id)?.value ?? null;
  if (parent !== null && (makersOf(view, parent)?.length ?? MAKERS_LIMIT) < MAKERS_LIMIT) return parent;
  throw new AppError('FORBIDDEN', {
    message: `API token ${actor.name} cannot create tokens, because it is no longer valid or already has the maximum of ${MAKERS_LIMIT} parent tokens`,
  });
};

const earlier = (one: number | null, other: number | null): number | null =>
  one === null || other === null ? (one ?? other) : Math.min(one, other);

const maySee = (view: AccessView, row: ApiTokenRow, actor: Actor): boolean =>
  actor.role === 'admin' || (row.ownerId !== null && row.ownerId === ownerOf(view, actor));

const requireWithin = (input: CreateApiTokenInput, actor: Actor): void => {
  if (ROLES.indexOf(input.role) > ROLES.indexOf(actor.role))
    throw new AppError('FORBIDDEN', {
      message: `an API token cannot have a higher role than its creator (${actor.role})`,
    });
  const tooWide = input.scopes?.filter((scope) => !scopeAllows(actor.scopes, scope)) ?? [];
  if (tooWide.length > 0)
    throw new AppError('FORBIDDEN', {
      message: `cannot grant scopes that the creating token does not have: ${tooWide.join(', ')}`,
    });
};
