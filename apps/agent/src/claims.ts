/**
 * Acquires and renews claims. A claim is the HA lease that allows this node to run an HA VM.
 *
 * An HA guest runs only while a watchdog (`watchdog.ts`) is set to kill it at a deadline that precedes the lease's
 * expiry. The deadline is counted from the moment before each renewal is requested, and a claim is never renewed after
 * its deadline has passed.
 *
 * One request renews all claims of the node. A claim that this request does not renew is requested individually, which
 * is how claims are acquired again after a cluster restore.
 *
 * While HA is suspended, a process can be disarmed (`ha-suspension.ts`). It then has no deadline, and its claim is still
 * renewed whenever that is possible. A new process is disarmed before its watchdog starts.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { claimRequests, claimTimes, MAX_CLAIMS_PER_RENEWAL } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { randomHex } from '@quorate/kit/ids';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher } from '@quorate/qemu/launcher';
import { isAlive } from '@quorate/qemu/process';
import { type ClaimFiles, NO_DEADLINE_MS, openClaimFiles } from './claim-files';
import type { AgentContext } from './context';
import { awaitsRenewal, createArming, getTimeLeftMs, type HeldClaim, isDisarmed, noteFailure } from './held-claim';
import type { ClaimedProcess, Claims } from './vms/deps';
import { sinceBootMs, startWatchdog } from './watchdog';

type ClaimsContext = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'logger' | 'signal'>;
type Grant = { readonly requestedAtMs: number; readonly ttlSeconds: number };
type HoldOptions = {
  readonly signal: AbortSignal;
  /**
   * Runs between the first grant and the start of the watchdog, and may disarm the process. If it throws, the
   * acquisition fails, and a process whose guest has not run is left without a deadline.
   */
  readonly onGranted?: () => Promise<void>;
};

const ACQUIRE_TIMEOUT_MS = 10_000;
/**
 * How long to retry a claim that is still held. The previous run, or the node that the VM migrates from, may be
 * releasing it.
 */
const HANDOVER_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 100;
const RENEWAL_RETRY_MS = 500;
/** A renewal that takes longer than this is overdue. An election takes less time. */
const OVERDUE_AFTER_MS = 2_000;
/** The interval when the node has no claims. A new claim wakes the loop. */
const IDLE_DELAY_MS = 3_600_000;
const RELEASE_TIMEOUT_MS = 120_000;

/**
 * Creates the service that holds the claims of this node's HA VMs. `Claims` describes the methods and their errors.
 * `ensureHostWatchdog` is called regularly while an HA VM runs.
 */
