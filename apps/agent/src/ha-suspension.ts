/**
 * Disarms and re-arms this node's self-fencing when HA is suspended or resumed. One loop reports the node's HA processes
 * to a replica and applies the response, one request at a time. The protocol is described in
 * apps/daemon/src/modules/compute/ha-suspension/DESIGN.md.
 */
import { join } from 'node:path';
import { MAX_CLAIMS_PER_RENEWAL } from '@quorate/core/compute/claims';
import {
  type FencingOrder,
  type FencingReport,
  fencingSyncRequest,
  fencingWakeCall,
} from '@quorate/core/compute/ha-suspension';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import type { ClaimService } from './claims';
import type { AgentContext } from './context';
import type { Claims } from './vms/deps';

type Context = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'handle' | 'isRemoved' | 'logger' | 'signal'>;
type Deps = { readonly claims: ClaimService; readonly isDeviceArmed: () => Promise<boolean> };

const REQUEST_TIMEOUT_MS = 10_000;
const UNSETTLED_DELAY_MS = 500;
/** A replica wakes the loop after every change. The interval lets a disarmed node notice that it was removed. */
const SUSPENDED_DELAY_MS = 15_000;
const IDLE_DELAY_MS = 3_600_000;
/** How long a new process waits to be disarmed before its guest runs. */
const DISARM_WAIT_MS = 2_000;
/** The ID that the node reports if it has disarmed processes and could not store the ID of their suspension. */
const UNKNOWN_SUSPENSION = 'unknown';

/** Starts following the suspension. Returns the claims for the VM service, which keep the replicas informed. */
export const startHaSuspension = async (context: Context, deps: Deps): Promise<Claims> => {
  const { clock, logger, signal } = context;
  const { claims } = deps;
  const { sync, isInvolved } = await createSync(context, deps);
  // A node that is armed has nothing to report until a replica has connected.
  let isNeeded = isInvolved();
  let isSettled = true;
  const loop = runLoop({
    name: 'ha-suspension',
    everyMs: () => {
      if (!isSettled) return UNSETTLED_DELAY_MS;
      return isInvolved() ? SUSPENDED_DELAY_MS : IDLE_DELAY_MS;
    },
    backoff: { baseMs: UNSETTLED_DELAY_MS, maxMs: 2_000 },
    clock,
    logger,
    signal,
    run: async (runSignal) => {
      if (isNeeded) isSettled = await sync(runSignal);
    },
  });
  context.handle(fencingWakeCall, async () => {
    isNeeded = true;
    loop.wake();
    return {};
  });
  /** After a restore, the replicas may learn of the suspension only from this node, and must do so before a start. */
  const reportFirst = async (startSignal: AbortSignal): Promise<void> => {
    if (isInvolved()) await sync(startSignal);
  };
  return {
    resume: claims.resume,
    hasExpired: claims.hasExpired,
    verify: (spec, startSignal) => reportFirst(startSignal).then(() => claims.verify(spec, startSignal)),
    hold: async (spec, process, startSignal) => {
      if (!claims.isHeld(spec.id, process.name)) await reportFirst(startSignal);
      await claims.hold(spec, process, startSignal);
      if (!isInvolved()) return;
      await sync(withTimeout(startSignal, DISARM_WAIT_MS)).catch(() => undefined);
      loop.wake();
    },
    release: (spec) => {
      claims.release(spec);
      if (isInvolved()) loop.wake();
    },
  };
};

const createSync = async (context: Context, { claims, isDeviceArmed }: Deps) => {
  const { callReplica, logger } = context;
  const path = join(context.dir, 'ha-suspension');
  const mutex = createMutex();
  let token: FencingReport['token'] = null;
  let suspensionId = (await readFileIfExists(path))?.match(/^[\w-]{1,64}$/)?.[0] ?? null;
  if (claims.hasDisarmedProcess()) suspensionId ??= UNKNOWN_SUSPENSION;

  const storeSuspension = async (id: string | null): Promise<void> => {
    if (id === suspensionId) return;
    logger.info({ suspensionId: id }, id === null ? 'self-fencing is armed' : 'HA is suspended; disarming this node');
    suspensionId = id;
    await (id === null ? removeFile(path) : writeFileAtomic(path, id)).catch((err: unknown) =>
      logger.warn({ err }, 'failed to store the HA suspension'),
    );
  };
  const buildReport = async (): Promise<FencingReport> => {
    const all = await claims.listProcesses();
    const processes = all.toSorted((a, b) => Number(b.isDisarmed) - Number(a.isDisarmed));
    const isDisarmed = all.every((process) => process.isDisarmed) && !(await isDeviceArmed());
    return { token, suspensionId, isDisarmed, processes: processes.slice(0, MAX_CLAIMS_PER_RENEWAL) };
  };
  /** Returns true if the report showed the state that the order requires. */
  const apply = async (order: FencingOrder, report: FencingReport): Promise<boolean> => {
    if (order.action === 'power-off') claims.killDisarmed('an administrator has confirmed that this node is off');
    if (order.action === 'disarm') {
      await storeSuspension(order.suspensionId);
      const pinnedIds = new Set(order.pinnedIds);
      claims.disarm(report.processes.filter(({ id, isDisarmed }) => !isDisarmed && pinnedIds.has(id)));
      const isPinned = report.processes.every(({ id }) => pinnedIds.has(id));
      return isPinned && report.isDisarmed && report.suspensionId === order.suspensionId;
    }
    if (order.action !== 'rearm') return false;
    claims.rearm();
    if (report.processes.some(({ isDisarmed }) => isDisarmed)) return false;
    await storeSuspension(null);
    return true;
  };
  const exchange = async (signal: AbortSignal): Promise<boolean> => {
    for (;;) {
      if (context.isRemoved()) claims.killDisarmed('this node was removed from the cluster');
      const report = await buildReport();
      const order = await callReplica(fencingSyncRequest, report, signal);
      token = order.token;
      if (order.action !== 'retry') return apply(order, report);
    }
  };
  return {
    /** Sends one report and applies the response. Returns false if another report must follow soon. */
    sync: (signal: AbortSignal): Promise<boolean> => {
      const deadline = withTimeout(signal, REQUEST_TIMEOUT_MS);
      return raceAbort(
        mutex(() => exchange(deadline), deadline),
        deadline,
      );
    },
    /** Returns true from the first order to disarm until every process has a deadline again. */
    isInvolved: (): boolean => suspensionId !== null,
  };
};
