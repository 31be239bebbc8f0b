/**
 * Keeps the claims of HA processes confirmed, and their watchdogs (`watchdog.ts`) running. A deadline is counted from the
 * moment before each renewal is requested. A self-fencing claim is never renewed after its deadline has passed.
 *
 * One request renews all claims of the node. A claim that this request does not renew is requested individually, which
 * is how claims are acquired again after a cluster restore.
 */
import { join } from 'node:path';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import type { Arbiter } from '@quorate/core/vms/arbiter';
import { claimRequests, MAX_CLAIMS_PER_RENEWAL } from '@quorate/core/vms/claims';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { createFailureLog } from '@quorate/kit/failure-log';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher } from '@quorate/qemu/launcher';
import { isAlive } from '@quorate/qemu/process';
import type { ClaimFiles } from './claim-files';
import type { AgentContext } from './context';
import { isHelperRunning } from './frozen-helpers';
import {
  applyGrant,
  getTimeLeftMs,
  type HeldClaim,
  hasEnded,
  isDisarmed,
  leaseExpiredError,
  noteFailure,
} from './held-claim';
import { sinceBootMs, startWatchdog } from './watchdog';

type Context = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'logger' | 'signal'>;
export type HoldOptions = {
  readonly signal: AbortSignal;
  /**
   * Runs between the first grant and the start of the watchdog, and may disarm the process. If it throws, the
   * acquisition fails, and a process whose guest has not run is left without a deadline.
   */
  readonly onGranted?: () => Promise<void>;
};

export const ACQUIRE_TIMEOUT_MS = 10_000;
export const RENEWAL_RETRY_MS = 500;
/**
 * How long to retry a claim that is still held. The previous run, or the node that the VM migrates from, may be
 * releasing it.
 */
const HANDOVER_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 100;
/** The interval when the node has no claims. A new claim wakes the loop. */
const IDLE_DELAY_MS = 3_600_000;

