/**
 * Notifies the cluster that the joining host has aborted its join, so that the cluster removes the learner and returns
 * the token use without waiting for a timeout. The notification is best effort and time-limited, and does not modify
 * the join state.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { UndoResponseSchema } from '@quorate/core/join/wire';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import type { Clock } from '@quorate/kit/clock';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { type JoinerState, loadJoinKey, readJoinerState } from './joiner-state';
import { type JoinTicket, openSession } from './request-admission';

/** The time limit for all attempts together. */
const NOTIFY_TIMEOUT_MS = 5_000;
/** The time limit per replica. If two of five replicas do not respond, there is still time to try a third. */
const CALL_TIMEOUT_MS = 1_500;
const RETRY_DELAY_MS = 500;
const MAX_REASON_LENGTH = 500;

export type AbortNotice = {
  readonly dataDir: string;
  /**
   * The cluster's addresses, used in addition to those in the commit response. `token` is null if it is not available.
   */
  readonly ticket: Pick<JoinTicket, 'urls' | 'caFingerprint'> & { readonly token: string | null };
  readonly reason: string;
};

/**
 * The result of the notification. `undone`: the cluster rolled the join back. `voter`: this host is already a member.
 * `untold`: no replica accepted the notification.
 */
export type AbortResult = 'undone' | 'voter' | 'untold';

/** Asks the cluster to roll back the join in the join state file. Never throws. */
export const notifyAbort = async (deps: { readonly clock: Clock }, notice: AbortNotice): Promise<AbortResult> => {
  const signal = AbortSignal.timeout(NOTIFY_TIMEOUT_MS);
  try {
    const state = await readJoinerState(notice.dataDir);
    if (state === null) return 'untold';
    const connection = await connect(deps, { notice, state }, signal);
    try {
      return await requestUndo(deps, { notice, joinId: state.joinId, connection }, signal);
    } finally {
      connection.client.close();
    }
  } catch {
    return 'untold';
  }
};

type Connection = { readonly client: ReplicaClient; readonly urls: readonly string[] };

/**
 * Connects to the cluster. Before the admission, the host pins the CA and authenticates with the token. After the
 * admission, it authenticates with its certificate and needs no token file.
 */
const connect = async (
  deps: { readonly clock: Clock },
  { notice, state }: { readonly notice: AbortNotice; readonly state: JoinerState },
  signal: AbortSignal,
): Promise<Connection> => {
  const { response } = state;
  const { urls } = notice.ticket;
  if (response === null) {
    const session = await openSession(deps, { ...notice.ticket, timeoutMs: 0 }, signal);
    return { client: session.client, urls: [...new Set([session.url, ...urls])] };
  }
  const key = await loadJoinKey(notice.dataDir);
  const client = createReplicaClient({
    ...pinnedTlsOptions(response.caCertPem),
    cert: response.certificates.replicaPem,
    key,
  });
  return { client, urls: [...new Set([...response.replicaUrls, ...urls])] };
};

const requestUndo = async (
  deps: { readonly clock: Clock },
  {
    notice,
    joinId,
    connection,
  }: { readonly notice: AbortNotice; readonly joinId: string; readonly connection: Connection },
  signal: AbortSignal,
): Promise<AbortResult> => {
  const body = { token: notice.ticket.token, reason: notice.reason.slice(0, MAX_REASON_LENGTH) };
  const deadline = deps.clock.monotonic() + NOTIFY_TIMEOUT_MS;
  for (;;) {
    for (const url of connection.urls) {
      try {
        const path = `/v1/cluster/join/${joinId}/undo`;
        const { phase } = await connection.client.call({
          url,
          method: 'POST',
          path,
          body,
          schema: UndoResponseSchema,
          signal,
          timeoutMs: CALL_TIMEOUT_MS,
        });
        return phase === 'promoted' ? 'voter' : 'undone';
      } catch (error) {
        signal.throwIfAborted();
        if (isAppError(error, 'CONFLICT')) return 'voter';
        if (isAuthError(error)) return 'untold';
      }
    }
    if (deps.clock.monotonic() >= deadline) return 'untold';
    await deps.clock.sleep(RETRY_DELAY_MS, signal);
  }
};

/** Returns whether the credentials were rejected, in which case no other replica would accept them either. */
const isAuthError = (error: unknown): boolean =>
  error instanceof AppError &&
  (error.code === 'FORBIDDEN' || error.code === 'UNAUTHENTICATED' || error.code === 'JOIN_TOKEN_INVALID');
