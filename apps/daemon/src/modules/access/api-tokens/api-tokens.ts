/**
 * Creates, lists and revokes API tokens. The plaintext is returned only at creation, and etcd stores its SHA-256
 * digest. A token that was created with another token becomes invalid together with that parent.
 */

import { hasProjectRole, includesRoles } from '@quorate/core/access/project-access';
import { ROLES, scopeAllows } from '@quorate/core/access/role';
import { formatStoredSecret } from '@quorate/core/access/secret';
import {
  API_TOKEN_TTL_MS,
  type ApiToken,
  type CreateApiTokenInput,
  LOGIN_TOKEN_PREFIX,
} from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTokenId, TOKEN_ID_BYTES } from '@quorate/core/join/token';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { Actor, ActorMutationContext } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import {
  getAncestorTokens,
  getApiTokenExpiry,
  getApiTokenState,
  MAX_TOKEN_ANCESTORS,
  sha256,
} from '../authentication/authenticate';
import { findBudgetOwner, getUserRoles } from '../authentication/effective-roles';
import type { LastUsedTracker } from '../authentication/last-used';
import { newestFirst } from '../authentication/ordered-table';
import type { ApiTokenRecord, ApiTokensStore } from '../definitions/api-token';
import type { CheckRoles } from '../project-members/role-check';
import { createListing, describeApiToken, type PageInfo, type PageRequest, paginate } from '../users/describe';

const MAX_MEMBER_TOKENS = 100;

type ApiTokensDeps = {
  readonly view: AccessView;
  readonly store: ApiTokensStore;
  readonly checkRoles: CheckRoles;
  readonly lastUsed: LastUsedTracker;
  readonly clock: Pick<Clock, 'now'>;
};

export const createApiTokensService = (deps: ApiTokensDeps) => {
  const { view, store } = deps;
  const toApiToken = (record: ApiTokenRecord): ApiToken =>
    describeApiToken({ view, lastUsed: deps.lastUsed, nowMs: deps.clock.now() }, record);
  const searchTokens = createTokenSearch(deps);
  return {
    /** Lists tokens, newest first. Administrators see all tokens, and other callers see their own. */
    list: (page: PageRequest, actor: Actor): { tokens: ApiToken[] } & PageInfo => {
      const visible =
        actor.role === 'admin'
          ? searchTokens(page.search)
          : searchTokens(page.search).filter((record) => canSeeToken(view, record, actor));
      const { rows: pageRecords, ...pageInfo } = paginate(visible, page, newestFirst);
      return { tokens: pageRecords.map(toApiToken), ...pageInfo };
    },

    /**
     * Creates a token, which expires no later than its parent token. A retry with the same idempotency key returns the
     * same token and plaintext.
     *
     * @throws AppError `FORBIDDEN` if the token would have a higher role or more scopes than the caller,
     *   `INVALID_INPUT` for a reserved name, `QUOTA_EXCEEDED`, and the errors of `CheckRoles`.
     */
    create: async (
      input: CreateApiTokenInput,
      mutation: ActorMutationContext,
    ): Promise<{ token: ApiToken; plaintext: string }> => {
      const { actor, idempotency, signal } = mutation;
      requireUnreservedName(input.name);
      requireWithinCallerPermissions(input, actor);
      await deps.checkRoles({ after: input }, signal);
      const parent = getParentToken(view, actor);
      const id = formatTokenId(idempotency.seed('api-token id').subarray(0, TOKEN_ID_BYTES));
      const plaintext = formatStoredSecret('api', { id, secret: idempotency.seed('api-token secret') });
      const nowMs = deps.clock.now();
      if (!view.apiTokens().has(id)) requireTokenBudget(view, actor, nowMs);
      const ttlMs = input.ttl === undefined ? API_TOKEN_TTL_MS.default : input.ttl;
      const record: ApiTokenRecord = {
        v: 1,
        id,
        name: input.name,
        role: input.role,
        projectRoles: input.projectRoles,
        inheritsProjectRoles: input.inheritsProjectRoles,
        scopes: input.scopes ?? (actor.scopes === null ? null : [...actor.scopes]),
        sha256: sha256(plaintext).toString('hex'),
        createdAtMs: nowMs,
        createdBy: actor.name,
        ownerId: getOwnerId(view, actor),
        parentId: parent?.id ?? null,
        expiresAtMs: earlierExpiry(ttlMs === null ? null : nowMs + ttlMs, parent?.expiresAtMs ?? null),
        revokedAtMs: null,
        lastUsedAtMs: null,
        lastUsedFrom: null,
      };
      const result = await store.create(record, { signal });
      if (result.ok) {
        await view.waitForRevision(result.revision, signal);
        return { token: toApiToken(record), plaintext };
      }
      const existing = (await store.get(id, signal))?.value;
      if (existing?.sha256 !== record.sha256)
        throw new AppError('CONFLICT', { message: 'an API token with this ID already exists' });
      return { token: toApiToken(existing), plaintext };
    },

    isSignOut: (id: string, actor: Actor): boolean => isSignOut(view, id, actor),

    /**
     * Revokes a token. Revoking an already revoked token succeeds.
     *
     * @throws AppError `NOT_FOUND` if the token does not exist or the caller may not see it.
     */
    revoke: (id: string, { actor, signal }: ActorMutationContext): Promise<ApiToken> =>
      retryOnConflict({ signal }, async () => {
        const stored = await store.get(id, signal);
        if (!stored || !canSeeToken(view, stored.value, actor))
          throw new AppError('NOT_FOUND', {
            message: `no API token has the ID ${id}`,
            hint: advice`Specify the ID of the token, not its name. ${step('list-tokens')} shows the IDs.`,
            data: { id },
          });
        if (stored.value.revokedAtMs !== null) return toApiToken(stored.value);
        const record = { ...stored.value, revokedAtMs: deps.clock.now() };
        const result = await store.revoke(stored, record, { signal });
        if (!result.ok) return RETRY;
        await view.waitForRevision(result.revision, signal);
        return toApiToken(record);
      }),
  };
};

