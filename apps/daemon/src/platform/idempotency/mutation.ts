/** What the room `once` is asked to do, and what both of its ways share: the seed, the kept answer, the entry. */

import { createHmac } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { type ErrorCode, errorRow, isErrorCode } from '@quorate/core/errors/codes';
import { currentErrorCode, legacyErrorCode } from '@quorate/core/versions/legacy-names';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { ClusterKey } from '@quorate/pki/seal';
import { z } from 'zod';
import type { Appended, AppendWith } from '../audit/store';
import type { Fence } from '../store/held-key';
import type { CommitOptions, Once } from '../store/txn';
import type { AnswerRow, OnceStore, PlannedEntry } from './store';

/** One request to change something. */
export type Mutation = {
  /** Of the caller: the same for the same person or token, whatever the replica. */
  readonly identity: string;
  /** From the header Idempotency-Key; null: nobody will repeat it. */
  readonly key: string | null;
  /** As it came, before any schema: a repeat is byte for byte the same. */
  readonly rawInput: unknown;
  readonly entry: PlannedEntry;
  /** Of the caller's wait for another try of the same key; what runs has its own. */
  readonly signal: AbortSignal;
  /** All that it changes goes through `together`, where it is given one. */
  readonly isOneWrite: boolean;
  /** The lease of the address at which it came in. Its first transaction compares it: refused with NOT_ACTIVE, it has written nothing. */
  readonly fence?: Fence | undefined;
};

/** What the mutation itself is given. */
type Scope = { readonly once: Once };

/** The result of running it: how it ended, and what the audit entry says beyond what was planned. */
export type Ran = {
  readonly outcome: Outcome;
  readonly target: string;
  readonly before: string | null;
  readonly after: string | null;
  /** True when the change itself ended this replica's part in the cluster: others write the entry. */
  readonly endsStore: boolean;
};

export type Run = (scope: Scope) => Promise<Ran>;

/** A mutation with what it is known by. `digest` tells requests of one key apart; null without a key. */
export type Request = { readonly id: string; readonly digest: string | null; readonly mutation: Mutation };

type AuditRecord = PlannedEntry & {
  readonly before: string | null;
  readonly after: string | null;
  readonly result: 'done' | 'refused' | 'failed' | 'unknown';
  readonly code: ErrorCode | null;
};

export type OnceDeps = {
  readonly store: OnceStore;
  /** From the audit room: writes one entry, and what else shall be true with it. */
  readonly appendAudit: (record: AuditRecord, other: AppendWith, write: CommitOptions) => Promise<Appended>;
  /** From there too: the write of an entry, for the transaction of the change that it tells of. */
  readonly oweAudit: (record: AuditRecord) => Op;
  /** Such an entry was written. */
  readonly onAuditOwed: () => void;
  /** Null while this replica does not hold the cluster key. */
  readonly clusterKey: () => Pick<ClusterKey, 'sealer' | 'deriveKey'> | null;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly replica: string;
  readonly failpoint: Failpoint;
};

/** The entry is written even when the caller is gone: what was done must be recorded. */
export const SETTLE_MS = 5_000;
/** When the mutation itself found no quorum, the entry will hardly find one. */
export const SETTLE_HOPELESS_MS = 300;

export const contextOf = (id: string): string => `once/${id}`;

/** The same bytes for the same key and label on every replica; without a key, bytes that nobody can have again. */
export const seedOf = (
  deps: OnceDeps,
  { id, mutation }: Pick<Request, 'id' | 'mutation'>,
): ((label: string) => Buffer) => {
  const secret = (mutation.key === null ? null : deps.clusterKey()?.deriveKey('once')) ?? randomHex(32);
  return (label) => createHmac('sha256', secret).update(`${id}\0${label}`).digest();
};

type Answered = Pick<Request, 'id' | 'digest'> & { readonly startedAtMs: number; readonly outcome: Outcome };

