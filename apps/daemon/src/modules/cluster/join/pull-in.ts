/**
 * Pulls a fresh host into this cluster: mints a token for it, asks it to join, and follows until it is a voter or has failed.
 *
 * Owns: one single-use, short-lived token per push, revoked as soon as the host said no or failed. Never: keeps, logs or stores the host's
 * credential beyond the memory of this follow-up; never sends it before the host proved its CA. The join itself is the host's saga: if this
 * replica dies the join goes on, and every replica tells its state from the join record. See DESIGN.md, "Push".
 */
import { randomBytes } from 'node:crypto';
import type { JoinToken } from '@quorate/core/api/join-tokens';
import type { Failure, HostJoinOutput, HostJoinState, PullInInput, PullInState } from '@quorate/core/api/push-join';
import { nextName } from '@quorate/core/cluster/next-name';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { isJoinLive, type JoinProgress } from '@quorate/core/join/saga';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { fingerprintsEqual } from '@quorate/pki/fingerprint';
import type { AuditedChange } from '../../../platform/store/txn';
import { checksError } from './redeem';
import { openRemoteHost, type RemoteHost } from './remote-host';
import type { JoinTokens } from './tokens';

type Actor = AuditedChange['actor'];

export type PullInDeps = {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts when this replica stops. */
  readonly signal: AbortSignal;
  readonly caFingerprint: () => string;
  readonly clusterToken: string;
  /** Of all members. */
  readonly names: () => readonly string[];
  readonly tokens: JoinTokens;
  readonly joins: (signal: AbortSignal) => Promise<readonly JoinRecord[]>;
  /** Takes a join back that is not promoted. Throws CONFLICT for a voter. */
  readonly undo: (join: { readonly joinId: string; readonly reason: string }, signal: AbortSignal) => Promise<unknown>;
  /** Of a join that is under way, with figures; from memory. */
  readonly progress: (joinId: string) => JoinProgress | null;
};

export type PullIn = {
  readonly start: (input: PullInInput, change: AuditedChange) => Promise<PullInState>;
  readonly state: (tokenId: string, signal: AbortSignal) => Promise<PullInState>;
};

/** Long enough for a host that restarts, checks and waits a while; nobody holds the plaintext but that host. */
const TOKEN_TTL_MS = 15 * 60_000;
/** The token's life and the joiner's patience in the queue. */
const FOLLOW_MS = 30 * 60_000;
const LOOK_EVERY_MS = 1_000;
const CLEAR_TIMEOUT_MS = 10_000;
/** A host that took its join back is up again and can say why by then. */
const LAST_WORD_MS = 30_000;
/** Pushes that are remembered. */
const KEPT = 64;
/** What the name of a token may hold. */
const NOTE_LENGTH = 63;

/** What this replica knows of a push beyond the records. */
type Push = {
  readonly tokenId: string;
  readonly name: string;
  readonly url: string;
  readonly startedAtMs: number;
  readonly checks: PullInState['checks'];
  readonly isCheckOnly: boolean;
  error: Failure | null;
};

export const createPullIn = (deps: PullInDeps): PullIn => {
  const pushes = new Map<string, Push>();
  const remember = (push: Push): Push => {
    pushes.set(push.tokenId, push);
    for (const oldest of [...pushes.keys()].slice(0, Math.max(0, pushes.size - KEPT))) pushes.delete(oldest);
    return push;
  };
  return {
    /**
     * Asks the host. Throws INVALID_INPUT, CONFLICT, HOST_UNREACHABLE, HOST_FINGERPRINT_MISMATCH, HOST_CREDENTIAL_REFUSED, HOST_REFUSED
     * (data.host: code, message and hint of the host, data.failed: its failed checks); the token is revoked then.
     */
    start: async (input, change) => {
      const { actor, once, signal } = change;
      refuseOwnHost(deps, input);
      const host = await openRemoteHost(
        { url: input.url, credential: input.credential, caFingerprint: input.hostCaFingerprint },
        signal,
      );
      const note = `remote join of ${new URL(host.url).host}`.slice(0, NOTE_LENGTH);
      const minted = await deps.tokens.create(
        { kind: 'cluster', ttl: TOKEN_TTL_MS, maxUses: 1, name: note, standby: input.standby },
        change,
      );
      const tokenId = minted.token.id;
      change.audit.change({ target: host.url });
      const record = once.isRepeat ? await recordOf(deps, tokenId, signal) : null;
      if (record !== null) return describeForeign(deps, { tokenId, token: minted.token, record });
      try {
        const { checks, name, accepted } = await askToJoin(deps, { host, input, minted }, signal);
        if (!accepted) await clear(deps, { tokenId, actor, reason: 'only the preflight checks were requested' });
        const failure = checksError(checks);
        const push = remember({
          tokenId,
          name,
          url: host.url,
          startedAtMs: deps.clock.now(),
          checks,
          isCheckOnly: !accepted,
          error: failure === null ? null : { code: failure.code, message: failure.message, hint: failure.hint },
        });
        if (accepted) void follow(deps, { push, host, actor });
        return describe(deps, push, null);
      } catch (error) {
        // The first try of this very request may have been heard: then the host restarts just now.
        if (once.isRepeat && isAppError(error, 'HOST_UNREACHABLE'))
          return describeForeign(deps, { tokenId, token: minted.token, record: null });
        // Also when it is not known whether the host has accepted: without the token its join fails, and it goes on as it was.
        await clear(deps, {
          tokenId,
          actor,
          reason: `the host rejected the join request: ${toAppError(error).message}`,
        });
        throw error;
      }
    },

    /** From the memory of the replica that pushed, and from the records on any. Throws NOT_FOUND. */
    state: async (tokenId, signal) => {
      const record = await recordOf(deps, tokenId, signal);
      const known = pushes.get(tokenId);
      if (known !== undefined) return describe(deps, known, record);
      const token = (await deps.tokens.list(signal)).find((one) => one.id === tokenId);
      if (token === undefined && record === null)
        throw new AppError('NOT_FOUND', { message: `no remote join was started with join token ${tokenId}` });
      return describeForeign(deps, { tokenId, token: token ?? null, record });
    },
  };
};

