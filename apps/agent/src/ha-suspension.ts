/**
 * Disarms and re-arms this node's self-fencing when HA is suspended or resumed. One loop reports the node's HA processes
 * to a replica and applies the response, one request at a time. The protocol is described in
 * apps/daemon/src/modules/vms/ha-suspension/DESIGN.md.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { MAX_CLAIMS_PER_RENEWAL } from '@quorate/core/vms/claims';
import {
  type FencingOrder,
  type FencingReport,
  fencingSyncRequest,
  fencingWakeCall,
  RosterSchema,
} from '@quorate/core/vms/ha-suspension';
import type { VmSpec } from '@quorate/core/vms/vm';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import * as z from 'zod';
import type { ClaimService } from './claims';
import type { AgentContext } from './context';
import type { Claims } from './vms/deps';

type Context = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'handle' | 'isRemoved' | 'logger' | 'signal'>;
type Deps = { readonly agentId: string; readonly claims: ClaimService; readonly isDeviceArmed: () => Promise<boolean> };

const SuspensionSchema = z.object({ id: z.string().regex(/^[\w-]{1,64}$/), roster: RosterSchema.nullable() });
type Suspension = z.infer<typeof SuspensionSchema>;
// @stored node/ha-suspension
export const SuspensionFileSchema = z.object({ v: z.literal(1), suspension: SuspensionSchema });

const REQUEST_TIMEOUT_MS = 10_000;
const UNSETTLED_DELAY_MS = 500;
/** A replica wakes the loop after every change. The interval lets a disarmed node notice that it was removed. */
const SUSPENDED_DELAY_MS = 15_000;
const IDLE_DELAY_MS = 3_600_000;
/** What the node reports if it has disarmed processes and could not store their suspension. */
const UNKNOWN_SUSPENSION: Suspension = { id: 'unknown', roster: null };

/** Starts following the suspension. Returns the claims for the VM service, which keep the replicas informed. */
export const startHaSuspension = async (context: Context, deps: Deps): Promise<Required<Claims>> => {
  const { clock, logger, signal } = context;
  const { claims } = deps;
  const { sync, isInvolved, isSuspended, whileAcquiring } = await createSync(context, deps);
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
  /** During a suspension, a guest must not run with a deadline, because losing quorum would then stop it. */
  const disarmNewProcess = async ({ id, name }: VmSpec, startSignal: AbortSignal): Promise<void> => {
    if (!isSuspended()) return;
    const message = `HA is suspended, and no control plane host has confirmed that VM ${name} may run without a quorum`;
    await sync(startSignal).catch((cause: unknown) => {
      throw startSignal.aborted ? cause : new AppError('NO_QUORUM', { message, cause });
    });
    if (isSuspended() && claims.hasDeadline(id)) throw new AppError('NO_QUORUM', { message });
  };
  return {
    ...claims,
    verify: (spec, startSignal) => reportFirst(startSignal).then(() => claims.verify(spec, startSignal)),
    hold: async (spec, process, startSignal) => {
      if (claims.isHeld(spec.id, process.name)) return claims.hold(spec, process, startSignal);
      const options = { signal: startSignal, onGranted: () => disarmNewProcess(spec, startSignal) };
      try {
        // A suspension that begins after `onGranted` finds the process armed, so no report confirms it until then.
        await whileAcquiring(() => reportFirst(startSignal).then(() => claims.holdWith(spec, process, options)));
      } finally {
        if (isInvolved()) loop.wake();
      }
    },
    dismiss: (spec) => {
      claims.dismiss(spec);
      if (isInvolved()) loop.wake();
    },
    release: (spec) => {
      claims.release(spec);
      if (isInvolved()) loop.wake();
    },
  };
};

const createSync = async (context: Context, { agentId, claims, isDeviceArmed }: Deps) => {
  const { callReplica, logger } = context;
  const path = join(context.dir, 'ha-suspension');
  const mutex = createMutex();
  let token: FencingReport['token'] = null;
  let acquisitions = 0;
  let isSuspended = false;
  let suspension = SuspensionFileSchema.safeParse(tryParseJson(await readFileIfExists(path))).data?.suspension ?? null;
  if (claims.hasDisarmedProcess()) suspension ??= UNKNOWN_SUSPENSION;

  const storeSuspension = async (next: Suspension | null): Promise<void> => {
    if (isDeepStrictEqual(next, suspension)) return;
    if (next?.id !== suspension?.id)
      logger.info({ suspensionId: next?.id }, next ? 'HA is suspended; disarming this node' : 'self-fencing is armed');
    suspension = next;
    const text = JSON.stringify({ v: 1, suspension: next });
    await (next === null ? removeFile(path) : writeFileAtomic(path, text)).catch((err: unknown) =>
      logger.warn({ err }, 'failed to store the HA suspension'),
    );
  };
  const buildReport = async (): Promise<FencingReport> => {
    // This is read first, because an acquisition can end after the processes were listed.
    const isAcquiring = acquisitions > 0;
    const all = await claims.listProcesses();
    const sorted = all.toSorted((a, b) => Number(b.isDisarmed) - Number(a.isDisarmed));
    return {
      agentId,
      token,
      suspensionId: suspension?.id ?? null,
      roster: suspension?.roster ?? null,
      isDisarmed: !isAcquiring && all.every((process) => process.isDisarmed) && !(await isDeviceArmed()),
      processes: sorted.slice(0, MAX_CLAIMS_PER_RENEWAL),
    };
  };
  /** Returns true if the report showed the state that the order requires. */
  const apply = async (order: FencingOrder, report: FencingReport): Promise<boolean> => {
    if (order.action === 'power-off') claims.killDisarmed('an administrator has confirmed that this host is off');
    if (order.action === 'disarm') {
      await storeSuspension({ id: order.suspensionId, roster: order.roster });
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
      if (context.isRemoved()) claims.killDisarmed('this host was removed from the cluster');
      const report = await buildReport();
      const order = await callReplica(fencingSyncRequest, report, signal);
      token = order.token;
      if (order.action === 'retry') continue;
      isSuspended = order.action === 'disarm';
      return apply(order, report);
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
    isInvolved: (): boolean => suspension !== null,
    /** Returns true if the last order was to disarm. */
    isSuspended: (): boolean => isSuspended,
    /** Runs `acquire`. Until it ends, no report says that the node is disarmed. */
    whileAcquiring: (acquire: () => Promise<void>): Promise<void> => {
      acquisitions += 1;
      return acquire().finally(() => {
        acquisitions -= 1;
      });
    },
  };
};

/** Returns the ID of this agent's directory, and creates it if necessary. A full disk must not keep the agent down. */
export const loadAgentId = async ({ dir, logger }: Pick<Context, 'dir' | 'logger'>): Promise<string> => {
  const path = join(dir, 'agent-id');
  const stored = (await readFileIfExists(path))?.match(/^[\w-]{1,64}$/)?.[0];
  if (stored !== undefined) return stored;
  const id = randomUUID();
  await writeFileAtomic(path, id).catch((err: unknown) => logger.warn({ err }, 'failed to store the ID of the agent'));
  return id;
};
