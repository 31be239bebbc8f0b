/**
 * Adds a remote host to this cluster: creates a single-use join token, asks the host's API to join, and monitors the
 * join until it succeeds or fails. The token is revoked as soon as the host rejects the request or fails.
 *
 * The host's credential is kept only in memory, is never logged, and is sent only after the host's CA was verified. The
 * host performs the join itself, so the join continues if this replica crashes, and every replica can report its state
 * from the join record. See "Remote joins" in DESIGN.md.
 */

import { randomBytes } from 'node:crypto';
import type { AdoptInput, AdoptState, Failure, HostJoinOutput, HostJoinState } from '@quorate/core/api/adopt';
import type { JoinToken } from '@quorate/core/api/join-tokens';
import { isJoinLive, type JoinProgress } from '@quorate/core/cluster/join-saga';
import { nextName } from '@quorate/core/cluster/next-name';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { stepsOf } from '@quorate/core/steps/advice';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { fingerprintsEqual } from '@quorate/pki/fingerprint';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { openRemoteHost, type RemoteHost } from './remote-host';
import { toPreflightError } from './request-admission';
import type { JoinTokens } from './tokens';

type Actor = AuditedMutationContext['actor'];

export type RemoteJoinsDeps = {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts when this replica stops. */
  readonly signal: AbortSignal;
  readonly caFingerprint: () => string;
  readonly clusterToken: string;
  /** Returns the names of all members. */
  readonly names: () => readonly string[];
  readonly tokens: JoinTokens;
  readonly joins: (signal: AbortSignal) => Promise<readonly JoinRecord[]>;
  /** Rolls back a join that is not promoted. Throws `CONFLICT` if the member is a voter. */
  readonly undo: (join: { readonly joinId: string; readonly reason: string }, signal: AbortSignal) => Promise<unknown>;
  /** Returns the cached progress of a join, or null if the join is not in progress. */
  readonly progress: (joinId: string) => JoinProgress | null;
};

export type RemoteJoins = {
  readonly start: (input: AdoptInput, mutation: AuditedMutationContext) => Promise<AdoptState>;
  readonly state: (tokenId: string, signal: AbortSignal) => Promise<AdoptState>;
};

/** Long enough for the host to restart, run the checks and wait for a while. Only that host has the token's secret. */
const TOKEN_TTL_MS = 15 * 60_000;
/** The token's lifetime plus the maximum time that a host waits in the join queue. */
const MONITOR_TIMEOUT_MS = 30 * 60_000;
const POLL_INTERVAL_MS = 1_000;
const CLEANUP_TIMEOUT_MS = 10_000;
/** After a rollback, the time that the host gets to restart and report its own error. */
const HOST_ERROR_WAIT_MS = 30_000;
/** The maximum number of remote joins that are kept in memory. */
const MAX_TRACKED_JOINS = 64;
const MAX_TOKEN_NAME_LENGTH = 63;

/** The in-memory information about a remote join that this replica started. */
type TrackedJoin = {
  readonly tokenId: string;
  readonly name: string;
  readonly url: string;
  readonly startedAtMs: number;
  readonly checks: AdoptState['checks'];
  readonly isCheckOnly: boolean;
  error: Failure | null;
};

