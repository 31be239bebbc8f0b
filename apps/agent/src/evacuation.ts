/** Has the cluster migrate this node's VMs before the host shuts down. See "Host shutdown" in vms/DESIGN.md. */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { AGENT_SOCKET_PATH, localVmCalls } from '@quorate/core/vms/local-calls';
import { migrationRequests } from '@quorate/core/vms/migration-calls';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { lazy } from '@quorate/kit/lazy';
import { openWire } from '@quorate/kit/wire';
import { connectSocket } from '@quorate/qemu/sockets';
import type { AgentContext } from './context';

type EvacuationDeps = Pick<AgentContext, 'callReplica' | 'clock' | 'handle' | 'logger' | 'signal'> & {
  /** Sends a heartbeat that says that the host is shutting down, so that the node gets no more VMs. */
  readonly announce: (signal: AbortSignal) => Promise<void>;
  readonly countRunningVms: () => number;
};

/** `TimeoutStopSec` of quorate-evacuate.service is slightly longer. */
const TIMEOUT_MS = 600_000;
/** Without a response for this long, the cluster has no quorum. An election takes less time. */
const RESPONSE_TIMEOUT_MS = 8_000;
const PLANNING_TIMEOUT_MS = 30_000;
/** A later round includes the VMs that were busy, and those whose migration has failed. */
const MAX_ROUNDS = 3;
const POLL_MS = 500;

/** Serves `requestEvacuation`. A repeated request waits for the same evacuation. */
export const registerEvacuation = (deps: EvacuationDeps): void =>
  deps.handle(
    localVmCalls.evacuate,
    lazy(() => evacuate(deps).then(() => ({}))),
  );

/**
 * Notifies this host's agent that the host is shutting down, and waits until no more VMs can leave.
 *
 * @throws AppError `NODE_UNREACHABLE` if the agent is not running, or stops responding to pings.
 */
export const requestEvacuation = async (dataDir: string, signal: AbortSignal): Promise<void> => {
  const socket = await connectSocket(join(dataDir, AGENT_SOCKET_PATH)).catch((cause: unknown) =>
    Promise.reject(toConnectionError(cause)),
  );
  const wire = openWire(socket, { isInitiator: true, serve: async () => null, toConnectionError });
  try {
    await wire.request({ name: localVmCalls.evacuate.name, input: {} }, { signal });
  } finally {
    wire.close();
  }
};

const toConnectionError = (cause: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', { message: 'the agent does not respond, so no VM is migrated', cause });

/** Resolves when no more VMs can leave, the cluster does not respond, or the time is up. Never throws. */
const evacuate = async (deps: EvacuationDeps): Promise<void> => {
  const { callReplica, clock, countRunningVms, logger, signal: stop } = deps;
  const signal = withTimeout(stop, TIMEOUT_MS);
  const isMigrating = async (): Promise<boolean> =>
    (await callReplica(migrationRequests.checkEvacuation, {}, withTimeout(signal, RESPONSE_TIMEOUT_MS))).isMigrating;
  /** Planning can take long. Other requests show in the meantime whether the cluster still has quorum. */
  const plan = async () => {
    const planned = new AbortController();
    const planning = withTimeout(AbortSignal.any([signal, planned.signal]), PLANNING_TIMEOUT_MS);
    const requireResponses = async (): Promise<never> => {
      for (;;) await clock.sleep(POLL_MS, planning).then(isMigrating);
    };
    const request = callReplica(migrationRequests.evacuate, {}, planning);
    return Promise.race([request, requireResponses()]).finally(() => planned.abort());
  };
  const migrate = async (): Promise<void> => {
    const announced = deps.announce(withTimeout(signal, RESPONSE_TIMEOUT_MS));
    // An empty host does not wait, because the replicas are already off at the end of a cluster shutdown.
    if (countRunningVms() === 0) return void announced.catch(() => undefined);
    logger.info({ vms: countRunningVms() }, 'migrating the VMs, because the host is shutting down');
    await announced;
    for (let round = 0; round < MAX_ROUNDS && countRunningVms() > 0; round++) {
      if (!(await plan()).canProgress) break;
      do await clock.sleep(POLL_MS, signal);
      while (await isMigrating());
    }
    logger.info({ remainingVms: countRunningVms() }, 'finished migrating the VMs');
  };
  await migrate().catch(warnAndContinue(logger, 'gave up migrating the VMs', { signal: stop }));
};