export const createClaimService = (
  context: ClaimsContext,
  launcher: Launcher,
  ensureHostWatchdog: () => void = () => undefined,
) => {
  const { callReplica, signal: agentSignal } = context;
  const files = openClaimFiles(join(context.dir, 'claims'));
  const claims = new Map<string, HeldClaim>();
  const onWatched = startNodeRenewal(context, { claims, files });
  const { acquire, supervise } = createRenewer(context, { launcher, files, onWatched, ensureHostWatchdog });
  agentSignal.addEventListener('abort', () => {
    for (const { renewal } of claims.values()) renewal.abort(agentSignal.reason);
  });
  const trackClaim = (
    spec: VmSpec,
    process: ClaimedProcess,
    stored: Pick<HeldClaim, 'deadlineMs' | 'watchdog'>,
  ): HeldClaim => {
    agentSignal.throwIfAborted();
    const renewal = new AbortController();
    const claim: HeldClaim = {
      ...stored,
      id: spec.id,
      spec,
      process,
      renewal,
      requestedAtMs: 0,
      renewEveryMs: RENEWAL_RETRY_MS,
      isWatched: false,
      needsOwnRequest: false,
      failure: null,
      isRearming: false,
      deniedSinceMs: null,
      alarm: createAlarm(renewal.signal, context.clock),
    };
    claims.get(spec.id)?.renewal.abort();
    claims.set(spec.id, claim);
    return claim;
  };
  const findHeld = (id: string, run: string): HeldClaim | undefined => {
    const claim = claims.get(id);
    return claim?.process.name === run && claim.watchdog !== null ? claim : undefined;
  };
  const holdWith = async (spec: VmSpec, process: ClaimedProcess, options: HoldOptions): Promise<void> => {
    const existing = findHeld(spec.id, process.name);
    if (existing !== undefined && existing.deadlineMs <= sinceBootMs()) throw leaseExpiredError();
    if (existing !== undefined) return;
    // An earlier agent may have disarmed the target of a migration, and let its guest run.
    const stored = files.read(spec.id);
    const isPinned = stored?.process.name === process.name && isDisarmed(stored);
    const claim = trackClaim(spec, process, isPinned ? stored : { deadlineMs: 0, watchdog: null });
    await acquire(claim, options);
    void supervise(claim);
  };
  const service = {
    hold: (spec, process, signal) => holdWith(spec, process, { signal }),
    verify: async ({ id }, signal) => {
      const claim = { id, run: `quorate-verify-${randomHex(6)}` };
      await callReplica(claimRequests.hold, { ...claim, isHeld: false }, withTimeout(signal, ACQUIRE_TIMEOUT_MS));
      await callReplica(claimRequests.release, claim, withTimeout(agentSignal, ACQUIRE_TIMEOUT_MS));
    },
    resume: (spec, process) => {
      const stored = files.read(spec.id);
      // If this run has no claim file, it never held the claim, and its guest has not run.
      if (stored?.process.name === process.name) void supervise(trackClaim(spec, process, stored));
    },
    hasExpired: (id, run) => {
      const stored = files.read(id);
      return stored?.process.name === run && stored.deadlineMs <= sinceBootMs();
    },
    getMsUntilFencing: (id) => {
      const claim = claims.get(id);
      if (claim === undefined || claim.deadlineMs === 0) return null;
      const nowMs = sinceBootMs();
      return nowMs > claim.requestedAtMs + claim.renewEveryMs + OVERDUE_AFTER_MS ? claim.deadlineMs - nowMs : null;
    },
    release: ({ id }) => {
      const claim = claims.get(id);
      const run = claim?.process.name ?? files.read(id)?.process.name;
      claim?.renewal.abort();
      claims.delete(id);
      files.remove(id);
      // If the release request fails, the lease expires automatically.
      if (run !== undefined)
        callReplica(claimRequests.release, { id, run }, withTimeout(agentSignal, RELEASE_TIMEOUT_MS)).catch(
          () => undefined,
        );
    },
  } satisfies Claims;
  const isHeld = (id: string, run: string): boolean => findHeld(id, run) !== undefined;
  return {
    ...service,
    holdWith,
    isHeld,
    awaitsRenewal: () => [...claims.values()].some(awaitsRenewal),
    ...createArming(context.logger, claims, files),
  };
};
export type ClaimService = ReturnType<typeof createClaimService>;

/** Extends a claim's deadline after a replica has granted it. Throws if the claim was released or has expired. */
const extendDeadline = (claim: HeldClaim, { requestedAtMs, ttlSeconds }: Grant, files: ClaimFiles): void => {
  claim.renewal.signal.throwIfAborted();
  if (claim.deadlineMs > 0 && sinceBootMs() >= claim.deadlineMs) throw leaseExpiredError();
  // The node's request and an individual request can overlap. The later one determines the deadline.
  if (requestedAtMs < claim.requestedAtMs) return;
  const { holdsMs, renewEveryMs } = claimTimes(ttlSeconds);
  // A late grant does not re-arm a process, because its watchdog could miss the deadline or kill it immediately.
  const isFresh = sinceBootMs() - requestedAtMs < holdsMs / 2;
  const staysDisarmed = isDisarmed(claim) && !(claim.isRearming && isFresh);
  const deadlineMs = staysDisarmed ? NO_DEADLINE_MS : requestedAtMs + holdsMs;
  files.write({ ...claim, deadlineMs });
  Object.assign(claim, { deadlineMs, requestedAtMs, renewEveryMs, needsOwnRequest: false, failure: null });
  claim.deniedSinceMs = null;
};

