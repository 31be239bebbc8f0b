import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress } from '@quorate/core/text/address';
import { percentile } from './percentile';
import { probeTcp } from './tcp';

export type RttMeasurement = { readonly p50Ms: number; readonly maxMs: number; readonly samples: number };

/**
 * Measures the round-trip time to a TCP port by opening `samples` connections (default: 5) one after another. Rejects
 * with the abort reason if the signal aborts.
 *
 * @throws AppError `DAEMON_UNREACHABLE`, with `data.reason`, if a connection fails or takes longer than `timeoutMs`
 *   (default: 2,000).
 */
export const measureTcpRtt = async (target: {
  readonly host: string;
  readonly port: number;
  readonly samples?: number;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}): Promise<RttMeasurement> => {
  const { samples = 5, timeoutMs = 2_000 } = target;
  const durationsMs: number[] = [];
  for (let i = 0; i < samples; i += 1) {
    const outcome = await probeTcp({ ...target, timeoutMs, readBytes: 0 });
    if (!outcome.ok)
      throw new AppError('DAEMON_UNREACHABLE', {
        message: `cannot connect to ${formatAddress(target)} (${outcome.reason})`,
        data: { reason: outcome.reason, host: target.host, port: target.port },
      });
    durationsMs.push(outcome.rttMs);
  }
  return { p50Ms: percentile(durationsMs, 0.5), maxMs: Math.max(0, ...durationsMs), samples };
};
