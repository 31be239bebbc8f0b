import { toClientError } from '@quorate/client/client-error';
import type { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { beginSentence } from './format';

/** Why a call did not succeed, ready to be shown: what happened, what to do, and what to quote when asking for help. */
export type ApiFailure = {
  readonly code: ErrorCode | 'UNKNOWN';
  readonly message: string;
  readonly hint: string;
  /** Empty when the request never reached a daemon. */
  readonly requestId: string;
  /** Set for a change that may have been applied. `checking`: the dashboard is still finding out. `unknown`: it has stopped. */
  readonly outcome?: 'checking' | 'unknown';
};

/** Reads whatever a call threw. */
export const readFailure = (thrown: unknown): ApiFailure => {
  const error = toClientError(thrown);
  return error.data.mayBeApplied === true ? { ...describe(error), outcome: 'unknown' } : describe(error);
};

const describe = (error: AppError): ApiFailure => {
  if (error.code === 'INTERNAL' && error.data.requestId === undefined)
    return foreign(error.data.reason === 'not-quorate' ? sentence(error.message) : null);
  const { requestId = '' } = error.data;
  return {
    code: error.code,
    message: sentence(error.message),
    hint: hintOf(error.code) ?? error.hint,
    requestId: String(requestId),
  };
};

/** Not an answer of a daemon: of something in between, or a defect here. */
const foreign = (message: string | null): ApiFailure => ({
  code: 'UNKNOWN',
  message: message ?? 'The response did not come from the Quorate API.',
  hint: 'Check any proxy between your browser and the replica. If there is no proxy, reload the page, because the replica may have been upgraded.',
  requestId: '',
});

/** Where the remedy of the code speaks to somebody at a command line. */
const hintOf = (code: ErrorCode): string | null => {
  if (code === 'DAEMON_UNREACHABLE')
    return 'The dashboard keeps retrying. Check that quorated is running on the replicas and that your browser can reach them.';
  if (code === 'UNAUTHENTICATED') return 'Sign in again.';
  return null;
};

/** Codes after which nobody knows whether the change was made: the request may have arrived, the answer did not, or the cluster could not tell. */
const UNKNOWN_OUTCOMES: ReadonlySet<string> = new Set([
  'DAEMON_UNREACHABLE',
  'TIMEOUT',
  'UNKNOWN',
  'INTERNAL',
  'NO_QUORUM',
  'NO_LEADER',
  'ETCD_UNAVAILABLE',
  'STOPPING',
] satisfies ApiFailure['code'][]);

/** True when nobody knows whether the change was made. */
export const isOutcomeUnknown = (failure: ApiFailure): boolean =>
  failure.outcome !== undefined || UNKNOWN_OUTCOMES.has(failure.code);

/** True when the credentials are no longer good: the reader has to sign in. */
export const endsSession = (failure: ApiFailure): boolean =>
  failure.code === 'UNAUTHENTICATED' || failure.code === 'SESSION_EXPIRED';

/** The daemon writes messages as parts of a sentence. */
const sentence = (text: string): string => {
  const begun = beginSentence(text);
  return /[.!?…]$/.test(begun) ? begun : `${begun}.`;
};
