/**
 * Generates idempotency keys, and decides until when they may be sent. Replicas keep the record of a generated key for
 * only an hour, or until the client releases the key.
 */
import {
  formatGeneratedKey,
  GENERATED_KEY_MAX_AGE_MS,
  getKeyTimeMs,
  MAX_RELEASED_KEYS,
} from '@quorate/core/api/idempotency-keys';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiRequest } from './exchange';
import type { ClientPorts } from './ports';

type Clocks = Pick<ClientPorts, 'now' | 'monotonic'>;
type Mutation = { readonly path: string; readonly input: unknown; readonly key?: string | undefined };

/** Keys are released in groups, so that an occasional request causes no second write. */
const MIN_RELEASED_KEYS = 16;
/** The limit for keys that wait for a request. The records of further keys expire instead. */
const MAX_PENDING_KEYS = 10_000;
/** Replicas store no record for these frequent mutations, so there is nothing to release. */
const WITHOUT_RECORD: ReadonlySet<string> = new Set(['jobs.wait', 'workers.sync']);

/**
 * Generates the idempotency key for one mutation, from the time and 128 random bits.
 *
 * `crypto.randomUUID` is not used, because browsers provide it only to pages that are served over HTTPS.
 */
export const createIdempotencyKey = (nowMs: number = Date.now()): string => {
  const bytes = globalThis.crypto.getRandomValues(new Uint8Array(16));
  return formatGeneratedKey(nowMs, Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(''));
};

/** Builds the request for a mutation, with the caller's key or else with a generated key. */
export const createMutationRequest = (clocks: Clocks, { path, input, key }: Mutation): ApiRequest => ({
  kind: 'mutation',
  path,
  input,
  key: key ?? createIdempotencyKey(clocks.now()),
  isKeyPrivate: key === undefined,
  startedAtMs: clocks.monotonic(),
});

/**
 * Checks that replicas still have the record of a generated key, if an earlier request with that key was applied. Both
 * clocks are checked, because the monotonic clock stops while a host is suspended, and the wall clock can be set back.
 *
 * @throws AppError `OUTCOME_UNKNOWN` with `data.mayBeApplied` if the key is too old to be sent.
 */
export const requireUnexpiredKey = (
  clocks: Clocks,
  { path, key, startedAtMs }: Pick<ApiRequest, 'path' | 'key' | 'startedAtMs'>,
): void => {
  const createdAtMs = key === null ? null : getKeyTimeMs(key);
  if (createdAtMs === null) return;
  const wallAgeMs = Math.abs(clocks.now() - createdAtMs);
  const monotonicAgeMs = startedAtMs === undefined ? 0 : clocks.monotonic() - startedAtMs;
  if (Math.max(wallAgeMs, monotonicAgeMs) <= GENERATED_KEY_MAX_AGE_MS) return;
  throw new AppError('OUTCOME_UNKNOWN', {
    message: `the request was not sent again, because its generated idempotency key is older than ${GENERATED_KEY_MAX_AGE_MS / 60_000} minutes`,
    hint: 'The change may have been applied. Check the result before you repeat the change as a new request.',
    data: { mayBeApplied: true, procedure: path, idempotencyKey: key },
  });
};

/** Collects the keys of one client that will never be sent again, until a later mutation releases them. */
export const createKeyReleases = () => {
  const pending: string[] = [];
  return {
    /** Call this only if the request's only attempt has a known outcome, so that no copy can be in transit. */
    add: ({ path, key, isKeyPrivate }: ApiRequest): void => {
      if (key === null || isKeyPrivate !== true || WITHOUT_RECORD.has(path)) return;
      if (pending.length < MAX_PENDING_KEYS) pending.push(key);
    },
    /** Removes and returns the keys for one request. If that request is lost, their records expire. */
    take: (): readonly string[] => (pending.length < MIN_RELEASED_KEYS ? [] : pending.splice(0, MAX_RELEASED_KEYS)),
  };
};
export type KeyReleases = ReturnType<typeof createKeyReleases>;
