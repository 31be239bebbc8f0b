/** One call, tried until it has an answer, somebody refuses it for good, or its time is over. What may be tried again is in `retry.ts`. */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { ask, type Question, unreachable } from './exchange';
import { describeReason } from './failure-reason';
import type { ClientPorts } from './ports';
import { readReplicas } from './read-answer';
import { blamesEndpoint, decideRetry } from './retry';
import type { Serving } from './serving';
import { markIfUnknown, mayHaveApplied } from './unknown-outcome';
import type { Watchdog } from './watchdog';

/** Longest wait for one answer: the slowest are changes of membership, which wait for etcd to settle. */
const ANSWER_MS = { query: 30_000, mutation: 60_000 } as const;
/** How long after its first failure a call is tried again: an election and a fail-over fit in; a person does not wait longer without word. */
const RETRY_MS = { query: 6_000, mutation: 15_000 } as const;
const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 1_000;

/** Where the bearer token comes from. */
export type Credentials = {
  /** The token to send; null: none. Asked for each try. */
  readonly get: () => string | null;
  /** Gets another one after a replica did not accept this one; resolves with whether it is worth trying again. */
  readonly renew?: (refused: string | null) => Promise<boolean>;
};

export type CallDeps = {
  readonly ports: ClientPorts;
  readonly serving: Serving;
  readonly watchdog: Watchdog;
  readonly credentials: Credentials;
};
export type CallOptions = {
  readonly signal: AbortSignal;
  /** False for the call that renews the token itself. */
  readonly mayRenew: boolean;
  /** An earlier call with the same idempotency key may have been applied. */
  readonly isResend?: boolean;
};

/** The answer. Throws AppError, or the reason of the signal. */
export const call = async (
  deps: CallDeps,
  question: Question,
  { signal, mayRenew, isResend = false }: CallOptions,
): Promise<unknown> => {
  const past: Past = { firstFailureMs: null, failures: 0, canRenew: mayRenew, canSeek: true, maybeDone: isResend };
  for (;;) {
    const { url } = deps.serving.current();
    const token = deps.credentials.get();
    try {
      return await tryOnce(deps, question, { url, token, signal });
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      past.maybeDone ||= mayHaveApplied(question, error);
      await recover(deps, question, { past, url, token, signal, error }).catch((last: unknown) => {
        throw past.maybeDone ? markIfUnknown(question, toAppError(last)) : last;
      });
    }
  }
};

/** What became of the tries so far. */
type Past = {
  firstFailureMs: number | null;
  failures: number;
  canRenew: boolean;
  canSeek: boolean;
  maybeDone: boolean;
};
type Failure = Try & { readonly past: Past; readonly error: AppError };

/** Resolves when another try makes sense, with whoever serves by then; throws what the caller has to be told. */
const recover = async (
  deps: CallDeps,
  question: Question,
  { past, url, token, signal, error }: Failure,
): Promise<void> => {
  const { ports, serving } = deps;
  if (past.canRenew && error.code === 'UNAUTHENTICATED') {
    past.canRenew = false;
    if (await mayTryAgain(deps.credentials, token)) return;
  }
  const verdict = decideRetry({ kind: question.kind, hasKey: question.key !== null, code: error.code });
  if (verdict.next === 'give-up') throw error;
  past.firstFailureMs ??= ports.now();
  if (ports.now() - past.firstFailureMs > RETRY_MS[question.kind]) throw error;
  if (verdict.next === 'look-for-quorum') {
    if (past.canSeek && (await serving.seekReady('no quorum'))) past.canSeek = false;
    else throw error;
    return;
  }
  if (blamesEndpoint(error.code) && !(await serving.suspect(url, reasonOf(error)))) throw silence(serving, error);
  past.failures += 1;
  const hasMoved = serving.current().url !== url;
  if (!hasMoved || verdict.afterMs > 0) await ports.sleep(Math.max(verdict.afterMs, pauseAfter(past.failures)), signal);
};

/** Milliseconds to wait after so many failures in a row at one place: 100, 200, 400 … 1000. */
export const pauseAfter = (failures: number): number =>
  Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** Math.max(0, failures - 1));

/** A word or two for the record: "silent", "STOPPING". */
export const reasonOf = (error: AppError): string =>
  error.code === 'DAEMON_UNREACHABLE' ? String(error.data.reason ?? 'no answer') : error.code;

/** True when there is another token by now, or one could be had. */
export const mayTryAgain = async (credentials: Credentials, refused: string | null): Promise<boolean> =>
  credentials.get() !== refused || (await credentials.renew?.(refused)) === true;

type Try = { readonly url: string; readonly token: string | null; readonly signal: AbortSignal };

const tryOnce = async (
  { ports, serving, watchdog }: CallDeps,
  question: Question,
  { url, token, signal }: Try,
): Promise<unknown> => {
  const { left } = serving.current();
  const late = AbortSignal.timeout(ANSWER_MS[question.kind]);
  const watch = watchdog.watch(url);
  try {
    const answer = await ask(ports, question, { url, token, signal: AbortSignal.any([signal, left, late]) });
    watch.heard();
    serving.heard(url);
    const known = readReplicas(answer);
    if (known !== null) serving.learn(url, known);
    return answer;
  } catch (error) {
    if (isAppError(error) && error.code !== 'DAEMON_UNREACHABLE') serving.heard(url);
    if (signal.aborted) throw error;
    if (left.aborted) throw unreachable(url, 'left', error);
    if (late.aborted)
      throw new AppError('TIMEOUT', { message: `the request to ${url} timed out`, cause: error, data: { url } });
    throw error;
  } finally {
    watch.stop();
  }
};

/** Nobody answered: says who was asked and with what result. */
const silence = (serving: Serving, last: AppError): AppError => {
  if (last.code !== 'DAEMON_UNREACHABLE') return last;
  const asked = serving
    .state()
    .endpoints.map(({ url, name, failure }) => `${name ?? url} (${describeReason(failure?.reason)})`);
  return new AppError('DAEMON_UNREACHABLE', {
    message: `cannot reach any replica: ${asked.join(', ')}`,
    cause: last,
    data: last.data,
  });
};
