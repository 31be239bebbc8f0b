/** The state of one HA process's claim, and how grants, denials and a suspension of HA change it. `claims.ts` renews it. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type Arbiter, CONFIRMATION_MS } from '@quorate/core/vms/arbiter';
import { claimTimes, type Grant, type ProcessRef } from '@quorate/core/vms/claims';
import type { FencingReport } from '@quorate/core/vms/ha-suspension';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { Alarm } from '@quorate/kit/alarm';
import type { Logger } from '@quorate/kit/logger';
import { readProcessStartTime } from '@quorate/kit/process-info';
import type { QemuProcess } from '@quorate/qemu/process';
import { type ClaimFile, type ClaimFiles, NO_DEADLINE_MS } from './claim-files';
import type { ClaimedProcess } from './vms/deps';
import { sinceBootMs } from './watchdog';

/** The claim of one QEMU process. */
export type HeldClaim = {
  readonly id: string;
  readonly spec: VmSpec;
  readonly process: ClaimedProcess;
  /** Aborted when the claim is released or replaced, or when the agent stops. */
  readonly renewal: AbortController;
  /** When etcd's last confirmation expires, in milliseconds since boot, or 0 if the claim has not been granted yet. */
  deadlineMs: number;
  rule: ClaimFile['rule'];
  /** The arbiter that the agent requests, or null for self-fencing. Once it is null, it stays null. */
  arbiter: Arbiter | null;
  heartbeat: string | null;
  /** True if the watchdog had stopped the process at the last check. */
  isPaused: boolean;
  /** True if a replica has denied the claim of a process that silence alone would not kill. */
  isDenied: boolean;
  watchdog: QemuProcess | null;
  /** When the request that set the deadline was sent, in milliseconds since boot, or 0 for a resumed claim. */
  requestedAtMs: number;
  /** The renewal interval in milliseconds, which follows from the lease's TTL. */
  renewEveryMs: number;
  /** True if the watchdog was running at the last check. The node's renewal includes only such claims. */
  isWatched: boolean;
  /** True if the node's renewal did not renew the claim, so it must be requested individually. */
  needsOwnRequest: boolean;
  /** Why the last renewal failed, or null. */
  failure: unknown;
  /** True if a disarmed process gets a deadline from its next grant. */
  isRearming: boolean;
  /** Since when every individual request was denied, in milliseconds since boot, or null. */
  deniedSinceMs: number | null;
  /** Wakes the loop that supervises the claim. */
  readonly alarm: Alarm;
};

const DISARMED_TIMEOUT_MS = 10_000;
/** After a cluster restore, a claim can be denied for a moment, until the VM's record has reappeared. */
const MAX_DENIAL_MS = 30_000;

/** The operations with which `ha-suspension.ts` disarms and re-arms the processes. */
export const createArming = (logger: Logger, claims: ReadonlyMap<string, HeldClaim>, files: ClaimFiles) => ({
  /**
   * Lists the live processes that have or had a claim. The files also name those that this agent does not renew. Throws
   * if /proc cannot be read, because a process that is missing from the list loses its pin.
   */
  listProcesses: async (procDir?: string): Promise<FencingReport['processes']> => {
    const stored = files.list();
    const startTimes = await Promise.all(stored.map(({ process }) => readProcessStartTime(process.pid, procDir)));
    return stored
      .filter(({ process }, index) => startTimes[index] === process.startTime)
      .map((file) => ({ id: file.id, run: file.process.name, isDisarmed: isDisarmed(file) }));
  },
  hasDeadline: (id: string): boolean => claims.get(id)?.deadlineMs !== NO_DEADLINE_MS,
  hasDisarmedProcess: (): boolean => files.list().some(isDisarmed),
  /** Removes the deadlines of processes that a replica has pinned, and cancels `rearm`. */
  disarm: (pinned: readonly ProcessRef[]): void => {
    for (const claim of claims.values()) claim.isRearming = false;
    for (const { id, run } of pinned) {
      const claim = claims.get(id);
      if (claim?.process.name !== run || hasEnded(claim) || claim.deadlineMs <= sinceBootMs()) continue;
      files.write({ ...claim, deadlineMs: NO_DEADLINE_MS });
      claim.deadlineMs = NO_DEADLINE_MS;
    }
  },
  /** Gives each disarmed process a deadline when its claim is next granted. */
  rearm: (): void => {
    for (const claim of claims.values()) {
      if (!isDisarmed(claim) || claim.isRearming) continue;
      Object.assign(claim, { isRearming: true, needsOwnRequest: true });
      claim.alarm.ring();
    }
  },
  killDisarmed: (reason: string): void => {
    for (const file of files.list().filter(isDisarmed)) {
      logger.warn({ id: file.id, reason }, 'powering off a disarmed HA VM');
      const claim = claims.get(file.id);
      if (claim?.process.name === file.process.name) expire(claim, files);
      else files.write({ ...file, deadlineMs: sinceBootMs(), rule: 'kill' });
    }
  },
});