/** Renews all claims with one request per interval, until the agent stops. Returns a function that wakes the loop. */
const startNodeRenewal = (
  { callReplica, clock, signal }: ClaimsContext,
  { claims, files }: { readonly claims: ReadonlyMap<string, HeldClaim>; readonly files: ClaimFiles },
): (() => void) => {
  const alarm = createAlarm(signal, clock);
  const renewAll = async (held: readonly HeldClaim[], requestedAtMs: number): Promise<void> => {
    const processes = held
      .slice(0, MAX_CLAIMS_PER_RENEWAL)
      .map(({ spec, process }) => ({ id: spec.id, run: process.name }));
    const timeoutMs = Math.max(...held.map((claim) => getTimeLeftMs(claim, requestedAtMs)));
    let failure: unknown = null;
    const { renewed } = await callReplica(claimRequests.renew, { processes }, withTimeout(signal, timeoutMs)).catch(
      (error: unknown) => {
        failure = error;
        return { renewed: [] };
      },
    );
    const ttls = new Map(renewed.map(({ id, ttlSeconds }) => [id, ttlSeconds]));
    for (const claim of held) {
      const ttlSeconds = ttls.get(claim.spec.id);
      try {
        if (ttlSeconds === undefined) throw failure ?? leaseExpiredError();
        extendDeadline(claim, { requestedAtMs, ttlSeconds }, files);
      } catch (error) {
        claim.failure = error;
        claim.needsOwnRequest = true;
        claim.alarm.ring();
      }
    }
  };
  const run = async (): Promise<void> => {
    for (let lastRequestMs = 0; !signal.aborted; ) {
      // The boot clock exists only on Linux, so a node without HA VMs does not read it.
      const nowMs = claims.size === 0 ? 0 : sinceBootMs();
      const held = [...claims.values()].filter(({ isWatched, deadlineMs }) => isWatched && deadlineMs > nowMs);
      const dueTimesMs = held.map(({ needsOwnRequest, requestedAtMs, renewEveryMs }) =>
        needsOwnRequest ? lastRequestMs + renewEveryMs : requestedAtMs + renewEveryMs,
      );
      const delayMs = Math.min(nowMs + IDLE_DELAY_MS, ...dueTimesMs) - nowMs;
      if (delayMs > 0) await alarm.sleep(delayMs);
      else {
        lastRequestMs = nowMs;
        await renewAll(held, nowMs);
      }
    }
  };
  void run();
  return alarm.ring;
};

type RenewerDeps = {
  readonly launcher: Launcher;
  readonly files: ClaimFiles;
  readonly onWatched: () => void;
  readonly ensureHostWatchdog: () => void;
};

