/**
 * Acquires and releases claims. A claim allows one process on this node to run an HA VM, and `claim-renewal.ts` keeps it
 * confirmed. apps/daemon/src/modules/vms/ha/DESIGN.md has the rules.
 *
 * While HA is suspended, a process can be disarmed (`ha-suspension.ts`). It then has no deadline, and its claim is still
 * renewed whenever that is possible. A new process is disarmed before its watchdog starts.
 */
import { listArbiterPools } from '@quorate/core/placement/devices';
import type { Arbiter } from '@quorate/core/vms/arbiter';
import { claimRequests, listClaimedRunsCall, type ProcessRef } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { randomHex } from '@quorate/kit/ids';
import type { Launcher } from '@quorate/qemu/launcher';
import { type ClaimFile, type ClaimFiles, NO_DEADLINE_MS, openClaimFiles } from './claim-files';
import {
  ACQUIRE_TIMEOUT_MS,
  createRenewer,
  type HoldOptions,
  RENEWAL_RETRY_MS,
  startNodeRenewal,
} from './claim-renewal';
import type { AgentContext } from './context';
import { getHeartbeatName } from './heartbeat-files';
import { createArming, type HeldClaim, hasEnded, isDisarmed, leaseExpiredError } from './held-claim';
import type { ClaimedProcess, ClaimStatus, Claims } from './vms/deps';
import { sinceBootMs } from './watchdog';

type ClaimsContext = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'handle' | 'logger' | 'signal'>;
type ClaimsOptions = {
  /** Called regularly while a self-fencing VM runs. */
  readonly ensureHostWatchdog?: () => void;
  /** Without this, every process is self-fencing. `owner` is the agent's ID. */
  readonly heartbeats?: { readonly owner: string; readonly ensure: (arbiter: Arbiter) => Promise<void> };
};
type ClaimState = Pick<ClaimFile, 'deadlineMs' | 'heartbeat' | 'rule' | 'watchdog'>;

/** A renewal that takes longer than this is overdue. An election takes less time. */
const OVERDUE_AFTER_MS = 2_000;
const RELEASE_RETRY_MS = 5_000;
/** The state `paused` would mean that a user can resume the guest. */
const PAUSED_STATUS = {
  state: 'unresponsive',
  detail: 'the guest is paused until its host reaches the cluster or Ceph',
} as const;

/** Creates the service that holds the claims of this node's HA VMs. `Claims` describes the methods and their errors. */
export const createClaimService = (context: ClaimsContext, launcher: Launcher, options: ClaimsOptions = {}) => {
  const { callReplica, signal: agentSignal } = context;
  const { heartbeats, ensureHostWatchdog = () => undefined } = options;
  const files = openClaimFiles(context.dir);
  const claims = new Map<string, HeldClaim>();
  const onWatched = startNodeRenewal(context, { claims, files });
  const renewerDeps = { launcher, files, onWatched, ensureHostWatchdog, ensureHeartbeat: heartbeats?.ensure };
  const { acquire, supervise, switchToSelfFencing } = createRenewer(context, renewerDeps);
  const releases = createReleases(context);
  const arming = createArming(context.logger, claims, files);
  agentSignal.addEventListener('abort', () => {
    for (const { renewal } of claims.values()) renewal.abort(agentSignal.reason);
  });
  context.handle(listClaimedRunsCall, async () => {
    const tracked = [...claims.values()].map(({ process }) => process.name);
    return { runs: [...tracked, ...(await arming.listProcesses()).map(({ run }) => run)] };
  });

  const track = (spec: VmSpec, process: ClaimedProcess, state: ClaimState): HeldClaim => {
    agentSignal.throwIfAborted();
    const claim = createHeldClaim(context, { spec, process, state });
    claims.get(spec.id)?.renewal.abort();
    claims.set(spec.id, claim);
    return claim;
  };
  const findHeld = (id: string, run: string): HeldClaim | undefined => {
    const claim = claims.get(id);
    return claim?.process.name === run && claim.watchdog !== null ? claim : undefined;
  };
  const holdWith = async (spec: VmSpec, process: ClaimedProcess, holdOptions: HoldOptions): Promise<void> => {
    const existing = findHeld(spec.id, process.name);
    if (existing !== undefined && files.readConfirmedUntilMs(existing) <= sinceBootMs()) throw leaseExpiredError();
    if (existing !== undefined) return;
    // After HA was switched off and on, a late release would delete the new claim.
    await raceAbort(releases.waitFor(process.name), withTimeout(holdOptions.signal, ACQUIRE_TIMEOUT_MS));
    // An earlier agent may have disarmed the target of a migration, and let its guest run.
    const stored = files.read(spec.id);
    const isPinned = stored?.process.name === process.name && isDisarmed(stored);
    const claim = track(spec, process, isPinned ? stored : getInitialState(spec, heartbeats?.owner));
    await acquire(claim, holdOptions).catch((error: unknown) => {
      // The target of a migration tries again later, and could not respond if the watchdog had stopped it permanently.
      if (claim.rule !== 'kill' && claim.deadlineMs > 0) void supervise(claim);
      throw error;
    });
    void supervise(claim);
  };
  /** Stops renewing a claim. Returns its file, unless the process never had one. */
  const forget = (id: string): ClaimFile | null => {
    const claim = claims.get(id);
    claim?.renewal.abort();
    claims.delete(id);
    return claim ?? files.read(id);
  };
  const wasTakenOver = (id: string, run: string): boolean =>
    files.isRevoked(run) || (claims.get(id)?.process.name === run && claims.get(id)?.isDenied === true);
  const service = {
    hold: (spec, process, signal) => holdWith(spec, process, { signal }),
    verify: async ({ id }, signal) => {
      const claim = { id, run: `quorate-verify-${randomHex(6)}` };
      await callReplica(claimRequests.hold, { ...claim, isHeld: false }, withTimeout(signal, ACQUIRE_TIMEOUT_MS));
      await callReplica(claimRequests.release, claim, withTimeout(agentSignal, ACQUIRE_TIMEOUT_MS));
    },
    resume: (spec, process, { isIncoming = false } = {}) => {
      const stored = files.read(spec.id);
      // The target of a migration acquires its claim again, but only while its watchdog lets it respond.
      if (isIncoming && stored?.rule === 'kill') return;
      // If this run has no claim file, it never held the claim, and its guest has not run as an HA VM.
      if (stored?.process.name === process.name) void supervise(track(spec, process, stored));
    },
    adaptRule: async (spec, signal) => {
      const claim = claims.get(spec.id);
      if (claim === undefined || claim.rule === 'kill') return;
      if (!listArbiterPools(spec).some(({ name }) => name === claim.arbiter?.pool.name))
        await switchToSelfFencing(claim, signal);
    },
    describe: (id) => describeClaim(claims.get(id), files),
    wasTakenOver,
    hasExpired: (id, run) => {
      const stored = files.read(id);
      return wasTakenOver(id, run) || (stored?.process.name === run && hasEnded({ ...stored, isDenied: false }));
    },
    getMsUntilFencing: (id) => getMsUntilFencing(claims.get(id)),
    dismiss: ({ id }) => {
      const known = claims.get(id) ?? files.read(id);
      if (known === null) return;
      // The watchdog kills the process unless this write succeeds, so the claim is renewed until then.
      files.write({ ...known, deadlineMs: NO_DEADLINE_MS, rule: 'none', heartbeat: null });
      forget(id);
      releases.send({ id, run: known.process.name });
    },
    release: ({ id }) => {
      const run = forget(id)?.process.name;
      if (run !== undefined) releases.send({ id, run });
      files.remove(id, run);
    },
  } satisfies Claims;
  return {
    ...service,
    ...arming,
    holdWith,
    isHeld: (id: string, run: string): boolean => findHeld(id, run) !== undefined,
  };
};
export type ClaimService = ReturnType<typeof createClaimService>;

