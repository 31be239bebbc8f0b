/**
 * The table of all error codes, each with its HTTP status, tRPC code, exit status and default remedy.
 *
 * `ErrorCode` is derived from the table, so adding an entry is all that is needed to add a code.
 *
 * Exit statuses follow sysexits(3): 64 usage, 65 data, 69 unavailable, 70 internal, 73 cannot create, 75 try again, 77
 * no permission, 78 configuration.
 */

import { advice, shellCommand, step } from '../steps/advice';
import { clusterErrors } from './cluster-codes';
import { computeErrors } from './compute-codes';
import { deviceErrors } from './device-codes';
import { diskErrors } from './disk-codes';
import type { ErrorDefinition } from './error-definition';
import { hostErrors } from './host-codes';

export const errorTable = {
  // --- input and access
  INVALID_INPUT: { http: 400, trpc: 'BAD_REQUEST', exit: 64, remedy: 'Correct the invalid value and retry.' },
  INPUT_TOO_DEEP: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy: 'Reduce the nesting to at most 64 levels of arrays and objects, or send deeper data as a string.',
  },
  UNAUTHENTICATED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy:
      'Sign in, or send an API token in the header "Authorization: Bearer qrt_api_…". Administrators can create tokens in the dashboard or with "quorated init --api-token FILE".',
  },
  FORBIDDEN: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'Use an account or API token that has the required permission.',
  },
  NOT_FOUND: {
    http: 404,
    trpc: 'NOT_FOUND',
    exit: 65,
    remedy: 'Check the name or ID. List the resources to see which ones exist.',
  },
  CONFLICT: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'The resource was modified concurrently. Reload it and retry.',
  },
  QUOTA_EXCEEDED: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy:
      'Delete unused resources, or raise the quota (kv, files or vms) in the configuration of every control plane host.',
  },
  FILE_CORRUPT: {
    http: 422,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy:
      'The SHA-256 checksum of the transferred data does not match. Restart the upload or download from the beginning.',
  },
  FILE_UNAVAILABLE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Run ${step('list-files')} to see which hosts store the file. Start those hosts, or upload the file again.`,
  },
  PAYLOAD_TOO_LARGE: { http: 413, trpc: 'PAYLOAD_TOO_LARGE', exit: 64, remedy: 'Send a smaller request body.' },
  HEADERS_TOO_LARGE: {
    http: 431,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy:
      'Send fewer or shorter headers. Cookies set by other applications on the same hostname count toward the limit.',
  },
  REQUEST_TOO_SLOW: { http: 408, trpc: 'TIMEOUT', exit: 75, remedy: 'Send the complete request within 20 seconds.' },
  UNSUPPORTED_MEDIA_TYPE: {
    http: 415,
    trpc: 'UNSUPPORTED_MEDIA_TYPE',
    exit: 64,
    remedy: 'Send the body as JSON, with "content-type: application/json".',
  },
  RATE_LIMITED: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy: 'Wait for the time given in the Retry-After header, then retry.',
  },
  CONFIRMATION_REQUIRED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 64,
    remedy: 'Review the consequences and confirm the operation. On the command line, use --yes.',
  },

  // --- users and sign-in
  SETUP_NEEDED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy:
      'Create the first administrator. Open the dashboard and enter the setup secret, or run "quorated init" as root on a control plane host.',
  },
  SETUP_DONE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: `Sign in, or ask an administrator for an account. If you lost your credentials, run one of these commands as root on a control plane host: "quorated user reset-password NAME" for a password, or ${shellCommand('token create NAME --role ROLE --to FILE')} for an API token.`,
  },
  SETUP_SECRET_INVALID: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy:
      'Copy the setup secret from the file setup-secret in the data directory of the first host, or run "quorated init" on that host.',
  },
  SIGN_IN_REFUSED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy:
      'Check the username and password. To reset the password, ask an administrator or run "quorated user reset-password" as root on a control plane host.',
  },
  SIGN_IN_LOCKED: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy:
      'Wait until the lockout expires. To unlock the account earlier, ask an administrator or run "quorated user unlock" as root on a control plane host.',
  },
  TWO_FACTOR_REQUIRED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Send the six-digit code from your authenticator app, or a recovery code, in the "code" field.',
  },
  TWO_FACTOR_INVALID: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Wait for the next six-digit code and check the clock on your phone, or use a recovery code.',
  },
  SESSION_EXPIRED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'The session has expired or was revoked. Sign in again.',
  },
  PASSWORD_REFUSED: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 64,
    remedy: 'Choose a password of at least 12 characters that is not easily guessed.',
  },
  PASSWORD_CHANGE_REQUIRED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'You must change your password before you can continue.',
  },
  USER_NAME_TAKEN: { http: 409, trpc: 'CONFLICT', exit: 65, remedy: 'Choose a different username.' },
  LAST_ADMIN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'The cluster needs at least one administrator. Give another user the admin role first.',
  },
  CROSS_SITE: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'Cross-site requests are not allowed. Open the dashboard at the address of a host of this cluster.',
  },
  OIDC_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'The identity provider is unreachable or not configured. Sign in with a password.',
  },
  OIDC_REFUSED: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: 'Try to sign in again. If the problem persists, contact the administrator of the identity provider.',
  },
  IDENTITY_TAKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'Sign in as the user who is linked to this identity, or ask an administrator to delete that user and then link the identity again.',
  },

  // --- updates, pagination and the audit log
  STALE_EDIT: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'The resource was modified after you read it. Reload it and apply your change again.',
  },
  CURSOR_EXPIRED: {
    http: 410,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Request the list again without a cursor. A cursor is valid for about an hour.',
  },
  IDEMPOTENCY_MISMATCH: {
    http: 422,
    trpc: 'CONFLICT',
    exit: 64,
    remedy: 'This Idempotency-Key was already used for a different request. Use a new key for each new request.',
  },
  AUDIT_CHAIN_INVALID: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'The audit log has been tampered with. Preserve the current state, and compare the log with an earlier export.',
  },

  // --- configuration and the host
  CONFIG_INVALID: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Correct the configuration key, then run "quorated config check".',
  },
  SECRET_NOT_DELIVERED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy:
      'A command created a secret that is shown only once, but could not write the secret to its output. Fix the output file or pipe, then create a new secret.',
  },
  FILE_PERMISSION_DENIED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'Run the command as the owner of the file (root by default), or change the owner of the file.',
  },
  DATA_DIR_LOCKED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'Another quorated process is using this data directory. Stop that process, or use a different data_dir.',
  },
  DATA_DIR_CORRUPT: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy:
      'Do not delete any data. Move the data directory to a backup location, then join the cluster again or restore from a backup.',
  },
  IDENTITY_MISMATCH: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy:
      'The data directory belongs to a different member than the one in the configuration. Correct etcd.name or data_dir.',
  },
  PARTIAL_JOIN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Run the same "quorated join …" command again to finish or clean up the interrupted join.',
  },
  TIMER_PROFILE_UNSAFE: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Set etcd.timer_profile to "default", or use a faster disk and network.',
  },
  LISTEN_FAILED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 73,
    remedy: 'Stop the process that is using the address, or configure a different address.',
  },

  ...clusterErrors,

  // --- jobs
  DEPENDENCY_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'Check the job that this job depends on, and retry it if possible. Then enqueue or retry the dependent job.',
  },
  JOB_NOT_ALLOWED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: advice`The job does not allow this action in its current phase. Check the phase with ${step('show-job')}.`,
  },
  JOB_COMMITTED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: advice`The job has passed its commit point and can no longer be canceled. Wait for it with ${step('wait-for-job')}.`,
  },
  JOB_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 10,
    remedy: advice`Check the cause with ${step('show-job')} and ${step('show-job-logs')}. To run the job again, use ${step('retry-job')}.`,
  },
  JOB_CANCELLED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 11,
    remedy: advice`The job was canceled, or a job that it depends on failed. To run the job again, use ${step('retry-job')}.`,
  },
  JOB_QUARANTINED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 12,
    remedy:
      'The job was quarantined because it repeatedly crashed its worker or its record is unreadable. Inspect the job, then retry, cancel or delete it.',
  },
  JOB_LEASE_LOST: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'This worker no longer owns the job attempt. Discard the result and claim another job.',
  },
  WORKER_UNKNOWN: {
    http: 404,
    trpc: 'NOT_FOUND',
    exit: 66,
    remedy: 'This worker has missed its heartbeats, and its jobs were reassigned. Register the worker again.',
  },
  TOO_MANY_UPDATES: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy: 'The cluster is at its write capacity. Wait for the time given in the Retry-After header, then retry.',
  },

  ...computeErrors,
  ...hostErrors,
  ...deviceErrors,
  ...diskErrors,

  // --- availability and general failures
  DAEMON_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check that quorated is running, or connect to another host with --endpoint.',
  },
  STARTING: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This host is still starting. Retry in a few seconds, or use another host.',
  },
  STOPPING: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This host is shutting down. Use another host.',
  },
  TIMEOUT: {
    http: 504,
    trpc: 'TIMEOUT',
    exit: 75,
    remedy: advice`Retry the request. If the problem persists, run ${step('show-control-plane')}.`,
  },
  OUTCOME_UNKNOWN: {
    http: 504,
    trpc: 'TIMEOUT',
    exit: 13,
    remedy: advice`The change may have been applied. When the cluster responds again, check ${step('show-audit-log')} before you run the command again.`,
  },
  CANCELLED: { http: 499, trpc: 'TIMEOUT', exit: 130, remedy: 'The operation was canceled. Run it again if needed.' },
  UNSUPPORTED: {
    http: 501,
    trpc: 'PRECONDITION_FAILED',
    exit: 69,
    remedy: 'This host does not meet a requirement. See the error message for details.',
  },
  INTERNAL: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 70,
    remedy: "This is a bug in Quorate. Report it with the request ID and the daemon's log.",
  },
} as const satisfies Record<string, ErrorDefinition>;

export type ErrorCode = keyof typeof errorTable;

export const getErrorDefinition = (code: ErrorCode): ErrorDefinition => errorTable[code];

/** Returns true if `text` is a known error code. Use it to validate codes received over the network. */
export const isErrorCode = (text: string): text is ErrorCode => Object.hasOwn(errorTable, text);
