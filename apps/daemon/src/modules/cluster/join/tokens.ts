/** Join tokens: minted, listed, revoked, and proven by a joiner. The plaintext is shown once; the store holds its SHA-256. */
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
import { pluralize } from '@quorate/core/text/format';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { lazy } from '@quorate/kit/lazy';
import type { Stored } from '../../../platform/store/records';
import type { AuditedChange } from '../../../platform/store/txn';
import type { JoinTokenRow, JoinTokensStore } from './tokens-store';

type TokensDeps = {
  readonly store: Pick<JoinTokensStore, 'get' | 'list' | 'create' | 'replace'>;
  readonly clock: Pick<Clock, 'now'>;
  /** The write of an event, committed with the change that it tells of. */
  readonly eventToPut: (event: Parameters<RecordEvent>[0], signal: AbortSignal) => Promise<Op>;
  readonly caFingerprint: string;
  /** etcd.cluster_token; invitations carry it, so that the joiner need not know it. */
  readonly clusterToken: string;
  /** Replica listeners of the cluster as known now, this one first. */
  readonly replicaUrls: () => readonly string[];
  /** SHA-256, in hex, of the CA as this replica hands it out to hosts that install from it; null: they cannot. */
  readonly handsOn: () => string | null;
  /** Why the cluster can have no further standby; null: it can. */
  readonly whyNoStandby?: () => string | null;
};

const defaultClusterToken = lazy(() => ConfigSchema.parse({}).etcd.cluster_token);

export const createJoinTokens = (deps: TokensDeps) => ({
  create: async (
    input: CreateJoinTokenInput,
    { actor, once, audit, signal }: AuditedChange,
  ): Promise<CreateJoinTokenOutput> => {
    const isNode = input.kind === 'node';
    if (isNode && input.standby)
      throw new AppError('INVALID_INPUT', {
        message: 'the standby option applies only to join tokens for replicas, not to tokens for nodes',
      });
    const why = input.standby ? (deps.whyNoStandby?.() ?? null) : null;
    if (why !== null)
      throw new AppError('CONFLICT', {
        message: why,
        hint: 'Check the versions of the replicas with "quorate cluster member list" and "quorate upgrade plan".',
      });
    const id = formatTokenId(once.seed('join token id').subarray(0, TOKEN_ID_BYTES));
    const plaintext = formatJoinToken({ id, secret: once.seed('join token secret').subarray(0, TOKEN_SECRET_BYTES) });
    const nowMs = deps.clock.now();
    const fresh: JoinTokenRow = {
      v: 1,
      id,
      kind: input.kind,
      name: input.name ?? null,
      sha256: digest(plaintext).toString('hex'),
      createdAtMs: nowMs,
      createdBy: actor.name,
      expiresAtMs: nowMs + (input.ttl ?? JOIN_TOKEN_TTL_MS.default),
      maxUses: input.maxUses ?? 1,
      ...(input.standby ? { standby: true } : {}),
      revokedAtMs: null,
      uses: [],
    };
    const told = await deps.eventToPut(
      {
        type: 'token.created',
        subject: id,
        detail: `Created by ${actor.name}, valid for ${pluralize(fresh.maxUses, 'use')}`,
      },
      signal,
    );
    const outcome = await deps.store.create(fresh, { signal, besides: [told], together: once.together });
    const row = outcome === 'conflict' ? await madeBefore(deps.store, fresh, signal) : fresh;
    audit.change({ target: id, after: describeToken(row, nowMs) });
    const urls = [...deps.replicaUrls()];
    const from = urls[0];
    const caSha256 = deps.handsOn();
    const invitation = formatInvitation({
      token: plaintext,
      urls,
      caFingerprint: deps.caFingerprint,
      ...(deps.clusterToken === defaultClusterToken() ? {} : { clusterToken: deps.clusterToken }),
    });
    return {
      token: describeToken(row, nowMs),
      plaintext,
      invitation,
      caFingerprint: deps.caFingerprint,
      replicaUrls: urls,
      joinCommand: `sudo quorated ${isNode ? 'agent' : 'join'} --invite ${invitation} --name "$(hostname)"`,
      installCommand:
        from === undefined || caSha256 === null ? null : installCommand({ from, caSha256, invitation, isNode }),
    };
  },

  /** Newest first: the very same array while none has changed or expired. */
  list: createList(deps),

  /** Throws NOT_FOUND. Revoking a token twice is no error. */
  revoke: async (id: string, { actor, once, audit, signal }: AuditedChange): Promise<JoinToken> => {
    for (;;) {
      const stored = await deps.store.get(id, { signal });
      if (!stored) throw new AppError('NOT_FOUND', { message: `join token ${id} does not exist`, data: { id } });
      if (stored.value.revokedAtMs !== null) return describeToken(stored.value, deps.clock.now());
      const row = { ...stored.value, revokedAtMs: deps.clock.now() };
      const told = await deps.eventToPut(
        { type: 'token.revoked', subject: id, detail: `Revoked by ${actor.name}` },
        signal,
      );
      const outcome = await deps.store.replace(stored, row, { signal, besides: [told], together: once.together });
      if (outcome === 'conflict') continue;
      const [before, after] = [stored.value, row].map((one) => describeToken(one, deps.clock.now()));
      audit.change({ target: id, before, after });
      return describeToken(row, deps.clock.now());
    }
  },
});

