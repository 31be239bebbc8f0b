/**
 * Summarizes the samples of a host and its subjects for each minute, and keeps the last minutes in memory until the
 * replicas have collected them. Agents and replicas each run one recorder.
 */

import { HOST_METRICS, SAMPLE_EVERY_MS } from '@quorate/core/api/history-metrics';
import { MAX_REPORTED_SUBJECTS, RECENT_MINUTES, type RecentMetrics } from '@quorate/core/history/wire';
import { MINUTE_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { addSample, createSummary, type MetricValues } from '@quorate/kit/metric-summary';
import { getHostMetrics, readHostCounters } from './host-metrics';

/** Over a shorter time, the kernel's counters are too coarse. */
const MIN_SAMPLE_MS = 1_000;

/** Creates a recorder that takes no samples of its own. */
export const createMetricsRecorder = (clock: Pick<Clock, 'now'>) => {
  const minutes = new Map<number, Map<string, Buffer>>();
  const hostSamples: MetricValues[] = [];
  const getLoad = (): string | null => {
    const load = createSummary(HOST_METRICS.length);
    for (const values of hostSamples) addSample(load, values);
    return hostSamples.length === 0 ? null : load.toString('base64');
  };
  return {
    /** Adds a sample to the current minute. `subject` is `host`, `replica` or the ID of a VM. */
    record: (subject: string, values: MetricValues): void => {
      const minute = Math.floor(clock.now() / MINUTE_MS);
      const summaries = minutes.get(minute) ?? new Map<string, Buffer>();
      if (!minutes.has(minute)) {
        // The minutes are in the future if the clock was set back.
        for (const old of minutes.keys()) if (old < minute - RECENT_MINUTES || old > minute) minutes.delete(old);
        minutes.set(minute, summaries);
      }
      const summary = summaries.get(subject) ?? createSummary(values.length);
      addSample(summary, values);
      if (summaries.size < MAX_REPORTED_SUBJECTS) summaries.set(subject, summary);
      if (subject === 'host' && hostSamples.push(values) > MINUTE_MS / SAMPLE_EVERY_MS) hostSamples.shift();
    },
    /** Returns those of the last `count` finished minutes that have samples. */
    recent: (count: number): RecentMetrics => {
      const nowMs = clock.now();
      const current = Math.floor(nowMs / MINUTE_MS);
      return {
        nowMs,
        load: getLoad(),
        minutes: [...minutes]
          .filter(([minute]) => minute < current && minute >= current - count)
          .map(([minute, summaries]) => ({
            minute,
            summaries: [...summaries].map(([subject, summary]) => [subject, summary.toString('base64')]),
          })),
      };
    },
  };
};
export type MetricsRecorder = ReturnType<typeof createMetricsRecorder>;

type RecorderContext = { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal };

/** Creates a recorder, and samples the host until the signal aborts. */
export const startMetricsRecorder = ({ clock, logger, signal }: RecorderContext): MetricsRecorder => {
  const recorder = createMetricsRecorder(clock);
  let previous = readHostCounters(clock.monotonic());
  let hasSample = false;
  const run = (): void => {
    if (clock.monotonic() - previous.atMs < MIN_SAMPLE_MS) return;
    const current = readHostCounters(clock.monotonic());
    recorder.record('host', getHostMetrics(previous, current));
    previous = current;
    hasSample = true;
  };
  runLoop({ name: 'host-metrics', everyMs: () => (hasSample ? SAMPLE_EVERY_MS : MIN_SAMPLE_MS), logger, signal, run });
  return recorder;
};