const createTokenSearch = ({ view, clock }: ApiTokensDeps) =>
  createListing<ApiTokenRecord>({ view, clock }, (nowMs) => {
    const rows = view
      .inOrder()
      .apiTokens()
      .map(({ value }) => value);
    const untilMs = rows
      .map((record) => getApiTokenExpiry(view, record))
      .reduce<number>(
        (earliestMs, atMs) => (atMs !== null && atMs > nowMs && atMs < earliestMs ? atMs : earliestMs),
        Number.POSITIVE_INFINITY,
      );
    return {
      rows,
      untilMs,
      getSearchTexts: (record) => [
        record.name,
        record.id,
        record.createdBy,
        record.role,
        getApiTokenState(view, record, nowMs),
      ],
    };
  });

/**
 * Returns true if a revocation only ends a session of the CLI: the token is from `quorate login`, and either revokes
 * itself or was replaced by a later login on the same computer. Only a signed-in user can create such a token.
 */
const isSignOut = (view: AccessView, id: string, actor: Actor): boolean => {
  const token = view.apiTokens().get(id)?.value;
  if (token === undefined || token.parentId || !token.name.startsWith(LOGIN_TOKEN_PREFIX)) return false;
  const isReplacement = ({ ownerId, name, createdAtMs }: ApiTokenRecord): boolean =>
    ownerId === token.ownerId && name === token.name && createdAtMs > token.createdAtMs;
  if (actor.id === id) return true;
  return actor.id === token.ownerId && [...view.apiTokens().values()].some(({ value }) => isReplacement(value));
};

/**
 * Throws `QUOTA_EXCEEDED` if a project member has too many tokens. A token whose parent was revoked still counts,
 * because its record is deleted only after its own revocation or expiry.
 */