const refuseOwnHost = (deps: PullInDeps, { hostCaFingerprint, url }: PullInInput): void => {
  if (hostCaFingerprint === undefined || !fingerprintsEqual(hostCaFingerprint, deps.caFingerprint())) return;
  throw new AppError('CONFLICT', {
    message: `the CA fingerprint given for ${url} is this cluster's own CA fingerprint`,
    hint: 'Run "quorated ca fingerprint" on the new host and use that fingerprint. A host that has the CA of this cluster is already a member.',
  });
};

type Asking = {
  readonly host: RemoteHost;
  readonly input: PullInInput;
  readonly minted: { plaintext: string; replicaUrls: readonly string[] };
};

/** Under its own name, unless another was chosen; where a member has that one, and nobody chose it, under the next that is free here. */
const askToJoin = async (
  deps: PullInDeps,
  { host, input, minted }: Asking,
  signal: AbortSignal,
): Promise<HostJoinOutput> => {
  const join = (name: string | undefined) =>
    host.join({ ...hostInput(deps, input, minted), ...(name === undefined ? {} : { name }) }, signal);
  const isTaken = (checks: unknown): boolean =>
    input.name === undefined && Array.isArray(checks) && checks.some(({ code }) => code === 'JOIN_NAME_TAKEN');
  try {
    const answer = await join(input.name);
    if (!isTaken(answer.checks)) return answer;
  } catch (error) {
    if (!isAppError(error, 'HOST_REFUSED') || !isTaken(error.data.failed)) throw error;
  }
  return join(nextName(deps.names()));
};

const hostInput = (deps: PullInDeps, input: PullInInput, minted: Asking['minted']) => ({
  cpUrls: [...minted.replicaUrls],
  token: minted.plaintext,
  caFingerprint: deps.caFingerprint(),
  clusterToken: deps.clusterToken,
  force: input.force,
  checkOnly: input.checkOnly,
});

/**
 * The host does not join (any more): what its join left here is undone, a place that it had reserved included, and its token revoked. Whatever
 * the request's own signal says; what fails here ends by itself, with the lease of the record and the short life of the token.
 */
const clear = async (
  deps: PullInDeps,
  gone: { readonly tokenId: string; readonly actor: Actor; readonly reason: string },
): Promise<void> => {
  const { tokenId, actor, reason } = gone;
  const signal = withTimeout(deps.signal, CLEAR_TIMEOUT_MS);
  try {
    await deps.tokens.revoke(tokenId, { ...UNRECORDED, actor, signal });
    const record = await recordOf(deps, tokenId, signal);
    if (record !== null && isJoinLive(record.phase)) await deps.undo({ joinId: record.id, reason }, signal);
  } catch (error) {
    deps.logger.warn(
      { tokenId, chain: errorChain(error) },
      'failed to clean up after a remote join; its token and reservation will expire automatically',
    );
  }
};

/** It follows from what the audit log holds already: the push itself. */
const UNRECORDED = { once: { seed: () => randomBytes(32), isRepeat: false }, audit: { change: () => undefined } };