export const isDisarmed = ({ deadlineMs }: Pick<ClaimFile, 'deadlineMs'>): boolean => deadlineMs === NO_DEADLINE_MS;

/** Returns true if the process must be killed. */
export const hasEnded = ({
  rule,
  deadlineMs,
  isDenied,
}: Pick<HeldClaim, 'deadlineMs' | 'isDenied' | 'rule'>): boolean =>
  isDenied || (rule === 'kill' && deadlineMs > 0 && deadlineMs <= sinceBootMs());

/** Returns how long an operation for the claim may take, in milliseconds. */
export const getTimeLeftMs = (claim: HeldClaim, nowMs: number): number => {
  if (isDisarmed(claim)) return DISARMED_TIMEOUT_MS;
  return claim.rule === 'kill' ? claim.deadlineMs - nowMs : CONFIRMATION_MS;
};

export const leaseExpiredError = (): AppError =>
  new AppError('JOB_LEASE_LOST', { message: 'the host could not reach the control plane in time' });

/** Ceph confirms a process only while its claim cannot expire, and a grant from before a change does not undo it. */
const chooseRule = ({ rule, arbiter }: HeldClaim, { arbitration }: Grant): ClaimFile['rule'] => {
  if (arbitration === undefined) return 'kill';
  if (arbiter === null) return rule;
  return arbitration === 'active' ? 'arbitrated' : 'pause';
};

/**
 * Extends a claim's deadline after a replica has granted it. Throws if the claim was released or has ended.
 *
 * @param grant - `requestedAtMs` is when the request was sent, in milliseconds since boot.
 */
export const applyGrant = (
  claim: HeldClaim,
  grant: Grant & { readonly requestedAtMs: number },
  files: ClaimFiles,
): void => {
  const { requestedAtMs, arbitration } = grant;
  claim.renewal.signal.throwIfAborted();
  if (hasEnded(claim)) throw leaseExpiredError();
  const rule = chooseRule(claim, grant);
  // The node's request and an individual request can overlap. The later one determines the deadline.
  if (requestedAtMs < claim.requestedAtMs && rule === claim.rule) return;
  const { holdsMs, renewEveryMs } = claimTimes(grant);
  // A late grant does not re-arm a process, because its watchdog could miss the deadline or kill it immediately.
  const isFresh = sinceBootMs() - requestedAtMs < holdsMs / 2;
  const staysDisarmed = isDisarmed(claim) && !(claim.isRearming && isFresh);
  const deadlineMs = staysDisarmed ? NO_DEADLINE_MS : requestedAtMs + holdsMs;
  const changes = { deadlineMs, rule, ...(rule === 'kill' && { arbiter: null, heartbeat: null }) };
  files.write({ ...claim, ...changes });
  const needsOwnRequest = arbitration !== undefined && rule !== 'arbitrated';
  Object.assign(claim, changes, { requestedAtMs, renewEveryMs, needsOwnRequest, failure: null, deniedSinceMs: null });
};

/** Sets the deadline to now, so that the watchdog or the agent kills the process. */
const expire = (claim: HeldClaim, files: ClaimFiles): void => {
  Object.assign(claim, { deadlineMs: sinceBootMs(), rule: 'kill', isDenied: claim.rule !== 'kill' });
  claim.alarm.ring();
  try {
    files.write(claim);
  } catch {
    // The agent kills the process without the watchdog.
  }
};

/**
 * Records why an individual request has failed. An arbitrated or disarmed process outlasts any outage, but not replicas
 * that deny its claim.
 */
export const noteFailure = (claim: HeldClaim, error: unknown, files: ClaimFiles): void => {
  const isDenied = isAppError(error, 'JOB_LEASE_LOST') || isAppError(error, 'VM_BUSY');
  claim.failure = error;
  claim.deniedSinceMs = isDenied ? (claim.deniedSinceMs ?? sinceBootMs()) : null;
  if (claim.deniedSinceMs === null || claim.renewal.signal.aborted) return;
  const isFinal = isDisarmed(claim) ? sinceBootMs() - claim.deniedSinceMs >= MAX_DENIAL_MS : claim.rule !== 'kill';
  if (isFinal) expire(claim, files);
};
