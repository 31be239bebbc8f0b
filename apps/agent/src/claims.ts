/**
 * Acquires and renews claims. A claim is the HA lease that allows this node to run an HA VM.
 *
 * An HA guest runs only while a watchdog (`watchdog.ts`) is set to kill it at a deadline that precedes the lease's
 * expiry. The deadline is counted from the moment before each renewal is requested, and a claim is never renewed after
 * its deadline has passed.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { claimRequests, claimTimes } from '@quorate/core/compute/claims';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher } from '@quorate/qemu/launcher';
import { isAlive, type QemuProcess } from '@quorate/qemu/process';
import type { AgentContext } from './context';
import type { ClaimedProcess, Claims } from './vms/deps';
import { formatDeadline, parseDeadline, sinceBootMs, startWatchdog } from './watchdog';

type ClaimsContext = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'logger' | 'signal'>;
/** The claim of one QEMU process. */
type HeldClaim = {
  readonly spec: VmSpec;
  readonly process: ClaimedProcess;
  /** Aborted when the claim is released or replaced, or when the agent stops. */
  readonly renewal: AbortController;
  /** When the watchdog kills the process, in milliseconds since boot, or 0 if the claim has not been granted yet. */
  deadlineMs: number;
  watchdog: QemuProcess | null;
};

const ACQUIRE_TIMEOUT_MS = 10_000;
/**
 * How long to retry a claim that is still held. The previous run, or the node that the VM migrates from, may be
 * releasing it.
 */
const HANDOVER_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 100;
const RELEASE_TIMEOUT_MS = 120_000;
const LINE_CHARS = 255;

/** Creates the service that holds the claims of this node's HA VMs. `Claims` describes the methods and their errors. */
export const createClaimService = (context: ClaimsContext, launcher: Launcher): Claims => {
  const { callReplica, signal: agentSignal } = context;
  const files = openClaimFiles(join(context.dir, 'claims'));
  const { acquire, keepRenewing } = createRenewer(context, { launcher, files });
  const claims = new Map<string, HeldClaim>();
  agentSignal.addEventListener('abort', () => {
    for (const { renewal } of claims.values()) renewal.abort(agentSignal.reason);
  });
  const trackClaim = (
    spec: VmSpec,
    process: ClaimedProcess,
    stored: Pick<HeldClaim, 'deadlineMs' | 'watchdog'>,
  ): HeldClaim => {
    agentSignal.throwIfAborted();
    const claim = { spec, process, renewal: new AbortController(), ...stored };
    claims.get(spec.id)?.renewal.abort();
    claims.set(spec.id, claim);
    return claim;
  };
  return {
    hold: async (spec, process, signal) => {
      const existing = claims.get(spec.id);
      const hasWatchdog = existing?.process.name === process.name && existing.watchdog !== null;
      if (hasWatchdog && existing.deadlineMs <= sinceBootMs()) throw leaseExpiredError();
      if (hasWatchdog) return;
      const claim = trackClaim(spec, process, { deadlineMs: 0, watchdog: null });
      void keepRenewing(claim, await acquire(claim, signal));
    },
    resume: (spec, process) => {
      const stored = files.read(spec.id);
      // If this run has no claim file, it never held the claim, and its guest has not run.
      if (stored?.run === process.name) void keepRenewing(trackClaim(spec, process, stored), 0);
    },
    release: ({ id }) => {
      const claim = claims.get(id);
      const run = claim?.process.name ?? files.read(id)?.run;
      claim?.renewal.abort();
      claims.delete(id);
      files.remove(id);
      // If the release request fails, the lease expires automatically.
      if (run !== undefined)
        callReplica(claimRequests.release, { id, run }, withTimeout(agentSignal, RELEASE_TIMEOUT_MS)).catch(
          () => undefined,
        );
    },
  };
};