export const createRemoteJoins = (deps: RemoteJoinsDeps): RemoteJoins => {
  const trackedJoins = new Map<string, TrackedJoin>();
  const track = (tracked: TrackedJoin): TrackedJoin => {
    trackedJoins.set(tracked.tokenId, tracked);
    for (const oldest of [...trackedJoins.keys()].slice(0, Math.max(0, trackedJoins.size - MAX_TRACKED_JOINS)))
      trackedJoins.delete(oldest);
    return tracked;
  };
  return {
    /**
     * Asks the host to join, and monitors the join in the background. The token is revoked if the request fails.
     *
     * @throws AppError `INVALID_INPUT`, `CONFLICT`, `HOST_UNREACHABLE`, `HOST_FINGERPRINT_MISMATCH`,
     *   `HOST_CREDENTIAL_REFUSED` or `HOST_REFUSED`. For the latter, `data.host` is the host's error and `data.failed`
     *   lists its failed checks.
     */
    start: async (input, mutation) => {
      const { actor, idempotency, signal } = mutation;
      rejectOwnCluster(deps, input);
      const host = await openRemoteHost(
        { url: input.url, credential: input.credential, caFingerprint: input.hostCaFingerprint },
        signal,
      );
      const tokenName = `remote join of ${new URL(host.url).host}`.slice(0, MAX_TOKEN_NAME_LENGTH);
      const createdToken = await deps.tokens.create(
        { kind: 'cluster', ttl: TOKEN_TTL_MS, maxUses: 1, name: tokenName, standby: input.standby },
        mutation,
      );
      const tokenId = createdToken.token.id;
      mutation.audit.change({ target: host.url });
      const record = idempotency.isRetry ? await findJoinRecord(deps, tokenId, signal) : null;
      if (record !== null) return toStateFromRecords(deps, { tokenId, token: createdToken.token, record });
      try {
        const { checks, name, accepted } = await requestJoin(deps, { host, input, createdToken }, signal);
        if (!accepted) await cleanUp(deps, { tokenId, actor, reason: 'only the preflight checks were requested' });
        const failure = toPreflightError(checks);
        const tracked = track({
          tokenId,
          name,
          url: host.url,
          startedAtMs: deps.clock.now(),
          checks,
          isCheckOnly: !accepted,
          error:
            failure === null
              ? null
              : { code: failure.code, message: failure.message, hint: failure.hint, ...stepsOf(failure) },
        });
        if (accepted) void monitorJoin(deps, { tracked, host, actor });
        return toState(deps, tracked, null);
      } catch (error) {
        // The host may have accepted the first attempt of this request, and may be restarting now.
        if (idempotency.isRetry && isAppError(error, 'HOST_UNREACHABLE'))
          return toStateFromRecords(deps, { tokenId, token: createdToken.token, record: null });
        // Clean up even if the host may have accepted. Without the token, its join fails and the host stays unchanged.
        await cleanUp(deps, {
          tokenId,
          actor,
          reason: `the host rejected the join request: ${toAppError(error).message}`,
        });
        throw error;
      }
    },

    /**
     * Returns the state of a remote join. A replica that did not start the join derives the state from etcd.
     *
     * @throws AppError `NOT_FOUND` if there is no token or join record for this token ID.
     */
    state: async (tokenId, signal) => {
      const record = await findJoinRecord(deps, tokenId, signal);
      const tracked = trackedJoins.get(tokenId);
      if (tracked !== undefined) return toState(deps, tracked, record);
      const token = (await deps.tokens.list(signal)).find((candidate) => candidate.id === tokenId);
      if (token === undefined && record === null)
        throw new AppError('NOT_FOUND', { message: `no remote join was started with join token ${tokenId}` });
      return toStateFromRecords(deps, { tokenId, token: token ?? null, record });
    },
  };
};

const rejectOwnCluster = (deps: RemoteJoinsDeps, { hostCaFingerprint, url }: AdoptInput): void => {
  if (hostCaFingerprint === undefined || !fingerprintsEqual(hostCaFingerprint, deps.caFingerprint())) return;
  throw new AppError('CONFLICT', {
    message: `the CA fingerprint given for ${url} is this cluster's own CA fingerprint`,
    hint: 'Run "quorated ca fingerprint" on the new host and use that fingerprint. A host that has the CA of this cluster is already a member.',
  });
};

type JoinAttempt = {
  readonly host: RemoteHost;
  readonly input: AdoptInput;
  readonly createdToken: { plaintext: string; replicaUrls: readonly string[] };
};

/**
 * Sends the join request. The host uses the name from the input, or else its own name. If its own name is taken, the
 * request is retried with the next free name.
 */