const getInitialState = (spec: VmSpec, owner: string | undefined): ClaimState => {
  const [pool] = listArbiterPools(spec);
  const heartbeat = pool === undefined || owner === undefined ? null : getHeartbeatName({ pool, owner });
  return { deadlineMs: 0, watchdog: null, rule: heartbeat === null ? 'kill' : 'pause', heartbeat };
};

const describeClaim = (claim: HeldClaim | undefined, files: ClaimFiles): ClaimStatus => {
  if (claim?.rule === 'kill') return { isSelfFencing: true };
  // The heartbeat's file is read only if etcd's confirmation has expired.
  const hasExpired = (untilMs: number): boolean => untilMs > 0 && untilMs <= sinceBootMs();
  return claim && hasExpired(claim.deadlineMs) && hasExpired(files.readConfirmedUntilMs(claim)) ? PAUSED_STATUS : {};
};

const getMsUntilFencing = (claim: HeldClaim | undefined): number | null => {
  if (claim === undefined || claim.deadlineMs === 0) return null;
  const nowMs = sinceBootMs();
  return nowMs > claim.requestedAtMs + claim.renewEveryMs + OVERDUE_AFTER_MS ? claim.deadlineMs - nowMs : null;
};

const createHeldClaim = (
  { clock }: ClaimsContext,
  { spec, process, state }: { readonly spec: VmSpec; readonly process: ClaimedProcess; readonly state: ClaimState },
): HeldClaim => {
  const renewal = new AbortController();
  const owner = state.heartbeat?.split('.').at(-1) ?? '';
  const arbiters = listArbiterPools(spec).map((pool) => ({ pool, owner }));
  return {
    ...state,
    id: spec.id,
    spec,
    process,
    renewal,
    arbiter: arbiters.find((arbiter) => getHeartbeatName(arbiter) === state.heartbeat) ?? null,
    requestedAtMs: 0,
    renewEveryMs: RENEWAL_RETRY_MS,
    isWatched: false,
    isPaused: false,
    isDenied: false,
    needsOwnRequest: false,
    failure: null,
    isRearming: false,
    deniedSinceMs: null,
    alarm: createAlarm(renewal.signal, clock),
  };
};

/** An arbitrated claim never expires, so a release is repeated until the agent stops. */
const createReleases = ({ callReplica, clock, signal }: ClaimsContext) => {
  const pending = new Map<string, Promise<unknown>>();
  const repeat = (process: ProcessRef): Promise<unknown> =>
    callReplica(claimRequests.release, process, signal).catch(() =>
      clock.sleep(RELEASE_RETRY_MS, signal).then(() => repeat(process)),
    );
  return {
    send: (process: ProcessRef): void => {
      const done = repeat(process).catch(() => undefined);
      pending.set(process.run, done);
      void done.then(() => pending.delete(process.run));
    },
    waitFor: async (run: string): Promise<unknown> => pending.get(run),
  };
};
