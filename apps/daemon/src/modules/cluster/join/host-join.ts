/**
 * A join that is asked of this running replica over its API: what `quorated join` does on the host, done by the daemon itself. Checks of
 * both sides first, with everything as it is; only then token, sidecar and the pushed join are written, and the replica restarts into the saga.
 */
import { join as joinPath } from 'node:path';
import type { HostJoinInput, HostJoinOutput, HostJoinState } from '@quorate/core/api/push-join';
import { AppError } from '@quorate/core/errors/app-error';
import type { JoinCheck } from '@quorate/core/join/saga';
import { parseJoinToken } from '@quorate/core/join/token';
import { withTimeout } from '@quorate/kit/abort';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { normalizeFingerprint } from '@quorate/pki/fingerprint';
import { describeJoiner, releaseReservation } from './join-host';
import {
  type JoinerState,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import type { JoinHost } from './joining-host';
import { runPreflight } from './preflight';
import { adoptedBy, describePushedJoin, type PushedJoin, readPushedJoin, writePushedJoin } from './pushed-join';
import { checksError, type JoinTicket, openSession } from './redeem';

export type HostJoinDeps = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly dataDir: string;
  /** etcd.name of this run. */
  readonly ownName: string;
  readonly ownCaFingerprint: () => string;
  /** Throws JOIN_LOCAL_DATA when this host is a member of a cluster of several. */
  readonly refuseLocalData: (options: { readonly force: boolean }) => Promise<void>;
  /** This host under the name and cluster token that it would have there. */
  readonly describeHost: (as: { readonly name: string; readonly clusterToken: string | null }) => JoinHost;
  /** Lines of the present run. */
  readonly lines: () => readonly string[];
  /** Ends this run and begins another, once the answer is on its way. */
  readonly restartSoon: () => void;
};

export type HostJoin = {
  readonly join: (input: HostJoinInput, signal: AbortSignal) => Promise<HostJoinOutput>;
  readonly state: () => Promise<HostJoinState>;
};

/** The cluster is asked by a replica of its own, which is up: an address that is silent for this long is wrong or blocked. */
const PATIENCE_MS = 5_000;
/** All checks together, the wait for an answer included. */
const CHECKS_MS = 30_000;

export const createHostJoin = (deps: HostJoinDeps): HostJoin => {
  let isBusy = false;
  return {
    /**
     * Checks, and unless only that was asked, accepts. Throws CONFLICT, JOIN_TOKEN_INVALID, JOIN_LOCAL_DATA, JOIN_UNREACHABLE, what the
     * cluster refuses with, or what the first failed check stands for (data.failed: those checks); this host is then as it was.
     */
    join: async (input, signal) => {
      if (isBusy)
        throw new AppError('CONFLICT', {
          message: 'this host is already processing another join request',
          hint: 'Wait for the other request to finish.',
        });
      isBusy = true;
      try {
        return await checkAndAccept(deps, input, withTimeout(signal, CHECKS_MS));
      } finally {
        isBusy = false;
      }
    },
    state: async () => describePushedJoin(await readPushedJoin(deps.dataDir), deps.lines()),
  };
};

const checkAndAccept = async (
  deps: HostJoinDeps,
  input: HostJoinInput,
  signal: AbortSignal,
): Promise<HostJoinOutput> => {
  const ask = await readRequest(deps, input);
  const state = await writeJoinerState(deps.dataDir, newJoinerState(ask.name, true));
  try {
    const checks = await runChecks(deps, { ...ask, state }, signal);
    const failure = checksError(checks);
    if (input.checkOnly) {
      await abandon(deps, ask.ticket);
      return { accepted: false, name: ask.name, checks: [...checks] };
    }
    if (failure !== null) {
      const failed = checks.filter((check) => check.verdict === 'fail');
      throw new AppError(failure.code, {
        message: failure.message,
        hint: failure.hint,
        data: { ...failure.data, failed },
      });
    }
    await accept(deps, ask);
    deps.logger.info(
      { name: ask.name, tokenId: ask.tokenId, cpUrls: ask.ticket.urls },
      'received a request to join a cluster; restarting to begin the join',
    );
    return { accepted: true, name: ask.name, checks: [...checks] };
  } catch (error) {
    await abandon(deps, ask.ticket);
    throw error;
  }
};