/** What a repeat of the key will be answered with; null when it shall try again, or nobody can repeat it. */
export const answerToKeep = (deps: OnceDeps, { id, digest, startedAtMs, outcome }: Answered): AnswerRow | null => {
  const key = deps.clusterKey();
  if (digest === null || key === null || finalityOf(outcome) !== 'final') return null;
  const sealed = key.sealer.seal(outcomeText(outcome), contextOf(id));
  return {
    v: 1,
    digest,
    replica: deps.replica,
    startedAtMs,
    answeredAtMs: deps.clock.now(),
    outcome: outcome.ok ? 'answer' : 'refusal',
    sealed,
  };
};

export const entryOf = (mutation: Mutation, { outcome, target, before, after }: Ran): AuditRecord => ({
  ...mutation.entry,
  target,
  before,
  after,
  ...resultOf(outcome),
});

const resultOf = (outcome: Outcome): Pick<AuditRecord, 'result' | 'code'> => {
  if (outcome.ok) return { result: 'done', code: null };
  return {
    result: finalityOf(outcome) === 'retry' && isDefectOrOutage(outcome.error) ? 'failed' : 'refused',
    code: outcome.error.code,
  };
};

export const isDefectOrOutage = (error: AppError): boolean =>
  errorRow(error.code).http >= 500 || error.code === 'CANCELLED';

/** How a mutation ended: its answer, or what it was refused with. */
export type Outcome = { readonly ok: true; readonly data: unknown } | { readonly ok: false; readonly error: AppError };

/**
 * What an outcome means for a repeat of its key. `final`: the repeat gets this very outcome. `retry`: something stood in the way that may be gone
 * next time, so the repeat really tries. `nothing`: the request was never understood; it changed nothing and tells nothing.
 */
type Finality = 'final' | 'retry' | 'nothing';

/** Exit status 75 of the error map says "try again". */
const TRY_AGAIN = 75;
const NOT_UNDERSTOOD = new Set(['INVALID_INPUT', 'PAYLOAD_TOO_LARGE', 'UNSUPPORTED_MEDIA_TYPE']);

export const finalityOf = (outcome: Outcome): Finality => {
  if (outcome.ok) return 'final';
  const { code } = outcome.error;
  if (NOT_UNDERSTOOD.has(code)) return 'nothing';
  const row = errorRow(code);
  return row.http >= 500 || row.exit === TRY_AGAIN || code === 'CANCELLED' ? 'retry' : 'final';
};

/** Errors after which etcd takes no entry either: not worth waiting for. */
export const isStoreGone = (error: AppError): boolean =>
  ['NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE', 'NO_SPACE', 'ETCD_CORRUPT'].includes(error.code);

const StoredOutcomeSchema = z.union([
  z.object({ kind: z.literal('answer'), data: z.unknown().optional() }).strict(),
  z
    .object({
      kind: z.literal('refusal'),
      problem: z.object({
        code: z.string().overwrite(currentErrorCode),
        message: z.string(),
        hint: z.string(),
        data: z.record(z.string(), z.unknown()),
      }),
    })
    .strict(),
]);

/** As text, to be sealed. */
export const outcomeText = (outcome: Outcome): string => {
  if (outcome.ok) return JSON.stringify({ kind: 'answer', data: outcome.data });
  const { code, message, hint, data } = outcome.error;
  return JSON.stringify({ kind: 'refusal', problem: { code: legacyErrorCode(code), message, hint, data } });
};

/** The very outcome that was stored. Throws RECORD_UNREADABLE. */
export const outcomeFrom = (text: string): Outcome => {
  const parsed = StoredOutcomeSchema.safeParse(JSON.parse(text));
  if (!parsed.success)
    throw new AppError('RECORD_UNREADABLE', {
      message: 'the stored response for this idempotency key has an invalid format',
      cause: parsed.error,
    });
  if (parsed.data.kind === 'answer') return { ok: true, data: parsed.data.data };
  const { code, ...rest } = parsed.data.problem;
  return { ok: false, error: new AppError(isErrorCode(code) ? code : 'INTERNAL', rest) };
};
