/**
 * Creates, lists, revokes and verifies join tokens. A token's secret is returned only once, and the store holds only
 * its SHA-256 digest.
 */

import { hash, timingSafeEqual } from 'node:crypto';
import {
  type CreateJoinTokenInput,
  type CreateJoinTokenOutput,
  JOIN_TOKEN_TTL_MS,
  type JoinToken,
} from '@quorate/core/api/join-tokens';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { formatInvitation, installCommand } from '@quorate/core/join/invitation';
import {
  formatJoinToken,
  formatTokenId,
  parseJoinToken,
  TOKEN_ID_BYTES,
  TOKEN_SECRET_BYTES,
} from '@quorate/core/join/token';
import { advice, step } from '@quorate/core/steps/advice';
import { pluralize } from '@quorate/core/text/format';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { lazy } from '@quorate/kit/lazy';
import type { Stored } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JoinTokenRecord, JoinTokensStore } from './tokens-store';

type TokensDeps = {
  readonly store: Pick<JoinTokensStore, 'get' | 'list' | 'create' | 'replace'>;
  readonly clock: Pick<Clock, 'now'>;
  /** Builds the etcd operation that stores an event, so that the event is committed together with the change. */
  readonly eventToPut: (event: Parameters<RecordEvent>[0], signal: AbortSignal) => Promise<Op>;
  readonly caFingerprint: string;
  /**
   * The value of `etcd.cluster_token`. Invitations include it, so that the joining host does not have to configure it.
   */
  readonly clusterToken: string;
  /** Returns the URLs of the known replica listeners, starting with this replica. */
  readonly replicaUrls: () => readonly string[];
  /**
   * Returns the hex SHA-256 of the CA file that hosts download when they install Quorate from this replica, or null if
   * this replica cannot serve the installer.
   */
  readonly installerCaSha256: () => string | null;
  /** Returns the reason why the cluster cannot add a standby, or null if it can. */
  readonly findStandbyBlocker?: () => string | null;
};

const defaultClusterToken = lazy(() => ConfigSchema.parse({}).etcd.cluster_token);

/** The dead host that a token replaces. With `enablesNode`, the commands also turn the new replica into a node. */
type ReplacedHost = { readonly name: string; readonly enablesNode: boolean };

