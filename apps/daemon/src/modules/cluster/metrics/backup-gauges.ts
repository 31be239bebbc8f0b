import { Counter, Gauge, type Registry } from 'prom-client';

/** Unknown is null. */
export type BackupFigures = {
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

/** How backups go, drawn when they are asked for. */
export const registerBackupGauges = (registry: Registry, read: () => BackupFigures): void => {
  const figures: readonly [name: string, help: string, read: (now: BackupFigures) => number | null][] = [
    [
      'last_success_timestamp_seconds',
      'Time when this replica last created a cluster backup or confirmed that the latest one is current.',
      (now) => seconds(now.lastSuccessAtMs),
    ],
    [
      'last_size_bytes',
      'Size of the last cluster backup created by this replica since it started.',
      (now) => now.lastSizeBytes,
    ],
    [
      'last_duration_seconds',
      'Duration of the last cluster backup created by this replica.',
      (now) => seconds(now.lastDurationMs),
    ],
    [
      'newest_verified_age_seconds',
      'Age of the latest verified cluster backup.',
      (now) => seconds(now.newestVerifiedAgeMs),
    ],
    [
      'newest_off_host_age_seconds',
      'Age of the latest cluster backup that is verified on at least two replicas or stored in the object store.',
      (now) => seconds(now.newestOffHostAgeMs),
    ],
    [
      'target_age_seconds',
      'Configured maximum age of the latest verified cluster backup (workers.backup.target_age).',
      (now) => seconds(now.targetAgeMs),
    ],
    [
      'recovery_kit_current',
      'Whether the latest recovery kit matches the current CA and cluster key. 0 if the kit is outdated or missing.',
      (now) => (now.isKitCurrent === null ? null : Number(now.isKitCurrent)),
    ],
  ];
  for (const [name, help, figure] of figures) {
    const gauge: Gauge = new Gauge({
      name: `quorate_backup_${name}`,
      help,
      registers: [registry],
      collect: () => {
        const value = figure(read());
        // Unknown is absent, not zero.
        if (value === null) gauge.remove();
        else gauge.set(value);
      },
    });
  }
  const counters: readonly [name: string, help: string, read: (now: BackupFigures) => number][] = [
    ['failures', 'Total number of failed cluster backups on this replica.', (now) => now.failures],
    [
      'off_site_failures',
      'Total number of failed attempts by this replica to copy cluster backups to the object store.',
      (now) => now.offSiteFailures,
    ],
    [
      'ping_failures',
      'Total number of failed requests from this replica to workers.backup.ping_url.',
      (now) => now.pingFailures,
    ],
  ];
  for (const [name, help, count] of counters) {
    const counter: Counter = new Counter({
      name: `quorate_backup_${name}_total`,
      help,
      registers: [registry],
      collect: () => {
        counter.reset();
        counter.inc(count(read()));
      },
    });
  }
};

const seconds = (ms: number | null): number | null => (ms === null ? null : ms / 1_000);