type Ask = {
  readonly ticket: JoinTicket;
  readonly tokenId: string;
  readonly name: string;
  readonly clusterToken: string | null;
};

/** Refuses what cannot work before anything is asked of the cluster. */
const readRequest = async (deps: HostJoinDeps, input: HostJoinInput): Promise<Ask> => {
  const caFingerprint = normalizeFingerprint(input.caFingerprint);
  const token = parseJoinToken(input.token);
  if (!token.ok) throw new AppError('JOIN_TOKEN_INVALID', { message: 'the join token is malformed or mistyped' });
  if (caFingerprint === deps.ownCaFingerprint())
    throw new AppError('CONFLICT', {
      message: `this host is already a replica of that cluster (${deps.ownName})`,
      hint: 'Specify a different host.',
    });
  const earlier = await readJoinerState(deps.dataDir);
  if (earlier !== null && earlier.phase !== 'requested')
    throw new AppError('CONFLICT', {
      message: `a join is already in progress on this host (phase: ${earlier.phase})`,
      hint: 'Wait for the join to finish. GET /v1/host/join shows its progress.',
    });
  await deps.refuseLocalData({ force: input.force });
  return {
    ticket: { urls: input.cpUrls, token: token.plaintext, caFingerprint },
    tokenId: token.id,
    name: input.name ?? deps.ownName,
    clusterToken: input.clusterToken ?? null,
  };
};

const runChecks = async (
  deps: HostJoinDeps,
  ask: Ask & { readonly state: JoinerState },
  signal: AbortSignal,
): Promise<readonly JoinCheck[]> => {
  const host = deps.describeHost(ask);
  const session = await openSession(deps, { ...ask.ticket, patienceMs: PATIENCE_MS }, signal);
  try {
    const joiner = describeJoiner(host, ask.state, await loadJoinKey(deps.dataDir, session.caCertPem));
    const input = { session, ticket: ask.ticket, joiner, host, isDaemonRunning: true };
    return (await runPreflight(deps, input, signal)).checks;
  } finally {
    session.client.close();
  }
};

/** From the pushed join on, every start of this host goes on with it; sidecar and token are there by then. */
const accept = async (deps: HostJoinDeps, { ticket, tokenId, name, clusterToken }: Ask): Promise<void> => {
  const tokenPath = joinPath(deps.dataDir, 'cluster-join-token');
  const before = adoptedBy(await readPushedJoin(deps.dataDir));
  await writeFileAtomic(tokenPath, `${ticket.token}\n`);
  const pushed: PushedJoin = {
    v: 1,
    phase: 'pending',
    tokenId,
    tokenPath,
    cpUrls: [...ticket.urls],
    caFingerprint: ticket.caFingerprint,
    name,
    formerName: before?.name === deps.ownName ? before.formerName : deps.ownName,
    clusterToken,
    before,
    askedAtMs: deps.clock.now(),
    endedAtMs: null,
    error: null,
    lines: [],
  };
  await writePushedJoin(deps.dataDir, pushed);
  deps.restartSoon();
};

/** Nothing was spent and nothing has moved: the reservation goes back, the sidecar goes. */
const abandon = async (deps: HostJoinDeps, ticket: JoinTicket): Promise<void> => {
  const request = {
    urls: ticket.urls,
    caFingerprint: ticket.caFingerprint,
    token: { text: ticket.token },
    patienceMs: 0,
  };
  await releaseReservation(deps, { dataDir: deps.dataDir, request });
  await removeJoinerState(deps.dataDir);
};
