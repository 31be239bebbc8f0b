/**
 * Types and helpers of the idempotency service (`service.ts`): the seed of a mutation, the response that is stored for
 * retries, and the audit entry. See DESIGN.md.
 */

import { createHmac } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { AppError } from '@quorate/core/errors/app-error';
import { type ErrorCode, getErrorDefinition, isErrorCode } from '@quorate/core/errors/codes';
import { stepsOf } from '@quorate/core/steps/advice';
import { StepsSchema } from '@quorate/core/steps/step-schema';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import type { Appended, AppendWith } from '../audit/records';
import type { AuditedChange, Outcome } from '../store/group-member';
import type { Fence } from '../store/lock';
import type { CommitOptions, Idempotency } from '../store/txn';
import type { IdempotencyStore, PlannedEntry, StoredResponse } from './store';

/** One API request that changes something. */
export type Mutation = {
  /** Identifies the caller. It is the same for a given user or token on every replica. */
  readonly identity: string;
  /** The Idempotency-Key header, or null if the request has none. */
  readonly key: string | null;
  /** The input before validation. A retry must have the same input. */
  readonly rawInput: unknown;
  readonly entry: PlannedEntry;
  /** Aborts the wait for another attempt with the same key. The running mutation has a separate signal. */
  readonly signal: AbortSignal;
  /** True if the mutation passes all its changes to `idempotency.deferTxn`, when that is provided. */
  readonly isOneWrite: boolean;
  /** Set if the mutation's service commits it in a group. Returns the result to audit for an outcome of the service. */
  readonly describeInGroup?: ((outcome: Outcome, change: AuditedChange) => MutationResult) | undefined;
  /** The account that is charged for what the mutation writes, if the caller has budgets. */
  readonly budgetAccount?: string | undefined;
  /** Set if a budget is used up. It is thrown unless an earlier attempt with the same key was admitted. */
  readonly budgetError?: AppError;
  /**
   * Set if the request arrived at the virtual IP. The first transaction checks that this replica still holds the
   * virtual IP. If not, the request fails with `NOT_ACTIVE` and nothing is written.
   */
  readonly fence?: Fence | undefined;
};

/** What the mutation's handler receives. */
type HandlerContext = { readonly idempotency: Idempotency };

/** The result of running a mutation: its outcome, and the audit fields that are known only afterward. */
export type MutationResult = {
  readonly outcome: Outcome;
  readonly target: string;
  readonly subject?: AuditEntry['subject'];
  /** Replaces the input of the planned entry. */
  readonly input?: string;
  readonly before: string | null;
  readonly after: string | null;
  /** True if the change removed this replica from the cluster, so that another replica must write the audit entry. */
  readonly removesSelf: boolean;
};

/** Runs the procedure of a mutation. Errors are returned in the outcome. */
export type MutationHandler = (scope: HandlerContext) => Promise<MutationResult>;

/**
 * A mutation with its storage ID. `digest` is a hash of the request that detects the reuse of a key for a different
 * request. It is null if there is no key.
 */
export type IdentifiedMutation = { readonly id: string; readonly digest: string | null; readonly mutation: Mutation };

type AuditRecord = PlannedEntry & {
  readonly subject?: AuditEntry['subject'];
  readonly before: string | null;
  readonly after: string | null;
  readonly result: 'done' | 'refused' | 'failed' | 'unknown';
  readonly code: ErrorCode | null;
};

export type IdempotencyDeps = {
  readonly store: IdempotencyStore;
  /** Appends an audit entry, atomically with the comparisons and writes in `extraOps`. */
  readonly appendAudit: (record: AuditRecord, extraOps: AppendWith, write: CommitOptions) => Promise<Appended>;
  /** Returns the put of a pending audit entry, for the transaction of the audited change. */
  readonly toPendingAuditPut: (record: AuditRecord) => Op;
  /** Called after a pending audit entry was committed. */
  readonly onPendingAuditWritten: () => void;
  /** Returns null while this replica does not have the cluster key. */
  readonly clusterKey: () => Pick<ClusterKey, 'cipher' | 'deriveKey'> | null;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly replica: string;
  readonly failpoint: Failpoint;
};

