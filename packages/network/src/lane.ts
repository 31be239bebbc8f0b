/** Runs the passes over one independent part of a node's networks, one at a time, and keeps their result. */
import { toAppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import { shareNextRun } from '@quorate/kit/mutex';
import type { NetworkStatus } from './protocol';

type RunPass = (isRepair: boolean) => Promise<Omit<NetworkStatus, 'network'>>;

const RETRY = { baseMs: 1_000, maxMs: 20_000 };

/** Creates a lane. Requests that arrive during a pass share the next pass. */
export const createLane = (
  { network, logger }: { readonly network: string; readonly logger: Logger },
  pass: RunPass,
) => {
  let status: NetworkStatus = { network, digest: null, failures: [] };
  let needsRepair = false;
  let requests = 0;
  let retry = { atMs: Number.POSITIVE_INFINITY, delayMs: RETRY.baseMs };
  const tryPass: RunPass = (isRepair) =>
    pass(isRepair).catch((error: unknown) => ({
      digest: null,
      failures: [{ message: toAppError(error).message, taps: [], affectsRules: true }],
    }));
  const runNext = shareNextRun(async (): Promise<NetworkStatus> => {
    const isRepair = needsRepair;
    needsRepair = false;
    let result = await tryPass(isRepair);
    // Drift, or a TAP device that disappeared during the pass, must not fail the start of a VM or block a NIC.
    if (!isRepair && result.failures.some(({ taps, affectsRules }) => taps.length > 0 || affectsRules))
      result = await tryPass(true);
    const { digest, failures } = result;
    const known = new Set(status.failures.map(({ message }) => message));
    for (const { message } of failures)
      if (!known.has(message)) logger.warn({ network, reason: message }, 'failed to apply a part of a network');
    retry =
      failures.length === 0
        ? { atMs: Number.POSITIVE_INFINITY, delayMs: RETRY.baseMs }
        : { atMs: performance.now() + retry.delayMs, delayMs: Math.min(retry.delayMs * 2, RETRY.maxMs) };
    status = { network, digest: failures.some(({ affectsRules }) => affectsRules) ? null : digest, failures };
    return status;
  });
  /** Resolves after a pass that started after the call. Never rejects. */
  const run = (isRepair = false): Promise<NetworkStatus> => {
    needsRepair ||= isRepair;
    requests += 1;
    return runNext().finally(() => {
      requests -= 1;
    });
  };
  return {
    run,
    wake: (isRepair = false): void => void run(isRepair),
    getStatus: (): NetworkStatus => status,
    isIdle: (): boolean => requests === 0,
    /** Repeats a failed pass, with a delay that grows up to 20 seconds. */
    retryIfDue: (): void => {
      if (requests === 0 && performance.now() >= retry.atMs) void run();
    },
  };
};
