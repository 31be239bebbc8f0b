/** The type of an entry in the error table (`codes.ts`). */

import type { Wording } from '../steps/advice';

/** The subset of tRPC v11 error codes that Quorate uses. */
export type TrpcCode =
  | 'BAD_REQUEST'
  | 'UNAUTHORIZED'
  | 'FORBIDDEN'
  | 'NOT_FOUND'
  | 'CONFLICT'
  | 'PRECONDITION_FAILED'
  | 'PAYLOAD_TOO_LARGE'
  | 'UNSUPPORTED_MEDIA_TYPE'
  | 'TOO_MANY_REQUESTS'
  | 'INTERNAL_SERVER_ERROR'
  | 'SERVICE_UNAVAILABLE'
  | 'TIMEOUT';

/**
 * How an error code is reported: its HTTP status, tRPC code and process exit status. `remedy` tells the operator what
 * to do next.
 */
export type ErrorDefinition = {
  readonly http: number;
  readonly trpc: TrpcCode;
  readonly exit: number;
  readonly remedy: Wording;
};
