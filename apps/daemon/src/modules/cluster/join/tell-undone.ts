/**
 * The joiner's word that its join is over, so that learner and token use come back at once instead of by lease or eviction. Best effort
 * and bounded: whoever calls goes on without an answer. Never changes this host; the sidecar, which holds the proof, is read only.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { UndoResponseSchema } from '@quorate/core/join/wire';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import type { Clock } from '@quorate/kit/clock';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { type JoinerState, loadJoinKey, readJoinerState } from './joiner-state';
import { type JoinTicket, openSession } from './redeem';

/** All tries together. */
const TELL_MS = 5_000;
/** One replica's share: of five, two may be dead without an answer, and the third is still asked. */
const CALL_TIMEOUT_MS = 1_500;
const RETRY_PAUSE_MS = 500;
/** Length of a reason on the wire. */
const REASON_CHARACTERS = 500;

export type UndoNotice = {
  readonly dataDir: string;
  /** Where the cluster is, beside the addresses of its own answer. `token` is null when there is none (any more). */
  readonly ticket: Pick<JoinTicket, 'urls' | 'caFingerprint'> & { readonly token: string | null };
  readonly reason: string;
};

/** `undone`: nothing of the join is left in the cluster. `voter`: too late, this host is a member. `untold`: nobody took the word. */
export type Told = 'undone' | 'voter' | 'untold';

/** Tells the cluster that the join in the sidecar is given up. Never throws. */
export const tellUndone = async (deps: { readonly clock: Clock }, notice: UndoNotice): Promise<Told> => {
  const signal = AbortSignal.timeout(TELL_MS);
  try {
    const state = await readJoinerState(notice.dataDir);
    if (state === null) return 'untold';
    const line = await openLine(deps, { notice, state }, signal);
    try {
      return await askToUndo(deps, { notice, joinId: state.joinId, line }, signal);
    } finally {
      line.client.close();
    }
  } catch {
    return 'untold';
  }
};

type Line = { readonly client: ReplicaClient; readonly urls: readonly string[] };

/** Before the admission the token is the proof, behind the pin; from then on the certificate, which needs no token file. */
const openLine = async (
  deps: { readonly clock: Clock },
  { notice, state }: { readonly notice: UndoNotice; readonly state: JoinerState },
  signal: AbortSignal,
): Promise<Line> => {
  const { answer } = state;
  const { urls } = notice.ticket;
  if (answer === null) {
    const session = await openSession(deps, { ...notice.ticket, patienceMs: 0 }, signal);
    return { client: session.client, urls: [...new Set([session.url, ...urls])] };
  }
  const key = await loadJoinKey(notice.dataDir, answer.caCertPem);
  const client = createReplicaClient({
    ...pinnedTlsOptions(answer.caCertPem),
    cert: answer.certificates.replicaPem,
    key,
  });
  return { client, urls: [...new Set([...answer.replicaUrls, ...urls])] };
};

const askToUndo = async (
  deps: { readonly clock: Clock },
  { notice, joinId, line }: { readonly notice: UndoNotice; readonly joinId: string; readonly line: Line },
  signal: AbortSignal,
): Promise<Told> => {
  const body = { token: notice.ticket.token, reason: notice.reason.slice(0, REASON_CHARACTERS) };
  const deadline = deps.clock.monotonic() + TELL_MS;
  for (;;) {
    for (const url of line.urls) {
      try {
        const path = `/v1/cluster/join/${joinId}/undo`;
        const { phase } = await line.client.call({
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
        if (isFinal(error)) return 'untold';
      }
    }
    if (deps.clock.monotonic() >= deadline) return 'untold';
    await deps.clock.sleep(RETRY_PAUSE_MS, signal);
  }
};

/** The proof does not hold: no other replica would take it either. */
const isFinal = (error: unknown): boolean =>
  error instanceof AppError &&
  (error.code === 'FORBIDDEN' || error.code === 'UNAUTHENTICATED' || error.code === 'JOIN_TOKEN_INVALID');