const createRenewer = (
  { callReplica, clock, logger }: ClaimsContext,
  { launcher, files }: { readonly launcher: Launcher; readonly files: ReturnType<typeof openClaimFiles> },
) => {
  /** Requests or renews the claim and extends the deadline. Returns the milliseconds until the next renewal. */
  const renew = async (claim: HeldClaim, signal: AbortSignal): Promise<number> => {
    const { spec, process, deadlineMs, renewal } = claim;
    const isHeld = deadlineMs > 0;
    const requestedAtMs = sinceBootMs();
    if (isHeld && requestedAtMs >= deadlineMs) throw leaseExpiredError();
    const { ttlSeconds } = await callReplica(
      claimRequests.hold,
      { id: spec.id, run: process.name, isHeld },
      withTimeout(signal, isHeld ? deadlineMs - requestedAtMs : ACQUIRE_TIMEOUT_MS),
    );
    renewal.signal.throwIfAborted();
    if (isHeld && sinceBootMs() >= deadlineMs) throw leaseExpiredError();
    const { holdsMs, renewEveryMs } = claimTimes(ttlSeconds);
    files.write({ ...claim, deadlineMs: requestedAtMs + holdsMs });
    claim.deadlineMs = requestedAtMs + holdsMs;
    return renewEveryMs;
  };
  const ensureWatchdog = async (claim: HeldClaim): Promise<void> => {
    const { spec, process, watchdog, renewal } = claim;
    if (watchdog !== null && (await isAlive(watchdog))) return;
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
   * the watchdog is already running. Returns the milliseconds until the next renewal.
   */
  const acquire = async (claim: HeldClaim, signal: AbortSignal): Promise<number> => {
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
    try {
      await ensureWatchdog(claim);
      const everyMs = await renew(claim, signal);
      await ensureWatchdog(claim);
      return everyMs;
    } catch (error) {
      claim.watchdog = null;
      throw error;
    }
  };

  /**
   * Renews the claim until the process exits or the agent stops. When the deadline passes, this function also kills the
   * process, in case the watchdog has died.
   */
  const keepRenewing = async (claim: HeldClaim, firstDelayMs: number): Promise<void> => {
    const { spec, process, renewal } = claim;
    let failure: unknown = null;
    for (let delayMs = firstDelayMs; sinceBootMs() < claim.deadlineMs; ) {
      await clock.sleep(Math.min(delayMs, claim.deadlineMs - sinceBootMs()), renewal.signal).catch(() => undefined);
      if (renewal.signal.aborted) return;
      // Retry even after a rejection: after a cluster restore, the VM's record reappears within moments.
      delayMs = await raceAbort(ensureWatchdog(claim), withTimeout(renewal.signal, claim.deadlineMs - sinceBootMs()))
        .then(() => renew(claim, renewal.signal))
        .catch((error: unknown) => {
          failure = error;
          return 5 * RETRY_DELAY_MS;
        });
    }
    if (renewal.signal.aborted) return;
    logger.warn({ vm: spec.name, chain: errorChain(failure) }, 'HA lease expired; powering off the VM');
    if (await isAlive(process))
      await launcher
        .kill(process)
        .catch((err: unknown) => logger.error({ vm: spec.name, err }, 'failed to kill the VM process'));
  };
  return { acquire, keepRenewing };
};

/**
 * Stores one file per VM, with one line: the deadline, the run's name, and the watchdog's PID and start time. The files
 * are not flushed, because after a reboot they serve only to name the run whose claim should be released.
 */
const openClaimFiles = (dir: string) => {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const getPath = (id: string): string => join(dir, id);
  return {
    getPath,
    write: ({ spec, process, deadlineMs, watchdog }: HeldClaim): void => {
      const line = `${formatDeadline(deadlineMs)} ${process.name} ${watchdog?.pid ?? 0} ${watchdog?.startTime ?? '-'}`;
      // Overwrite the file in place, because a renewal must not need free space on a disk that guests can fill.
      writeFileSync(getPath(spec.id), `${line.padEnd(LINE_CHARS)}\n`, {
        mode: 0o600,
        flag: existsSync(getPath(spec.id)) ? 'r+' : 'w',
      });
    },
    read: (id: string) => {
      try {
        const [deadline = '', run = '', pid = '0', startTime = ''] = readFileSync(getPath(id), 'utf8')
          .trim()
          .split(' ');
        return run === ''
          ? null
          : {
              run,
              deadlineMs: parseDeadline(deadline),
              watchdog: pid === '0' ? null : { pid: Number(pid), startTime },
            };
      } catch {
        return null;
      }
    },
    remove: (id: string): void => rmSync(getPath(id), { force: true }),
  };
};

const leaseExpiredError = (): AppError =>
  new AppError('JOB_LEASE_LOST', { message: 'the HA lease was not renewed in time' });