const requireTokenBudget = (view: AccessView, actor: Actor, nowMs: number): void => {
  if (actor.budgetOwner === undefined) return;
  const ownerId = getOwnerId(view, actor);
  const existing = [...view.apiTokens().values()].filter(
    ({ value }) =>
      value.ownerId === ownerId &&
      value.revokedAtMs === null &&
      (value.expiresAtMs === null || value.expiresAtMs > nowMs) &&
      findBudgetOwner(view, value, getAncestorTokens(view, value) ?? []) === actor.budgetOwner,
  );
  if (existing.length >= MAX_MEMBER_TOKENS)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `a project member can have at most ${MAX_MEMBER_TOKENS} API tokens`,
      hint: 'Revoke the tokens that you no longer need.',
    });
};

/** Returns the ID of the user who owns the caller's tokens, or null if they originate from the admin socket. */
const getOwnerId = (view: AccessView, actor: Actor): string | null => {
  if (actor.kind === 'admin-socket' || actor.id === null) return null;
  return actor.kind === 'session' ? actor.id : (view.apiTokens().get(actor.id)?.value.ownerId ?? null);
};

/**
 * Returns the caller's own token, or null if the caller did not authenticate with an API token.
 *
 * @throws AppError `FORBIDDEN` if the token or one of its ancestors is missing, or if it has the maximum number of
 *   ancestors.
 */
const getParentToken = (view: AccessView, actor: Actor): ApiTokenRecord | null => {
  if (actor.kind !== 'api-token' || actor.id === null) return null;
  const parent = view.apiTokens().get(actor.id)?.value ?? null;
  if (parent !== null && (getAncestorTokens(view, parent)?.length ?? MAX_TOKEN_ANCESTORS) < MAX_TOKEN_ANCESTORS)
    return parent;
  throw new AppError('FORBIDDEN', {
    message: `API token ${actor.name} cannot create tokens, because it is no longer valid or already has the maximum of ${MAX_TOKEN_ANCESTORS} parent tokens`,
  });
};

const earlierExpiry = (first: number | null, second: number | null): number | null =>
  first === null || second === null ? (first ?? second) : Math.min(first, second);

const canSeeToken = (view: AccessView, record: ApiTokenRecord, actor: Actor): boolean => {
  if (actor.role === 'admin') return true;
  const ownerId = getOwnerId(view, actor);
  if (record.ownerId !== ownerId) return false;
  if (actor.role !== 'member') return ownerId !== null;
  const owner = ownerId === null ? undefined : view.users().get(ownerId)?.value;
  if (owner !== undefined && includesRoles(actor, getUserRoles(view, owner))) return true;
  // An administrator can create tokens for several teams. Each of these tokens sees only itself and its descendants.
  return [record, ...(getAncestorTokens(view, record) ?? [])].some(({ id }) => id === actor.id);
};

/** A job records its creator by name, and backup retention trusts the names of schedules and backup policies. */
const requireUnreservedName = (name: string): void => {
  if (/^(schedule|policy):/.test(name))
    throw new AppError('INVALID_INPUT', {
      message: 'the name of an API token must not start with "schedule:" or "policy:"',
      hint: 'Choose a different name. These prefixes identify the jobs of schedules and backup policies.',
    });
};

const requireWithinCallerPermissions = (input: CreateApiTokenInput, actor: Actor): void => {
  if (ROLES.indexOf(input.role) > ROLES.indexOf(actor.role))
    throw new AppError('FORBIDDEN', {
      message: `an API token cannot have a higher role than its creator (${actor.role})`,
    });
  for (const [project, role] of Object.entries(input.projectRoles ?? {}))
    if (!hasProjectRole(actor, project, role))
      throw new AppError('FORBIDDEN', {
        message: `an API token cannot have the ${role} role in project ${project}, because its creator does not have that role`,
      });
  const excessScopes = input.scopes?.filter((scope) => !scopeAllows(actor.scopes, scope)) ?? [];
  if (excessScopes.length > 0)
    throw new AppError('FORBIDDEN', {
      message: `cannot grant scopes that the creating token does not have: ${excessScopes.join(', ')}`,
    });
};