/** The time limit for writing the audit entry. The entry is written even if the client has disconnected. */
export const RECORD_TIMEOUT_MS = 5_000;
/**
 * A shorter limit for when the write is unlikely to succeed, such as after the mutation failed for lack of a quorum.
 */
export const RECORD_SHORT_TIMEOUT_MS = 300;

/** The size of the random value from which a mutation's IDs and secrets are derived. */
export const NONCE_BYTES = 16;

/** Returns the encryption context that binds a stored response to its mutation ID. */
const toEncryptionContext = (id: string): string => `responses/${id}`;

/**
 * Returns the mutation's `seed` function. It gives the same bytes for the same nonce and label on every replica.
 * A key that is reused after its record is gone gets a new nonce, and therefore new IDs and secrets.
 * Without a key, the bytes are random.
 */
export const createSeed = (
  deps: IdempotencyDeps,
  { id, mutation }: Pick<IdentifiedMutation, 'id' | 'mutation'>,
  nonce: string,
): ((label: string) => Buffer) => {
  const clusterKey = mutation.key === null ? null : deps.clusterKey();
  const secret = clusterKey === null ? randomHex(32) : getSeedKey(clusterKey);
  return (label) => createHmac('sha256', secret).update(`${id}\0${nonce}\0${label}`).digest();
};

const getSeedKey = memoizeByObject((key: Pick<ClusterKey, 'deriveKey'>) => key.deriveKey('idempotency'));

type FinishedMutation = Pick<IdentifiedMutation, 'id' | 'digest'> & {
  readonly startedAtMs: number;
  readonly outcome: Outcome;
  /** Whether a retry must get this outcome. By default, `classifyOutcome` decides. */
  readonly isFinal?: boolean;
};

/** Returns the encrypted response to store for retries, or null if a retry should run again or no retry is possible. */
export const toStoredResponse = (
  deps: IdempotencyDeps,
  { id, digest, startedAtMs, outcome, isFinal = classifyOutcome(outcome) === 'final' }: FinishedMutation,
): StoredResponse | null => {
  const key = deps.clusterKey();
  if (digest === null || key === null || !isFinal) return null;
  const ciphertext = key.cipher.encrypt(compress(serializeOutcome(outcome)), toEncryptionContext(id));
  return {
    v: 1,
    digest,
    replica: deps.replica,
    startedAtMs,
    respondedAtMs: deps.clock.now(),
    outcome: outcome.ok ? 'response' : 'rejection',
    ciphertext,
  };
};

/** A shorter response is stored as it is, because compression would save little. */
const COMPRESS_FROM_CHARS = 2_048;
/** The first byte of gzip data, with which JSON cannot start. */
const GZIP_MARKER = 0x1f;

const compress = (text: string): string | Buffer => (text.length < COMPRESS_FROM_CHARS ? text : gzipSync(text));

/** Returns the serialized outcome in a decrypted response. */
const decompress = (plaintext: Buffer): string =>
  (plaintext[0] === GZIP_MARKER ? gunzipSync(plaintext) : plaintext).toString('utf8');

export const mismatchError = (): AppError =>
  new AppError('IDEMPOTENCY_MISMATCH', { message: 'this idempotency key was already used for a different request' });

/**
 * Decrypts the stored outcome for a key.
 * @throws AppError `IDEMPOTENCY_MISMATCH` if it belongs to a different request, `CA_KEY_MISSING` without the cluster
 *   key, or `DECRYPTION_FAILED` if it can no longer be decrypted.
 */
export const decryptOutcome = (
  deps: IdempotencyDeps,
  id: string,
  { record, digest }: { record: StoredResponse; digest: string | null },
): Outcome => {
  if (record.digest !== digest) throw mismatchError();
  const key = deps.clusterKey();
  if (key === null)
    throw new AppError('CA_KEY_MISSING', {
      message:
        'this replica cannot read the stored response for this idempotency key yet, because it does not have the cluster key',
    });
  return parseOutcome(decompress(key.cipher.decrypt(record.ciphertext, toEncryptionContext(id))));
};