export type JoinTokens = ReturnType<typeof createJoinTokens>;

/** Sorts by time, then by id: a place in the list that stays when tokens before it go. */
export const placeOf = ({ createdAt, id }: JoinToken): string => `${createdAt}.${id}`;

const createList = ({ store, clock }: TokensDeps) => {
  let last: {
    readonly rows: unknown;
    readonly sinceMs: number;
    readonly untilMs: number;
    readonly tokens: readonly JoinToken[];
  } | null = null;
  return async (signal: AbortSignal): Promise<readonly JoinToken[]> => {
    const rows = await store.list(signal);
    const nowMs = clock.now();
    if (last?.rows !== rows || nowMs < last.sinceMs || nowMs >= last.untilMs) {
      const untilMs = rows.reduce(
        (first, { expiresAtMs }) => (expiresAtMs > nowMs ? Math.min(first, expiresAtMs) : first),
        Number.POSITIVE_INFINITY,
      );
      const tokens = rows
        .map((row) => describeToken(row, nowMs))
        .sort((one, other) => (placeOf(one) > placeOf(other) ? -1 : 1));
      last = { rows, sinceMs: nowMs, untilMs, tokens };
    }
    return last.tokens;
  };
};

/** The token that an earlier try of the same request made: the same id and the same secret. Throws CONFLICT for any other. */
const madeBefore = async (
  store: Pick<JoinTokensStore, 'get'>,
  fresh: JoinTokenRow,
  signal: AbortSignal,
): Promise<JoinTokenRow> => {
  const found = (await store.get(fresh.id, { signal }))?.value;
  if (found?.sha256 !== fresh.sha256)
    throw new AppError('CONFLICT', { message: `join token ${fresh.id} already exists` });
  return found;
};

/**
 * The token a joiner presents, proven. One public text for unknown, wrong, expired, revoked and wrong kind, so that nobody learns which
 * ids exist: JOIN_TOKEN_INVALID. A join that already spent a use of the token may present it again whatever became of it since.
 */
export const proveToken = async (
  deps: { readonly store: Pick<JoinTokensStore, 'get'>; readonly clock: Pick<Clock, 'now'> },
  presented: { plaintext: string; joinId: string /** Default: cluster. */; kind?: JoinTokenRow['kind'] },
  signal: AbortSignal,
): Promise<Stored<JoinTokenRow>> => {
  const parsed = parseJoinToken(presented.plaintext);
  const stored = parsed.ok ? await deps.store.get(parsed.id, { signal }) : null;
  const expected = stored ? Buffer.from(stored.value.sha256, 'hex') : Buffer.alloc(32);
  const matches = timingSafeEqual(digest(parsed.ok ? parsed.plaintext : ''), expected);
  if (!stored || !matches || stored.value.kind !== (presented.kind ?? 'cluster')) throw invalidToken();
  if (stored.value.uses.some((use) => use.joinId === presented.joinId)) return stored;
  if (stored.value.revokedAtMs !== null || stored.value.expiresAtMs <= deps.clock.now()) throw invalidToken();
  return stored;
};

const invalidToken = (): AppError => new AppError('JOIN_TOKEN_INVALID', { message: 'the join token is not valid' });

const digest = (plaintext: string): Buffer => hash('sha256', plaintext, 'buffer');

/** What the API shows of a token. */
export const describeToken = (row: JoinTokenRow, nowMs: number): JoinToken => ({
  id: row.id,
  kind: row.kind,
  name: row.name,
  state: tokenState(row, nowMs),
  createdAt: new Date(row.createdAtMs).toISOString(),
  createdBy: row.createdBy,
  expiresAt: new Date(row.expiresAtMs).toISOString(),
  maxUses: row.maxUses,
  ...(row.standby ? { standby: true } : {}),
  uses: row.uses.map((use) => ({
    joinId: use.joinId,
    memberName: use.memberName,
    at: new Date(use.atMs).toISOString(),
    from: use.from,
  })),
});

const tokenState = (row: JoinTokenRow, nowMs: number): JoinToken['state'] => {
  if (row.revokedAtMs !== null) return 'revoked';
  if (row.uses.length >= row.maxUses) return 'exhausted';
  return row.expiresAtMs <= nowMs ? 'expired' : 'active';
};