const recordOf = async (deps: PullInDeps, tokenId: string, signal: AbortSignal): Promise<JoinRecord | null> =>
  (await deps.joins(signal))
    .filter((join) => join.tokenId === tokenId)
    .sort((a, b) => b.startedAtMs - a.startedAtMs)[0] ?? null;

type Following = { readonly push: Push; readonly host: RemoteHost; readonly actor: Actor };

/** Looks until the host is a voter or has failed; then clears up, and tells. Never throws. */
const follow = async (deps: PullInDeps, following: Following): Promise<void> => {
  const { push, actor } = following;
  try {
    const failure = await untilOver(deps, following);
    if (failure === null) return;
    deps.logger.warn(
      { url: push.url, tokenId: push.tokenId, code: failure.code, reason: failure.message },
      'failed to join a remote host to the cluster',
    );
    await clear(deps, { tokenId: push.tokenId, actor, reason: `the host aborted the join: ${failure.message}` });
    push.error = failure;
  } catch (error) {
    if (!deps.signal.aborted)
      deps.logger.error(
        { tokenId: push.tokenId, chain: errorChain(error) },
        'failed to monitor the progress of a remote join',
      );
  }
};

/** Null once the host is a voter; else why it did not become one, from the host itself if it tells. */
const untilOver = async (deps: PullInDeps, following: Following): Promise<Failure | null> => {
  const { push } = following;
  const deadline = deps.clock.monotonic() + FOLLOW_MS;
  let undoneSince: number | null = null;
  while (deps.clock.monotonic() < deadline) {
    await deps.clock.sleep(LOOK_EVERY_MS, deps.signal);
    const record = await recordOf(deps, push.tokenId, deps.signal).catch(() => undefined);
    if (record?.phase === 'promoted') return null;
    // Once it is admitted the cluster knows more than the host, which has no listener of its own for a while.
    const heard = record === undefined || isUnderWay(record) ? null : await hearFailure(deps, following);
    if (heard !== null) return heard;
    undoneSince = record?.phase === 'undone' ? (undoneSince ?? deps.clock.monotonic()) : null;
    if (record && undoneSince !== null && deps.clock.monotonic() - undoneSince > LAST_WORD_MS)
      return undoneFailure(record);
  }
  return {
    code: 'JOIN_TIMEOUT',
    message: `timed out waiting for ${push.url} to join the cluster`,
    hint: "Check the joining host's log, then add the host again.",
  };
};

const isUnderWay = (record: JoinRecord | null): boolean =>
  record !== null && record.admittedAtMs !== null && record.phase !== 'undone';

/** What the host says went wrong; null while it says nothing of it (it restarts, or joins). */
const hearFailure = async (deps: PullInDeps, { push, host }: Following): Promise<Failure | null> => {
  let state: HostJoinState;
  try {
    state = await host.joinState(deps.signal);
  } catch (error) {
    deps.signal.throwIfAborted();
    if (isAppError(error)) return null;
    throw error;
  }
  return state.phase === 'failed' && state.tokenId === push.tokenId ? state.error : null;
};

const undoneFailure = (record: JoinRecord): Failure => ({
  code: 'JOIN_ROLLED_BACK',
  message: `the join was rolled back: ${record.undoneReason ?? 'no reason recorded'}`,
  hint: "Fix the cause, then add the host again. The joining host's log may have more details.",
});

const describe = (deps: PullInDeps, push: Push, record: JoinRecord | null): PullInState => ({
  tokenId: push.tokenId,
  phase: push.isCheckOnly ? 'checked' : phaseOf(push.error, record),
  name: record?.joiner.name ?? push.name,
  url: push.url,
  checks: [...push.checks],
  join: record === null ? null : deps.progress(record.id),
  error: push.error,
  startedAt: new Date(push.startedAtMs).toISOString(),
});

/** A promoted join is a member, whatever else was heard. An undone one is told as failed once its reason is known, or at once by others. */
const phaseOf = (error: Failure | null, record: JoinRecord | null): PullInState['phase'] => {
  if (record?.phase === 'promoted') return 'promoted';
  if (error !== null) return 'failed';
  return record === null || record.phase === 'undone' ? 'accepted' : 'joining';
};

/** On a replica that did not push: what token and record tell. */
const describeForeign = (
  deps: PullInDeps,
  known: { tokenId: string; token: JoinToken | null; record: JoinRecord | null },
): PullInState => {
  const { tokenId, token, record } = known;
  const error =
    record?.phase === 'undone'
      ? undoneFailure(record)
      : record === null && token?.state !== 'active'
        ? NEVER_JOINED
        : null;
  return {
    tokenId,
    phase: phaseOf(error, record),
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