const requestJoin = async (
  deps: RemoteJoinsDeps,
  { host, input, createdToken }: JoinAttempt,
  signal: AbortSignal,
): Promise<HostJoinOutput> => {
  const join = (name: string | undefined) =>
    host.join({ ...toHostJoinInput(deps, input, createdToken), ...(name === undefined ? {} : { name }) }, signal);
  const isNameTaken = (checks: unknown): boolean =>
    input.name === undefined && Array.isArray(checks) && checks.some(({ code }) => code === 'JOIN_NAME_TAKEN');
  try {
    const response = await join(input.name);
    if (!isNameTaken(response.checks)) return response;
  } catch (error) {
    if (!isAppError(error, 'HOST_REFUSED') || !isNameTaken(error.data.failed)) throw error;
  }
  return join(nextName(deps.names()));
};

const toHostJoinInput = (deps: RemoteJoinsDeps, input: AdoptInput, createdToken: JoinAttempt['createdToken']) => ({
  cpUrls: [...createdToken.replicaUrls],
  token: createdToken.plaintext,
  caFingerprint: deps.caFingerprint(),
  clusterToken: deps.clusterToken,
  force: input.force,
  checkOnly: input.checkOnly,
});

/**
 * Revokes the token and rolls back the join or reservation of a host that will not join. The cleanup ignores the
 * request's abort signal. Errors are only logged, because the reservation and the token expire automatically.
 */
const cleanUp = async (
  deps: RemoteJoinsDeps,
  abandoned: { readonly tokenId: string; readonly actor: Actor; readonly reason: string },
): Promise<void> => {
  const { tokenId, actor, reason } = abandoned;
  const signal = withTimeout(deps.signal, CLEANUP_TIMEOUT_MS);
  try {
    await deps.tokens.revoke(tokenId, { ...UNAUDITED_CONTEXT, actor, signal });
    const record = await findJoinRecord(deps, tokenId, signal);
    if (record !== null && isJoinLive(record.phase)) await deps.undo({ joinId: record.id, reason }, signal);
  } catch (error) {
    deps.logger.warn(
      { tokenId, chain: errorChain(error) },
      'failed to clean up after a remote join; its token and reservation will expire automatically',
    );
  }
};

/** A mutation context that writes no audit entry, because the audit log already contains the remote join request. */
const UNAUDITED_CONTEXT = {
  idempotency: { seed: () => randomBytes(32), isRetry: false },
  audit: { change: () => undefined },
};

/** Returns the newest join record that uses the token, or null if there is none. */
const findJoinRecord = async (
  deps: RemoteJoinsDeps,
  tokenId: string,
  signal: AbortSignal,
): Promise<JoinRecord | null> =>
  (await deps.joins(signal))
    .filter((join) => join.tokenId === tokenId)
    .sort((a, b) => b.startedAtMs - a.startedAtMs)[0] ?? null;

type MonitorTarget = { readonly tracked: TrackedJoin; readonly host: RemoteHost; readonly actor: Actor };

/** Waits until the join has finished. After a failure, cleans up and records the error. Never throws. */
const monitorJoin = async (deps: RemoteJoinsDeps, target: MonitorTarget): Promise<void> => {
  const { tracked, actor } = target;
  try {
    const failure = await waitForOutcome(deps, target);
    if (failure === null) return;
    deps.logger.warn(
      { url: tracked.url, tokenId: tracked.tokenId, code: failure.code, reason: failure.message },
      'failed to join a remote host to the cluster',
    );
    await cleanUp(deps, { tokenId: tracked.tokenId, actor, reason: `the host aborted the join: ${failure.message}` });
    tracked.error = failure;
  } catch (error) {
    if (!deps.signal.aborted)
      deps.logger.error(
        { tokenId: tracked.tokenId, chain: errorChain(error) },
        'failed to monitor the progress of a remote join',
      );
  }
};

