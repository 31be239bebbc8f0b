/**
 * The closed set of error codes and what each means at every edge.
 *
 * A code without a row does not compile: `ErrorCode` is derived from the table. Adding a code is adding a row,
 * and every edge (HTTP, tRPC, exit status, printed remedy) follows.
 * `page-codes.ts` names every code too: pages load that instead of this table.
 *
 * Exit statuses follow sysexits(3): 64 usage, 65 data, 69 unavailable, 70 internal, 73 cannot create, 75 try again,
 * 77 no permission, 78 configuration.
 */

import { clusterRows } from './cluster-codes';
import { computeRows } from './compute-codes';
import type { ErrorRow } from './error-row';

export const errorTable = {
  // --- input and access
  INVALID_INPUT: { http: 400, trpc: 'BAD_REQUEST', exit: 64, remedy: 'Correct what is named and send the request again.' },
  INPUT_TOO_DEEP: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy: 'Send it flatter: 64 levels of lists and objects within each other are taken. What is deeper may go as text.',
  },
  UNAUTHENTICATED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Sign in, or send an API token: "Authorization: Bearer qrt_api_…". Administrators make them on the page; so does "quorated init --api-token FILE".',
  },
  FORBIDDEN: { http: 403, trpc: 'FORBIDDEN', exit: 77, remedy: 'Use credentials that are allowed to do this.' },
  NOT_FOUND: { http: 404, trpc: 'NOT_FOUND', exit: 65, remedy: 'List the records first and use an id from that list.' },
  CONFLICT: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Somebody changed the record in between. Read it again and repeat.' },
  QUOTA_EXCEEDED: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy: 'Delete what is not needed, or raise the quota (kv, files or vms) in the configuration of every replica.',
  },
  FILE_DAMAGED: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'The bytes do not have the SHA-256 of the file. Send it, or fetch it, again from its beginning.',
  },
  FILE_UNAVAILABLE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'See who has the file: "quorate file list". Start the replicas that are down, or put it again.',
  },
  PAYLOAD_TOO_LARGE: { http: 413, trpc: 'PAYLOAD_TOO_LARGE', exit: 64, remedy: 'Send a smaller body.' },
  HEADERS_TOO_LARGE: { http: 431, trpc: 'BAD_REQUEST', exit: 64, remedy: 'Send fewer or shorter headers; cookies of other sites on this host name count too.' },
  REQUEST_TOO_SLOW: { http: 408, trpc: 'TIMEOUT', exit: 75, remedy: 'Send the whole request within 20 seconds.' },
  UNSUPPORTED_MEDIA_TYPE: { http: 415, trpc: 'UNSUPPORTED_MEDIA_TYPE', exit: 64, remedy: 'Send the body as JSON, with "content-type: application/json".' },
  RATE_LIMITED: { http: 429, trpc: 'TOO_MANY_REQUESTS', exit: 75, remedy: 'Wait a little (the header Retry-After says how long) and repeat.' },
  CONFIRMATION_REQUIRED: { http: 412, trpc: 'PRECONDITION_FAILED', exit: 64, remedy: 'Read what will happen and confirm it (--yes on the command line).' },

  // --- access
  SETUP_NEEDED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy: 'Make the first administrator: open the page with the set-up secret, or run "quorated init" on a replica as root.',
  },
  SETUP_DONE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'Sign in, or ask an administrator for an account. To replace a lost first password, run "quorated user reset-password NAME" as root on a replica. To replace a lost API token, run "quorate token create NAME --role ROLE --to FILE" there.',
  },
  SETUP_SECRET_INVALID: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Copy it from the file setup-secret in the data directory of the first replica, or run "quorated init" there.',
  },
  SIGN_IN_REFUSED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Check name and password. An administrator can reset the password; so can root on a replica: "quorated user reset-password".',
  },
  SIGN_IN_LOCKED: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy: 'Wait as long as it says, or let the account be unlocked: by an administrator, or by root on a replica with "quorated user unlock".',
  },
  SECOND_FACTOR_REQUIRED: { http: 401, trpc: 'UNAUTHORIZED', exit: 77, remedy: 'Send the six digits of the authenticator app, or a recovery code, as "code".' },
  SECOND_FACTOR_REFUSED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Wait for the next six digits and check the clock of the telephone, or use a recovery code.',
  },
  SESSION_ENDED: { http: 401, trpc: 'UNAUTHORIZED', exit: 77, remedy: 'The session expired or was ended. Sign in again.' },
  PASSWORD_REFUSED: { http: 400, trpc: 'BAD_REQUEST', exit: 64, remedy: 'Choose a password of at least 12 characters that is not easily guessed.' },
  PASSWORD_CHANGE_REQUIRED: { http: 403, trpc: 'FORBIDDEN', exit: 77, remedy: 'Change the password first; everything else waits for that.' },
  USER_NAME_TAKEN: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'Choose another user name.' },
  LAST_ADMIN: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'Make another user an administrator first.' },
  CROSS_SITE: { http: 403, trpc: 'FORBIDDEN', exit: 77, remedy: 'Open the page at the address of a replica of this cluster; other sites may not call it.' },
  OIDC_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'The identity provider does not answer or is not configured. Sign in with a password.',
  },
  OIDC_REFUSED: { http: 401, trpc: 'UNAUTHORIZED', exit: 77, remedy: 'Begin the sign-in again. If it stays so, ask whoever runs the identity provider.' },
  IDENTITY_TAKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'Sign in as that user instead, or let an administrator remove that user, and link again.',
  },

  // --- changes
  STALE_EDIT: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Somebody changed it meanwhile. Read it again, and repeat the change if you still want it.',
  },
  CURSOR_EXPIRED: {
    http: 410,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Start the list again without a cursor. A cursor is valid for about an hour.',
  },
  IDEMPOTENCY_MISMATCH: {
    http: 422,
    trpc: 'CONFLICT',
    exit: 64,
    remedy: 'This Idempotency-Key was used for another request. Use a new key for each new request.',
  },
  AUDIT_BROKEN: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'Keep everything as it is and compare with an exported copy: somebody changed the log.' },

  // --- configuration and the host
  CONFIG_INVALID: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 78, remedy: 'Correct the named key; check with "quorated config check".' },
  SECRET_NOT_DELIVERED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'A command created a secret that is shown only once, but could not write it. Fix the output file or pipe, then create a new secret.',
  },
  FILE_DENIED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'Run it as the user that owns what is named (root where nothing else was set up), or give it to that user.',
  },
  DATA_DIR_LOCKED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'Another quorated uses this data directory. Stop it first, or use another data_dir.',
  },
  DATA_DIR_DAMAGED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy: 'Do not delete anything. Set the directory aside and join again, or restore it from a backup.',
  },
  IDENTITY_MISMATCH: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'The configuration names another member than the data directory holds. Correct etcd.name or the data_dir.',
  },
  PARTIAL_JOIN: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Run the same "quorated join …" command again: it cleans up or finishes what it finds.' },
  TIMER_PROFILE_UNSAFE: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Choose etcd.timer_profile: default, or make the disk and the network faster.',
  },
  LISTEN_FAILED: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 73, remedy: 'Free the address or choose another one in the configuration.' },

  ...clusterRows,

  // --- jobs
  DEPENDENCY_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'Look at the job that is named. Retry it if that can help, then enqueue, or retry, the one that comes after it.',
  },
  JOB_NOT_ALLOWED: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'Look at the phase of the job first: not everything may be done in each.' },
  JOB_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 10,
    remedy: 'Read its attempts and its log ("quorate job show", "quorate job log"); "quorate job retry" queues it again.',
  },
  JOB_CANCELLED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 11,
    remedy: 'Somebody cancelled the job, or one that it comes after failed. "quorate job retry" queues it again.',
  },
  JOB_QUARANTINED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 12,
    remedy: 'The job was set aside because it ended its process again and again, or cannot be read. Look at it, then retry, cancel or delete it.',
  },
  CLAIM_LOST: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'The attempt is over for this worker: drop what it made, and claim again.' },
  WORKER_UNKNOWN: { http: 404, trpc: 'NOT_FOUND', exit: 66, remedy: 'The lease of this worker has ended, and its jobs run elsewhere. Register anew.' },
  TOO_MANY_UPDATES: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy: 'The cluster takes in as much as it can. Wait as long as the header Retry-After says, and repeat.',
  },

  ...computeRows,

  // --- edges
  DAEMON_UNREACHABLE: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 69, remedy: 'Is quorated running? Name another replica with --endpoint.' },
  STARTING: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 75, remedy: 'This replica is still starting. Repeat in a few seconds or use another one.' },
  STOPPING: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 75, remedy: 'This replica is stopping. Use another one.' },
  TIMEOUT: { http: 504, trpc: 'TIMEOUT', exit: 75, remedy: 'Repeat; if it stays so, look at "quorate cluster status".' },
  OUTCOME_UNKNOWN: {
    http: 504,
    trpc: 'TIMEOUT',
    exit: 13,
    remedy: 'The change may have been applied. When the cluster responds again, check "quorate audit list" before you run the command again.',
  },
  CANCELLED: { http: 499, trpc: 'TIMEOUT', exit: 130, remedy: 'It was cancelled. Repeat when you are ready.' },
  UNSUPPORTED: { http: 501, trpc: 'PRECONDITION_FAILED', exit: 69, remedy: 'This machine lacks what is needed; the message says what.' },
  INTERNAL: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 70, remedy: "This is a defect of Quorate. Report it with the request id and the daemon's log." },
} as const satisfies Record<string, ErrorRow>;

export type ErrorCode = keyof typeof errorTable;

/** The row of a code. */
export const errorRow = (code: ErrorCode): ErrorRow => errorTable[code];

/** True when the text is one of our codes (for bodies that came over the wire). */
export const isErrorCode = (text: string): text is ErrorCode => Object.hasOwn(errorTable, text);
