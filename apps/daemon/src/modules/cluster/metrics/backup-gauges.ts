// Exposes the state of cluster backups as Prometheus metrics.

import { Counter, Gauge, type Registry } from 'prom-client';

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
  const gauges: readonly [name: string, help: string, read: (stats: BackupStats) => number | null][] = [
    [
      'last_success_timestamp_seconds',
      'Time when this replica last created a cluster backup or confirmed that the latest one is current.',
      (stats) => toSeconds(stats.lastSuccessAtMs),
    ],
    [
      'last_size_bytes',
      'Size of the last cluster backup created by this replica since it started.',
      (stats) => stats.lastSizeBytes,
    ],
    [
      'last_duration_seconds',
      'Duration of the last cluster backup created by this replica.',
      (stats) => toSeconds(stats.lastDurationMs),
    ],
    [
      'newest_verified_age_seconds',
      'Age of the latest verified cluster backup.',
      (stats) => toSeconds(stats.newestVerifiedAgeMs),
    ],
    [
      'newest_off_host_age_seconds',
      'Age of the latest cluster backup that is verified on at least two replicas or stored in the object store.',
      (stats) => toSeconds(stats.newestOffHostAgeMs),
    ],
    [
      'target_age_seconds',
      'Configured maximum age of the latest verified cluster backup (workers.backup.target_age).',
      (stats) => toSeconds(stats.targetAgeMs),
    ],
    [
      'recovery_kit_current',
      'Whether the latest recovery kit matches the current CA and cluster key. 0 if the kit is outdated or missing.',
      (stats) => (stats.isKitCurrent === null ? null : Number(stats.isKitCurrent)),
    ],
  ];
  for (const [name, help, getValue] of gauges) {
    const gauge: Gauge = new Gauge({
      name: `quorate_backup_${name}`,
      help,
      registers: [registry],
      collect: () => {
        const value = getValue(read());
        // An unknown value is omitted instead of being reported as zero.
        if (value === null) gauge.remove();
        else gauge.set(value);
      },
    });
  }
  const counters: readonly [name: string, help: string, read: (stats: BackupStats) => number][] = [
    ['failures', 'Total number of failed cluster backups on this replica.', (stats) => stats.failures],
    [
      'off_site_failures',
      'Total number of failed attempts by this replica to copy cluster backups to the object store.',
      (stats) => stats.offSiteFailures,
    ],
    [
      'ping_failures',
      'Total number of failed requests from this replica to workers.backup.ping_url.',
      (stats) => stats.pingFailures,
    ],
  ];
  for (const [name, help, getCount] of counters) {
    const counter: Counter = new Counter({
      name: `quorate_backup_${name}_total`,
      help,
      registers: [registry],
      collect: () => {
        counter.reset();
        counter.inc(getCount(read()));
      },
    });
  }
};

const toSeconds = (ms: number | null): number | null => (ms === null ? null : ms / 1_000);
