/**
 * Handles a pushed join: a request to this running replica's API to join another cluster. The daemon does what
 * `quorated join` would do. It first runs the preflight checks of both sides, then writes the token, the join state and
 * `pushed-join.json`, and restarts to perform the join.
 */
import { join as joinPath } from 'node:path';
import type { HostJoinInput, HostJoinOutput, HostJoinState } from '@quorate/core/api/adopt';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { AppError } from '@quorate/core/errors/app-error';
import { parseJoinToken } from '@quorate/core/join/token';
import { withTimeout } from '@quorate/kit/abort';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { normalizeFingerprint } from '@quorate/pki/fingerprint';
import {
  type JoinerState,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import type { JoiningHost } from './joining-host';
import { runPreflight } from './preflight';
import { currentOverrides, describePushedJoin, type PushedJoin, readPushedJoin, writePushedJoin } from './pushed-join';
import { type JoinTicket, openSession, toPreflightError } from './request-admission';
import { describeJoiner, releaseReservation } from './run-join';

export type PushedJoinHandlerDeps = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly dataDir: string;
  /** The value of `etcd.name` in this run. */
  readonly localName: string;
  readonly localCaFingerprint: () => string;
  /** Throws `JOIN_LOCAL_DATA` if this host's cluster has other hosts or users' data. */
  readonly requireReplaceableData: (options: { readonly force: boolean }) => Promise<void>;
  /** Describes this host with the name and cluster token that it would have in the other cluster. */
  readonly describeHost: (as: { readonly name: string; readonly clusterToken: string | null }) => JoiningHost;
  /** Returns the progress lines of the current run. */
  readonly lines: () => readonly string[];
  /** Restarts the replica after the response has been sent. */
  readonly restartSoon: () => void;
};

/** With `vms: false`, the host runs no VMs after the join, even if `node.enabled` is set. */
type JoinInput = HostJoinInput & Pick<PushedJoin, 'vms'>;

export type PushedJoinHandler = {
  readonly join: (input: JoinInput, signal: AbortSignal) => Promise<HostJoinOutput>;
  readonly state: () => Promise<HostJoinState>;
};

/** The request comes from a running replica, so a cluster address that is silent for this long is wrong or blocked. */
const CONNECT_TIMEOUT_MS = 5_000;
/** The time limit for all checks, including the wait for the cluster's response. */
const CHECKS_TIMEOUT_MS = 30_000;

/** Creates the handler for `/v1/host/join`. The handler processes one join request at a time. */
export const createPushedJoinHandler = (deps: PushedJoinHandlerDeps): PushedJoinHandler => {
  let isBusy = false;
  return {
    /**
     * Runs the preflight checks, and accepts the join unless `checkOnly` is set. After an error, this host is
     * unchanged.
     *
     * @throws AppError `CONFLICT`, `JOIN_TOKEN_INVALID`, `JOIN_LOCAL_DATA`, `JOIN_UNREACHABLE`, an error from the
     *   cluster, or the error of the first failed check (`data.failed` lists the failed checks).
     */
    join: async (input, signal) => {
      if (isBusy)
        throw new AppError('CONFLICT', {
          message: 'this host is already processing another join request',
          hint: 'Wait for the other request to finish.',
        });
      isBusy = true;
      try {
        return await checkAndAccept(deps, input, withTimeout(signal, CHECKS_TIMEOUT_MS));
      } finally {
        isBusy = false;
      }
    },
    state: async () => describePushedJoin(await readPushedJoin(deps.dataDir), deps.lines()),
  };
};

const checkAndAccept = async (
  deps: PushedJoinHandlerDeps,
  input: JoinInput,
  signal: AbortSignal,
): Promise<HostJoinOutput> => {
  const validated = await validateRequest(deps, input);
  const state = await writeJoinerState(deps.dataDir, newJoinerState(validated.name, true));
  try {
    const checks = await runChecks(deps, { ...validated, state }, signal);
    const failure = toPreflightError(checks);
    if (input.checkOnly) {
      await abandon(deps, validated.ticket);
      return { accepted: false, name: validated.name, checks: [...checks] };
    }
    if (failure !== null) {
      const failed = checks.filter((check) => check.verdict === 'fail');
      throw new AppError(failure.code, {
        message: failure.message,
        hint: failure.hint,
        steps: failure.steps,
        data: { ...failure.data, failed },
      });
    }
    await accept(deps, { ...validated, vms: input.vms });
    deps.logger.info(
      { name: validated.name, tokenId: validated.tokenId, cpUrls: validated.ticket.urls },
      'received a request to join a cluster; restarting to begin the join',
    );
    return { accepted: true, name: validated.name, checks: [...checks] };
  } catch (error) {
    await abandon(deps, validated.ticket);
    throw error;
  }
};