const createRenewer = ({ callReplica, clock, logger }: ClaimsContext, deps: RenewerDeps) => {
  const { launcher, files, onWatched, ensureHostWatchdog } = deps;
  /** Requests or renews one claim and extends its deadline. */
  const renew = async (claim: HeldClaim, signal: AbortSignal): Promise<void> => {
    const { spec, process, deadlineMs } = claim;
    const isHeld = deadlineMs > 0;
    const requestedAtMs = sinceBootMs();
    if (isHeld && requestedAtMs >= deadlineMs) throw leaseExpiredError();
    const { ttlSeconds } = await callReplica(
      claimRequests.hold,
      { id: spec.id, run: process.name, isHeld },
      withTimeout(signal, isHeld ? getTimeLeftMs(claim, requestedAtMs) : ACQUIRE_TIMEOUT_MS),
    );
    extendDeadline(claim, { requestedAtMs, ttlSeconds }, files);
  };
  const ensureWatchdog = async (claim: HeldClaim): Promise<void> => {
    const { spec, process, watchdog, renewal } = claim;
    if (watchdog !== null && (await isAlive(watchdog))) return;
    claim.isWatched = false;
    claim.watchdog = await startWatchdog(launcher, {
      process,
      file: files.getPath(spec.id),
      logPath: join(process.dir, FILES.log),
    });
    renewal.signal.throwIfAborted();
    if (claim.watchdog === null)
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `the self-fencing watchdog of VM ${spec.name} exited immediately after it started`,
      });
    files.write(claim);
  };

  /**
   * Acquires the claim, starts the watchdog and renews the claim once more. If the agent freezes at any later point,
   * the watchdog is already running.
   */
  const acquire = async (claim: HeldClaim, { signal, onGranted }: HoldOptions): Promise<void> => {
    const mayHaveRun = existsSync(files.getPath(claim.id));
    for (const untilMs = clock.monotonic() + HANDOVER_TIMEOUT_MS; claim.deadlineMs === 0; ) {
      await renew(claim, signal).catch((error: unknown) => {
        if (isAppError(error, 'VM_BUSY') && clock.monotonic() < untilMs) return clock.sleep(RETRY_DELAY_MS, signal);
        if (signal.aborted || !isTimeout(error)) throw error;
        throw new AppError('NO_QUORUM', {
          message: `no replica granted the HA lease for VM ${claim.spec.name}`,
          cause: error,
        });
      });
    }
    await onGranted?.().catch((error: unknown) => {
      if (isDisarmed(claim)) return;
      // A guest that has not run needs no deadline. The paused target of a migration has the only copy of its memory.
      if (!mayHaveRun && !claim.renewal.signal.aborted) {
        claim.deadlineMs = 0;
        files.remove(claim.id);
      }
      throw error;
    });
    try {
      await ensureWatchdog(claim);
      if (isDisarmed(claim)) return;
      await renew(claim, signal);
      await ensureWatchdog(claim);
    } catch (error) {
      claim.watchdog = null;
      throw error;
    }
  };

  /**
   * Keeps the watchdog running and sends the claim's individual requests, until the process exits or the agent stops.
   * When the deadline passes, this function also kills the process, in case the watchdog has died.
   */
  const supervise = async (claim: HeldClaim): Promise<void> => {
    const { spec, process, renewal } = claim;
    while (!renewal.signal.aborted && sinceBootMs() < claim.deadlineMs) {
      let delayMs = RENEWAL_RETRY_MS;
      if (!isDisarmed(claim)) ensureHostWatchdog();
      try {
        await raceAbort(ensureWatchdog(claim), withTimeout(renewal.signal, getTimeLeftMs(claim, sinceBootMs())));
        const wasWatched = claim.isWatched;
        claim.isWatched = true;
        if (!wasWatched) onWatched();
        if (claim.needsOwnRequest) await renew(claim, renewal.signal);
        delayMs = claim.renewEveryMs;
      } catch (error) {
        // Retry even after a rejection: after a cluster restore, the VM's record reappears within moments.
        noteFailure(claim, error, files);
      }
      await claim.alarm.sleep(Math.max(0, Math.min(delayMs, claim.deadlineMs - sinceBootMs())));
    }
    if (renewal.signal.aborted) return;
    const chain = errorChain(claim.failure ?? leaseExpiredError());
    logger.warn({ vm: spec.name, chain }, 'HA lease expired; powering off the VM');
    if (await isAlive(process))
      await launcher
        .kill(process)
        .catch((err: unknown) => logger.error({ vm: spec.name, err }, 'failed to kill the VM process'));
  };
  return { acquire, supervise };
};

const leaseExpiredError = (): AppError =>
  new AppError('JOB_LEASE_LOST', { message: 'the HA lease was not renewed in time' });
