// Converts errors from API calls to the form that the dashboard displays, and classifies them.

import { toClientError } from '@quorate/client/client-error';
import { type AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { stepsOf } from '@quorate/core/steps/advice';
import type { Step } from '@quorate/core/steps/step-schema';
import { capitalizeSentence } from './format';
import { replaceSteps } from './replace-steps';

/**
 * A failed API call, prepared for display: what happened, what to do, and the request ID to quote in a support request.
 */
export type ApiFailure = {
  readonly code: ErrorCode | 'UNKNOWN';
  readonly message: string;
  readonly hint: string;
  /** The steps whose places `message` and `hint` name. `TextWithTimes` links them. */
  readonly steps?: readonly Step[];
  /** Empty when the request never reached a daemon. */
  readonly requestId: string;
  /**
   * Set for a change that may have been applied. It is `checking` while the dashboard is determining the result, and
   * `unknown` after it has given up.
   */
  readonly outcome?: 'checking' | 'unknown';
  /** Set if the request chose a name that is taken. */
  readonly isNameTaken?: true;
};

export const toApiFailure = (thrown: unknown): ApiFailure => {
  const error = toClientError(thrown);
  return error.data.mayBeApplied === true ? { ...fromAppError(error), outcome: 'unknown' } : fromAppError(error);
};

const fromAppError = (error: AppError): ApiFailure => {
  if (error.data.reason === 'proxy')
    return { code: error.code, message: toSentence(error.message), hint: error.hint, requestId: '' };
  if (error.code === 'INTERNAL' && error.data.requestId === undefined)
    return createUnknownFailure(error.data.reason === 'not-quorate' ? toSentence(error.message) : null);
  const { requestId = '' } = error.data;
  return {
    code: error.code,
    message: toSentence(replaceSteps(error.message, error.steps)),
    hint: getDashboardHint(error.code) ?? replaceSteps(error.hint, error.steps),
    ...stepsOf(error),
    requestId: String(requestId),
    ...((error.data.reason === NAME_TAKEN || error.code === 'USER_NAME_TAKEN') && { isNameTaken: true }),
  };
};

/**
 * Creates the failure for an error that did not come from a daemon, such as a proxy error or a bug in the dashboard.
 */
const createUnknownFailure = (message: string | null): ApiFailure => ({
  code: 'UNKNOWN',
  message: message ?? 'The response did not come from the Quorate API.',
  hint: 'Check any proxy between your browser and the host. If there is no proxy, reload the page, because Quorate may have been upgraded.',
  requestId: '',
});

/** Returns a hint for the dashboard if the default hint of the code is written for CLI users, and null otherwise. */
const getDashboardHint = (code: ErrorCode): string | null => {
  if (code === 'DAEMON_UNREACHABLE')
    return 'The dashboard keeps retrying on all hosts. If this persists, check that your browser can reach them.';
  if (code === 'CONSEQUENCES_NOT_ACCEPTED') return 'To accept this, repeat the change.';
  if (code === 'UNAUTHENTICATED') return 'Sign in again.';
  return null;
};

/**
 * Error codes that leave the outcome of a change unknown: the request may have arrived while the response was lost, or
 * the cluster could not determine the result.
 */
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

/** Returns true if the change may or may not have been applied. */
export const isOutcomeUnknown = (failure: ApiFailure): boolean =>
  failure.outcome !== undefined || UNKNOWN_OUTCOMES.has(failure.code);

/** Returns true if the credentials are no longer valid, so the user must sign in again. */
export const endsSession = (failure: ApiFailure): boolean =>
  failure.code === 'UNAUTHENTICATED' || failure.code === 'SESSION_EXPIRED';

/** Capitalizes a daemon message and adds a final period. The daemon writes its messages as sentence fragments. */
const toSentence = (text: string): string => {
  const capitalized = capitalizeSentence(text);
  return /[.!?…]$/.test(capitalized) ? capitalized : `${capitalized}.`;
};
