/**
 * Which failure of which call may be tried again, and where. Pure; the whole policy of the client is the table below.
 *
 * A query may be repeated anywhere. A change may be repeated when it was provably not looked at, or when it carries an idempotency key: the second
 * answer is then the first one, on any replica. Without quorum nothing is repeated behind the caller's back: at most another replica that has one is looked for.
 */
import type { ErrorCode } from '@quorate/core/errors/codes';

export type CallKind = 'query' | 'mutation' | 'subscription';

/** What to do after a failure. `look-for-quorum`: ask the others once whether they are ready; when none is, it is what it is. */
export type Verdict =
  | { readonly next: 'give-up' }
  | { readonly next: 'elsewhere'; readonly afterMs: number }
  | { readonly next: 'look-for-quorum' };

type Row = {
  /** False: the replica refused before it looked at what was asked. True: it may have been done. */
  readonly mayBeDone: boolean;
  readonly next: 'elsewhere' | 'look-for-quorum';
  /** Before the next try, milliseconds. */
  readonly afterMs: number;
};

/** Codes that another try may change; every other code is an answer. */
const passing = {
  DAEMON_UNREACHABLE: { mayBeDone: true, next: 'elsewhere', afterMs: 0 },
  TIMEOUT: { mayBeDone: true, next: 'elsewhere', afterMs: 0 },
  STARTING: { mayBeDone: false, next: 'elsewhere', afterMs: 0 },
  STOPPING: { mayBeDone: true, next: 'elsewhere', afterMs: 0 },
  NOT_ACTIVE: { mayBeDone: false, next: 'elsewhere', afterMs: 0 },
  LEARNER_READ_ONLY: { mayBeDone: false, next: 'elsewhere', afterMs: 0 },
  /** A voter that is seconds old and cannot keep answers to idempotency keys yet. */
  CA_KEY_MISSING: { mayBeDone: false, next: 'elsewhere', afterMs: 0 },
  ETCD_UNAVAILABLE: { mayBeDone: true, next: 'elsewhere', afterMs: 0 },
  /** An election takes about a second, everywhere. */
  NO_LEADER: { mayBeDone: true, next: 'elsewhere', afterMs: 250 },
  /** This replica may be the one that is cut off. */
  NO_QUORUM: { mayBeDone: true, next: 'look-for-quorum', afterMs: 0 },
} as const satisfies Partial<Record<ErrorCode, Row>>;

type Failed = { readonly kind: CallKind; readonly hasKey: boolean; readonly code: string };

/** What to do after a call failed with this code. */
export const decideRetry = ({ kind, hasKey, code }: Failed): Verdict => {
  const row = isPassing(code) ? passing[code] : null;
  if (row === null) return { next: 'give-up' };
  if (kind === 'mutation' && !hasKey && row.mayBeDone) return { next: 'give-up' };
  return row.next === 'elsewhere' ? { next: 'elsewhere', afterMs: row.afterMs } : { next: 'look-for-quorum' };
};

/** True when the replica is to blame, so that it is left; an election is nobody's fault. */
export const blamesEndpoint = (code: string): boolean =>
  isPassing(code) && code !== 'NO_LEADER' && code !== 'NO_QUORUM';

/** Whether another attempt may get a different response. */
export const isTransient = (code: string): boolean => isPassing(code);

/** Whether a replica may have run a request that failed with this code. */
export const mayHaveRun = (code: string): boolean => isPassing(code) && passing[code].mayBeDone;

const isPassing = (code: string): code is keyof typeof passing => Object.hasOwn(passing, code);