export const createJoinTokens = (deps: TokensDeps) => ({
  create: async (
    input: CreateJoinTokenInput,
    { actor, idempotency, audit, signal }: AuditedMutationContext,
    replaces?: ReplacedHost,
  ): Promise<CreateJoinTokenOutput> => {
    const isNode = input.kind === 'node';
    requireConsistentRoles(input);
    const blocker = input.standby ? (deps.findStandbyBlocker?.() ?? null) : null;
    if (blocker !== null)
      throw new AppError('CONFLICT', {
        message: blocker,
        hint: advice`Check the versions of the hosts with ${step('list-members')}.`,
      });
    const id = formatTokenId(idempotency.seed('join token id').subarray(0, TOKEN_ID_BYTES));
    const plaintext = formatJoinToken({
      id,
      secret: idempotency.seed('join token secret').subarray(0, TOKEN_SECRET_BYTES),
    });
    const nowMs = deps.clock.now();
    const newRecord: JoinTokenRecord = {
      v: 1,
      id,
      kind: input.kind,
      name: input.name ?? null,
      ...(replaces && { name: `replacement of ${replaces.name}`.slice(0, 63), replaces: replaces.name }),
      sha256: digest(plaintext).toString('hex'),
      createdAtMs: nowMs,
      createdBy: actor.name,
      expiresAtMs: nowMs + (input.ttl ?? JOIN_TOKEN_TTL_MS.default),
      maxUses: input.maxUses ?? 1,
      ...(input.standby ? { standby: true } : {}),
      ...(input.witness && { witness: true }),
      revokedAtMs: null,
      uses: [],
    };
    const eventOp = await deps.eventToPut(
      {
        type: 'token.created',
        subject: id,
        detail: `Created by ${actor.name}, valid for ${pluralize(newRecord.maxUses, 'use')}`,
      },
      signal,
    );
    const outcome = await deps.store.create(newRecord, { signal, extraOps: [eventOp], deferTxn: idempotency.deferTxn });
    const record = outcome === 'conflict' ? await findTokenOfEarlierAttempt(deps.store, newRecord, signal) : newRecord;
    audit.change({ target: id, after: describeToken(record, nowMs) });
    const urls = [...deps.replicaUrls()];
    const from = urls[0];
    const caSha256 = deps.installerCaSha256();
    const invitation = formatInvitation({
      token: plaintext,
      urls,
      caFingerprint: deps.caFingerprint,
      ...(deps.clusterToken === defaultClusterToken() ? {} : { clusterToken: deps.clusterToken }),
      ...(isNode && { role: 'node' }),
      ...(input.witness && { witness: true }),
      ...(input.vms === false && { vms: false }),
      name: replaces?.name,
    });
    const suffix = formatSuffix(replaces, '');
    return {
      token: describeToken(record, nowMs),
      plaintext,
      invitation,
      caFingerprint: deps.caFingerprint,
      replicaUrls: urls,
      joinCommand: `sudo quorated ${isNode ? 'agent' : 'join'} --invite ${invitation}${formatSuffix(replaces, 'sudo ') || ' --name "$(hostname)"'}`,
      installCommand:
        from === undefined || caSha256 === null ? null : installCommand({ from, caSha256, invitation, isNode, suffix }),
    };
  },

  /** Lists all tokens, newest first. The result is the same array instance until a token changes or expires. */
  list: createList(deps),

  /**
   * Revokes a token. The call is idempotent.
   *
   * @throws AppError `NOT_FOUND` if the token does not exist.
   */
  revoke: (id: string, { actor, idempotency, audit, signal }: AuditedMutationContext): Promise<JoinToken> =>
    retryOnConflict({ signal }, async () => {
      const stored = await deps.store.get(id, { signal });
      if (!stored) throw new AppError('NOT_FOUND', { message: `join token ${id} does not exist`, data: { id } });
      if (stored.value.revokedAtMs !== null) return describeToken(stored.value, deps.clock.now());
      const record = { ...stored.value, revokedAtMs: deps.clock.now() };
      const eventOp = await deps.eventToPut(
        { type: 'token.revoked', subject: id, detail: `Revoked by ${actor.name}` },
        signal,
      );
      const outcome = await deps.store.replace(stored, record, {
        signal,
        extraOps: [eventOp],
        deferTxn: idempotency.deferTxn,
      });
      if (outcome === 'conflict') return RETRY;
      const [before, after] = [stored.value, record].map((version) => describeToken(version, deps.clock.now()));
      audit.change({ target: id, before, after });
      return describeToken(record, deps.clock.now());
    }),
});

const requireConsistentRoles = ({ kind, standby, witness, vms }: CreateJoinTokenInput): void => {
  if (kind === 'node' && (standby || witness || vms === false))
    throw new AppError('INVALID_INPUT', {
      message: 'the options standby, witness and vms do not apply to hosts that only run VMs',
    });
  if (witness && (standby || vms))
    throw new AppError('INVALID_INPUT', { message: 'a witness cannot be a standby or run VMs' });
};

/** Returns what follows the invitation in the commands of a replacement. */
const formatSuffix = (replaces: ReplacedHost | undefined, sudo: string): string =>
  replaces ? ` --name ${replaces.name}${replaces.enablesNode ? ` && ${sudo}quorated node enable` : ''}` : '';

export type JoinTokens = ReturnType<typeof createJoinTokens>;

/**
 * Returns a key that sorts by creation time and then by ID. As a page cursor, it stays valid when tokens are deleted.
 */
export const tokenSortKey = ({ createdAt, id }: JoinToken): string => `${createdAt}.${id}`;

/** Creates the `list` function, which caches its result until the records change or the next token expires. */
const createList = ({ store, clock }: TokensDeps) => {
  let cached: {
    readonly records: unknown;
    readonly sinceMs: number;
    readonly untilMs: number;
    readonly tokens: readonly JoinToken[];
  } | null = null;
  return async (signal: AbortSignal): Promise<readonly JoinToken[]> => {
    const records = await store.list(signal);
    const nowMs = clock.now();
    if (cached?.records !== records || nowMs < cached.sinceMs || nowMs >= cached.untilMs) {
      const untilMs = records.reduce(
        (first, { expiresAtMs }) => (expiresAtMs > nowMs ? Math.min(first, expiresAtMs) : first),
        Number.POSITIVE_INFINITY,
      );
      const tokens = records
        .map((record) => describeToken(record, nowMs))
        .sort((a, b) => (tokenSortKey(a) > tokenSortKey(b) ? -1 : 1));
      cached = { records, sinceMs: nowMs, untilMs, tokens };
    }
    return cached.tokens;
  };
};

