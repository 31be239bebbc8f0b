// Exposes the state of cluster backups as Prometheus metrics.

import type { Registry } from 'prom-client';
import type { CounterName, GaugeName } from '../../../platform/metrics/catalog';
import { createCounter, registerReading } from '../../../platform/metrics/registry';

/** The backup statistics of this replica. A null value is unknown. */
export type BackupStats = {
  readonly lastSuccessAtMs: number | null;
  readonly failures: number;
  readonly offSiteFailures: number;
  readonly pingFailures: number;
  readonly lastSizeBytes: number | null;
  readonly lastDurationMs: number | null;
  readonly newestVerifiedAgeMs: number | null;
  readonly newestOffHostAgeMs: number | null;
  readonly targetAgeMs: number | null;
  readonly isKitCurrent: boolean | null;
};

/** Registers the `quorate_backup_*` metrics. They call `read` on each scrape. */
export const registerBackupGauges = (registry: Registry, read: () => BackupStats): void => {
  const gauges: readonly [name: GaugeName, read: (stats: BackupStats) => number | null][] = [
    ['quorate_backup_last_success_timestamp_seconds', (stats) => toSeconds(stats.lastSuccessAtMs)],
    ['quorate_backup_last_size_bytes', (stats) => stats.lastSizeBytes],
    ['quorate_backup_last_duration_seconds', (stats) => toSeconds(stats.lastDurationMs)],
    ['quorate_backup_newest_verified_age_seconds', (stats) => toSeconds(stats.newestVerifiedAgeMs)],
    ['quorate_backup_newest_off_host_age_seconds', (stats) => toSeconds(stats.newestOffHostAgeMs)],
    ['quorate_backup_target_age_seconds', (stats) => toSeconds(stats.targetAgeMs)],
    [
      'quorate_backup_recovery_kit_current',
      (stats) => (stats.isKitCurrent === null ? null : Number(stats.isKitCurrent)),
    ],
  ];
  for (const [name, getValue] of gauges) registerReading(registry, name, () => getValue(read()));
  const counters: readonly [name: CounterName, read: (stats: BackupStats) => number][] = [
    ['quorate_backup_failures_total', (stats) => stats.failures],
    ['quorate_backup_off_site_failures_total', (stats) => stats.offSiteFailures],
    ['quorate_backup_ping_failures_total', (stats) => stats.pingFailures],
  ];
  for (const [name, getCount] of counters)
    createCounter(registry, name, (counter) => {
      counter.reset();
      counter.inc(getCount(read()));
    });
};

const toSeconds = (ms: number | null): number | null => (ms === null ? null : ms / 1_000);