/** Returns null once the host is promoted, or else the reason for the failure, preferably as the host reports it. */
const waitForOutcome = async (deps: RemoteJoinsDeps, target: MonitorTarget): Promise<Failure | null> => {
  const { tracked } = target;
  const deadline = deps.clock.monotonic() + MONITOR_TIMEOUT_MS;
  let undoneSince: number | null = null;
  while (deps.clock.monotonic() < deadline) {
    await deps.clock.sleep(POLL_INTERVAL_MS, deps.signal);
    const record = await findJoinRecord(deps, tracked.tokenId, deps.signal).catch(() => undefined);
    if (record?.phase === 'promoted') return null;
    // After the admission, rely on the join record, because the host has no listener for a while.
    const hostFailure = record === undefined || isAdmitted(record) ? null : await fetchHostFailure(deps, target);
    if (hostFailure !== null) return hostFailure;
    undoneSince = record?.phase === 'undone' ? (undoneSince ?? deps.clock.monotonic()) : null;
    if (record && undoneSince !== null && deps.clock.monotonic() - undoneSince > HOST_ERROR_WAIT_MS)
      return toRollbackFailure(record);
  }
  return {
    code: 'JOIN_TIMEOUT',
    message: `timed out waiting for ${tracked.url} to join the cluster`,
    hint: "Check the joining host's log, then add the host again.",
  };
};

const isAdmitted = (record: JoinRecord | null): boolean =>
  record !== null && record.admittedAtMs !== null && record.phase !== 'undone';

/** Returns the error that the host reports for this join, or null if the host is unreachable or reports no failure. */
const fetchHostFailure = async (deps: RemoteJoinsDeps, { tracked, host }: MonitorTarget): Promise<Failure | null> => {
  let state: HostJoinState;
  try {
    state = await host.joinState(deps.signal);
  } catch (error) {
    deps.signal.throwIfAborted();
    if (isAppError(error)) return null;
    throw error;
  }
  return state.phase === 'failed' && state.tokenId === tracked.tokenId ? state.error : null;
};

const toRollbackFailure = (record: JoinRecord): Failure => ({
  code: 'JOIN_ROLLED_BACK',
  message: `the join was rolled back: ${record.undoneReason ?? 'no reason recorded'}`,
  hint: "Fix the cause, then add the host again. The joining host's log may have more details.",
});

const toState = (deps: RemoteJoinsDeps, tracked: TrackedJoin, record: JoinRecord | null): AdoptState => ({
  tokenId: tracked.tokenId,
  phase: tracked.isCheckOnly ? 'checked' : derivePhase(tracked.error, record),
  name: record?.joiner.name ?? tracked.name,
  url: tracked.url,
  checks: [...tracked.checks],
  join: record === null ? null : deps.progress(record.id),
  error: tracked.error,
  startedAt: new Date(tracked.startedAtMs).toISOString(),
});

/**
 * Returns the phase for the API. A promotion overrides any error. A join that was rolled back counts as `accepted`
 * until its error is known.
 */
const derivePhase = (error: Failure | null, record: JoinRecord | null): AdoptState['phase'] => {
  if (record?.phase === 'promoted') return 'promoted';
  if (error !== null) return 'failed';
  return record === null || record.phase === 'undone' ? 'accepted' : 'joining';
};

/** Derives the state of a remote join from its token and join record, on a replica that did not start the join. */
const toStateFromRecords = (
  deps: RemoteJoinsDeps,
  records: { tokenId: string; token: JoinToken | null; record: JoinRecord | null },
): AdoptState => {
  const { tokenId, token, record } = records;
  let error: Failure | null = null;
  if (record?.phase === 'undone') error = toRollbackFailure(record);
  else if (record === null && token?.state !== 'active') error = NEVER_JOINED;
  return {
    tokenId,
    phase: derivePhase(error, record),
    name: record?.joiner.name ?? null,
    url: null,
    checks: [...(record?.checks ?? [])],
    join: record === null ? null : deps.progress(record.id),
    error,
    startedAt: token?.createdAt ?? new Date(record?.startedAtMs ?? deps.clock.now()).toISOString(),
  };
};

const NEVER_JOINED: Failure = {
  code: 'JOIN_ROLLED_BACK',
  message: 'the join token expired or was revoked before the host joined',
  hint: 'Add the host again.',
};