/**
 * Returns the token that an earlier attempt of the same request created, which has the same ID and secret.
 *
 * @throws AppError `CONFLICT` if the ID belongs to a different token.
 */
const findTokenOfEarlierAttempt = async (
  store: Pick<JoinTokensStore, 'get'>,
  newRecord: JoinTokenRecord,
  signal: AbortSignal,
): Promise<JoinTokenRecord> => {
  const existing = (await store.get(newRecord.id, { signal }))?.value;
  if (existing?.sha256 !== newRecord.sha256)
    throw new AppError('CONFLICT', { message: `join token ${newRecord.id} already exists` });
  return existing;
};

/**
 * Verifies a token that a joining host presents, and returns its record. `kind` defaults to `cluster`. A join that has
 * already consumed a use may present the token again, even if it has since expired or been revoked.
 *
 * @throws AppError `JOIN_TOKEN_INVALID`, with the same message for an unknown, wrong, expired or revoked token and for
 *   the wrong kind, so that callers cannot discover which IDs exist.
 */
export const verifyJoinToken = async (
  deps: { readonly store: Pick<JoinTokensStore, 'get'>; readonly clock: Pick<Clock, 'now'> },
  presented: { plaintext: string; joinId: string; kind?: JoinTokenRecord['kind'] },
  signal: AbortSignal,
): Promise<Stored<JoinTokenRecord>> => {
  const parsed = parseJoinToken(presented.plaintext);
  const stored = parsed.ok ? await deps.store.get(parsed.id, { signal }) : null;
  const expected = stored ? Buffer.from(stored.value.sha256, 'hex') : Buffer.alloc(32);
  const matches = timingSafeEqual(digest(parsed.ok ? parsed.plaintext : ''), expected);
  if (!stored || !matches || stored.value.kind !== (presented.kind ?? 'cluster')) throw invalidToken();
  if (stored.value.uses.some((use) => use.joinId === presented.joinId)) return stored;
  if (stored.value.revokedAtMs !== null || stored.value.expiresAtMs <= deps.clock.now()) throw invalidToken();
  return stored;
};

/** Throws `FORBIDDEN` if the token admits the replacement of a host with another name. */
export const requireTokenName = ({ replaces }: JoinTokenRecord, name: string): void => {
  if (replaces === undefined || replaces === name) return;
  throw new AppError('FORBIDDEN', {
    message: `this invitation is for the replacement of host ${replaces}, and cannot be used with the name ${name}`,
    hint: `Run the command again with --name ${replaces}.`,
  });
};

const invalidToken = (): AppError => new AppError('JOIN_TOKEN_INVALID', { message: 'the join token is not valid' });

const digest = (plaintext: string): Buffer => hash('sha256', plaintext, 'buffer');

/** Converts a token record to its API form. */
export const describeToken = (record: JoinTokenRecord, nowMs: number): JoinToken => ({
  id: record.id,
  kind: record.kind,
  name: record.name,
  state: tokenState(record, nowMs),
  createdAt: new Date(record.createdAtMs).toISOString(),
  createdBy: record.createdBy,
  expiresAt: new Date(record.expiresAtMs).toISOString(),
  maxUses: record.maxUses,
  ...(record.standby ? { standby: true } : {}),
  ...(record.replaces === undefined ? {} : { replaces: record.replaces }),
  uses: record.uses.map((use) => ({
    joinId: use.joinId,
    memberName: use.memberName,
    at: new Date(use.atMs).toISOString(),
    from: use.from,
  })),
});

const tokenState = (record: JoinTokenRecord, nowMs: number): JoinToken['state'] => {
  if (record.revokedAtMs !== null) return 'revoked';
  if (record.uses.length >= record.maxUses) return 'exhausted';
  return record.expiresAtMs <= nowMs ? 'expired' : 'active';
};