type ValidatedRequest = {
  readonly ticket: JoinTicket;
  readonly tokenId: string;
  readonly name: string;
  readonly clusterToken: string | null;
};

/** Validates the request before the cluster is contacted. */
const validateRequest = async (deps: PushedJoinHandlerDeps, input: HostJoinInput): Promise<ValidatedRequest> => {
  const caFingerprint = normalizeFingerprint(input.caFingerprint);
  const token = parseJoinToken(input.token);
  if (!token.ok) throw new AppError('JOIN_TOKEN_INVALID', { message: 'the join token is malformed or mistyped' });
  if (caFingerprint === deps.localCaFingerprint())
    throw new AppError('CONFLICT', {
      message: `this host already belongs to that cluster (${deps.localName})`,
      hint: 'Specify a different host.',
    });
  const existingState = await readJoinerState(deps.dataDir);
  if (existingState !== null && existingState.phase !== 'requested')
    throw new AppError('CONFLICT', {
      message: `a join is already in progress on this host (phase: ${existingState.phase})`,
      hint: 'Wait for the join to finish. GET /v1/host/join shows its progress.',
    });
  await deps.requireReplaceableData({ force: input.force });
  return {
    ticket: { urls: input.cpUrls, token: token.plaintext, caFingerprint },
    tokenId: token.id,
    name: input.name ?? deps.localName,
    clusterToken: input.clusterToken ?? null,
  };
};

const runChecks = async (
  deps: PushedJoinHandlerDeps,
  validated: ValidatedRequest & { readonly state: JoinerState },
  signal: AbortSignal,
): Promise<readonly JoinCheck[]> => {
  const host = deps.describeHost(validated);
  const session = await openSession(deps, { ...validated.ticket, timeoutMs: CONNECT_TIMEOUT_MS }, signal);
  try {
    const joiner = describeJoiner(host, validated.state, await loadJoinKey(deps.dataDir));
    const input = { session, ticket: validated.ticket, joiner, host, isDaemonRunning: true };
    return (await runPreflight(deps, input, signal)).checks;
  } finally {
    session.client.close();
  }
};

/**
 * Stores the request and restarts. Once `pushed-join.json` exists, every start resumes the join, so it is written last.
 */
const accept = async (
  deps: PushedJoinHandlerDeps,
  { ticket, tokenId, name, clusterToken, vms }: ValidatedRequest & Pick<JoinInput, 'vms'>,
): Promise<void> => {
  const tokenPath = joinPath(deps.dataDir, 'cluster-join-token');
  const before = currentOverrides(await readPushedJoin(deps.dataDir));
  await writeFileAtomic(tokenPath, `${ticket.token}\n`);
  const pushed: PushedJoin = {
    v: 1,
    phase: 'pending',
    tokenId,
    tokenPath,
    cpUrls: [...ticket.urls],
    caFingerprint: ticket.caFingerprint,
    name,
    formerName: before?.name === deps.localName ? before.formerName : deps.localName,
    clusterToken,
    vms,
    before,
    requestedAtMs: deps.clock.now(),
    endedAtMs: null,
    error: null,
    lines: [],
  };
  await writePushedJoin(deps.dataDir, pushed);
  deps.restartSoon();
};

/**
 * Releases the reservation and removes the join state. No token use was consumed and no data was moved at this point.
 */
const abandon = async (deps: PushedJoinHandlerDeps, ticket: JoinTicket): Promise<void> => {
  const request = {
    urls: ticket.urls,
    caFingerprint: ticket.caFingerprint,
    token: { text: ticket.token },
    timeoutMs: 0,
  };
  await releaseReservation(deps, { dataDir: deps.dataDir, request });
  await removeJoinerState(deps.dataDir);
};