/** Combines the planned audit entry with the result of the mutation. */
export const toAuditRecord = (
  mutation: Mutation,
  { outcome, target, subject, input = mutation.entry.input, before, after }: MutationResult,
): AuditRecord => ({
  ...mutation.entry,
  target,
  ...(subject && { subject }),
  input,
  before,
  after,
  ...toAuditResult(outcome),
});

const toAuditResult = (outcome: Outcome): Pick<AuditRecord, 'result' | 'code'> => {
  if (outcome.ok) return { result: 'done', code: null };
  return {
    result: classifyOutcome(outcome) === 'retry' && isServerFailure(outcome.error) ? 'failed' : 'refused',
    code: outcome.error.code,
  };
};

/** Returns true for server errors (HTTP 5xx) and canceled calls, as opposed to rejections of the request. */
export const isServerFailure = (error: AppError): boolean =>
  getErrorDefinition(error.code).http >= 500 || error.code === 'CANCELLED';

/**
 * What an outcome means for a retry with the same key:
 * - `final`: the retry gets the same outcome.
 * - `retry`: the error may be temporary, so the retry runs the mutation again.
 * - `nothing`: the request was invalid or lacked a confirmation, so it changed nothing and is not recorded.
 */
type Finality = 'final' | 'retry' | 'nothing';

/** The exit status that marks temporary errors in the error table (EX_TEMPFAIL). */
const TEMPORARY_FAILURE_EXIT = 75;
const INVALID_REQUEST_CODES = new Set([
  'INVALID_INPUT',
  'PAYLOAD_TOO_LARGE',
  'UNSUPPORTED_MEDIA_TYPE',
  'CONSEQUENCES_NOT_ACCEPTED',
]);

/** Classifies an outcome to decide whether it is stored for retries. */
export const classifyOutcome = (outcome: Outcome): Finality => {
  if (outcome.ok) return 'final';
  const { code } = outcome.error;
  if (INVALID_REQUEST_CODES.has(code)) return 'nothing';
  const errorInfo = getErrorDefinition(code);
  return errorInfo.http >= 500 || errorInfo.exit === TEMPORARY_FAILURE_EXIT || code === 'CANCELLED' ? 'retry' : 'final';
};

/** Returns true for errors that indicate that etcd will not accept the audit entry either. */
export const isStoreUnavailable = (error: AppError): boolean =>
  ['NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE', 'NO_SPACE', 'ETCD_CORRUPT'].includes(error.code);

// @stored encrypted/response
export const StoredOutcomeSchema = z.union([
  z.object({ kind: z.literal('response'), data: z.unknown().optional() }).strict(),
  z
    .object({
      kind: z.literal('rejection'),
      problem: z.object({
        code: z.string(),
        message: z.string(),
        hint: z.string(),
        steps: StepsSchema,
        data: z.record(z.string(), z.unknown()),
      }),
    })
    .strict(),
]);

/** Serializes an outcome to JSON, which the caller encrypts. */
export const serializeOutcome = (outcome: Outcome): string => {
  if (outcome.ok) return JSON.stringify({ kind: 'response', data: outcome.data });
  const { code, message, hint, data } = outcome.error;
  return JSON.stringify({ kind: 'rejection', problem: { code, message, hint, ...stepsOf(outcome.error), data } });
};

/**
 * Parses the result of `serializeOutcome`.
 * @throws AppError `RECORD_UNREADABLE` if the JSON has an unexpected format.
 */
export const parseOutcome = (text: string): Outcome => {
  const parsed = StoredOutcomeSchema.safeParse(JSON.parse(text));
  if (!parsed.success)
    throw new AppError('RECORD_UNREADABLE', {
      message: 'the stored response for this idempotency key has an invalid format',
      cause: parsed.error,
    });
  if (parsed.data.kind === 'response') return { ok: true, data: parsed.data.data };
  const { code, ...rest } = parsed.data.problem;
  return { ok: false, error: new AppError(isErrorCode(code) ? code : 'INTERNAL', rest) };
};