/** Renews all claims with one request per interval, until the agent stops. Returns a function that wakes the loop. */
export const startNodeRenewal = (
  { callReplica, clock, signal }: Context,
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
    const grants = new Map(renewed.map((grant) => [grant.id, grant]));
    for (const claim of held) {
      const grant = grants.get(claim.spec.id);
      try {
        if (grant === undefined) throw failure ?? leaseExpiredError();
        applyGrant(claim, { ...grant, requestedAtMs }, files);
      } catch (error) {
        claim.failure = error;
        claim.needsOwnRequest = true;
      }
      if (claim.needsOwnRequest) claim.alarm.ring();
    }
  };
  const run = async (): Promise<void> => {
    for (let lastRequestMs = 0; !signal.aborted;) {
      // The boot clock exists only on Linux, so a node without HA VMs does not read it.
      const nowMs = claims.size === 0 ? 0 : sinceBootMs();
      const held = [...claims.values()].filter((claim) => claim.isWatched && !hasEnded(claim));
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
  readonly ensureHeartbeat: ((arbiter: Arbiter) => Promise<void>) | undefined;
};
type Renewer = Context & RenewerDeps & { readonly startHeartbeat: (claim: HeldClaim) => void };

/** Creates the operations on one claim. They throw `NO_QUORUM`, and the errors of `claimRequests.hold`. */
export const createRenewer = (context: Context, deps: RenewerDeps) => {
  const failures = createFailureLog(context.logger, 'heartbeat to Ceph', context.clock);
  let failureCount = 0;
  /** The renewal does not wait for the heartbeat, because etcd alone is enough to keep a guest running. */
  const startHeartbeat = ({ arbiter }: HeldClaim): void => {
    if (arbiter !== null)
      deps.ensureHeartbeat?.(arbiter).catch((error: unknown) => failures.failed(error, ++failureCount));
  };
  const renewer = { ...context, ...deps, startHeartbeat };
  return {
    acquire: (claim: HeldClaim, options: HoldOptions) => acquire(renewer, claim, options),
    supervise: (claim: HeldClaim) => supervise(renewer, claim),
    /** Ends Ceph's confirmations, and resolves when the claim has a lease again. The attempts continue after an error. */
    switchToSelfFencing: async (claim: HeldClaim, signal: AbortSignal): Promise<void> => {
      deps.files.write({ ...claim, rule: 'pause', heartbeat: null });
      Object.assign(claim, { rule: 'pause', heartbeat: null, arbiter: null, needsOwnRequest: true });
      await renew(renewer, claim, signal).catch((error: unknown) =>
        Promise.reject(explainTimeout(error, claim, signal)),
      );
    },
  };
};

const explainTimeout = (error: unknown, { spec }: HeldClaim, signal: AbortSignal): unknown =>
  signal.aborted || !isTimeout(error)
    ? error
    : new AppError('NO_QUORUM', {
        message: `the control plane did not allow this host to run the HA VM ${spec.name}`,
        cause: error,
      });

/** Requests or renews one claim and extends its deadline. */
const renew = async ({ callReplica, files }: Renewer, claim: HeldClaim, signal: AbortSignal): Promise<void> => {
  const { spec, process, deadlineMs, arbiter } = claim;
  const isHeld = deadlineMs > 0;
  const requestedAtMs = sinceBootMs();
  if (hasEnded(claim)) throw leaseExpiredError();
  const hasLapsed = isHeld && files.readConfirmedUntilMs(claim) <= requestedAtMs;
  const grant = await callReplica(
    claimRequests.hold,
    { id: spec.id, run: process.name, isHeld, ...(hasLapsed && { hasLapsed }), ...(arbiter && { arbiter }) },
    withTimeout(signal, isHeld ? getTimeLeftMs(claim, requestedAtMs) : ACQUIRE_TIMEOUT_MS),
  );
  applyGrant(claim, { ...grant, requestedAtMs }, files);
};

const ensureWatchdog = async ({ dir, files, launcher }: Renewer, claim: HeldClaim): Promise<void> => {
  const { spec, process, watchdog, renewal } = claim;
  if (watchdog !== null && (await isHelperRunning(watchdog, { agentDir: dir, service: 'vm-watchdog' }))) return;
  claim.isWatched = false;
  claim.watchdog = await startWatchdog(launcher, {
    process,
    file: files.getPath(spec.id),
    heartbeatDir: files.heartbeatDir,
    logPath: join(process.dir, FILES.log),
  });
  renewal.signal.throwIfAborted();
  if (claim.watchdog === null)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the watchdog of VM ${spec.name} exited immediately after it started`,
    });
  files.write(claim);
};

/**
 * Acquires the claim, starts the watchdog and renews the claim once more. If the agent freezes at any later point, the
 * watchdog is already running.
 */
const acquire = async (renewer: Renewer, claim: HeldClaim, { signal, onGranted }: HoldOptions): Promise<void> => {
  const { clock, files } = renewer;
  const mayHaveRun = files.read(claim.id) !== null;
  for (const untilMs = clock.monotonic() + HANDOVER_TIMEOUT_MS; claim.deadlineMs === 0;) {
    await renew(renewer, claim, signal).catch((error: unknown) => {
      if (isAppError(error, 'VM_BUSY') && clock.monotonic() < untilMs) return clock.sleep(RETRY_DELAY_MS, signal);
      throw explainTimeout(error, claim, signal);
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
  renewer.startHeartbeat(claim);
  try {
    await ensureWatchdog(renewer, claim);
    if (isDisarmed(claim)) return;
    await renew(renewer, claim, signal);
    await ensureWatchdog(renewer, claim);
  } catch (error) {
    claim.watchdog = null;
    throw error;
  }
};

/** Logs what the watchdog does with a process that it can stop. Returns false if such a process has no watchdog. */
const followPauses = ({ files, logger }: Renewer, claim: HeldClaim): boolean => {
  const isPaused = claim.rule !== 'kill' && files.readConfirmedUntilMs(claim) <= sinceBootMs();
  const vm = claim.spec.name;
  if (isPaused && !claim.isPaused) logger.warn({ vm }, 'pausing an HA VM that neither etcd nor Ceph confirms');
  if (!isPaused && claim.isPaused && !hasEnded(claim)) {
    logger.info({ vm }, 'resuming an HA VM');
    claim.process.onResumed?.();
  }
  claim.isPaused = isPaused;
  return claim.isWatched || !isPaused;
};

/**
 * Keeps the watchdog running and sends the claim's individual requests, until the process exits or the agent stops.
 * When the claim ends, this function also kills the process, in case the watchdog has died.
 */
const supervise = async (renewer: Renewer, claim: HeldClaim): Promise<void> => {
  const { files, launcher, logger } = renewer;
  const { spec, process, renewal } = claim;
  while (!renewal.signal.aborted && !hasEnded(claim)) {
    let delayMs = RENEWAL_RETRY_MS;
    if (claim.rule === 'kill' && !isDisarmed(claim)) renewer.ensureHostWatchdog();
    renewer.startHeartbeat(claim);
    try {
      await raceAbort(ensureWatchdog(renewer, claim), withTimeout(renewal.signal, getTimeLeftMs(claim, sinceBootMs())));
      const wasWatched = claim.isWatched;
      claim.isWatched = true;
      if (!wasWatched) renewer.onWatched();
      if (claim.needsOwnRequest) await renew(renewer, claim, renewal.signal);
      delayMs = claim.renewEveryMs;
    } catch (error) {
      noteFailure(claim, error, files);
    }
    if (renewal.signal.aborted || !followPauses(renewer, claim)) break;
    await claim.alarm.sleep(Math.max(0, Math.min(delayMs, getTimeLeftMs(claim, sinceBootMs()))));
  }
  if (renewal.signal.aborted) return;
  const chain = errorChain(claim.failure ?? leaseExpiredError());
  logger.warn({ vm: spec.name, chain }, 'HA lease expired; powering off the VM');
  if (await isAlive(process))
    await launcher
      .kill(process)
      .catch((err: unknown) => logger.error({ vm: spec.name, err }, 'failed to kill the VM process'));
};
