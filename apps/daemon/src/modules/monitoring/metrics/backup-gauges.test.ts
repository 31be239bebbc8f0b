import { Registry } from 'prom-client';
import { describe, expect, it } from 'vitest';
import { type BackupStats, registerBackupGauges } from './backup-gauges';

const NO_BACKUPS: BackupStats = {
  lastSuccessAtMs: null,
  failures: 0,
  offSiteFailures: 0,
  pingFailures: 0,
  lastSizeBytes: null,
  lastDurationMs: null,
  newestVerifiedAgeMs: null,
  newestOffHostAgeMs: null,
  targetAgeMs: null,
  isKitCurrent: null,
};
const sampleLines = (text: string): readonly string[] =>
  text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));

describe('backup metrics', () => {
  it('omits unknown values and starts the failure counters at zero', async () => {
    const registry = new Registry();
    registerBackupGauges(registry, () => NO_BACKUPS);
    expect(sampleLines(await registry.metrics())).toEqual([
      'quorate_backup_failures_total 0',
      'quorate_backup_off_site_failures_total 0',
      'quorate_backup_ping_failures_total 0',
    ]);
  });

  it('reports current values in seconds and bytes', async () => {
    const registry = new Registry();
    let stats: BackupStats = {
      ...NO_BACKUPS,
      lastSuccessAtMs: 1_500,
      failures: 2,
      pingFailures: 3,
      lastSizeBytes: 4_096,
      lastDurationMs: 250,
      newestVerifiedAgeMs: 60_000,
    };
    registerBackupGauges(registry, () => stats);
    await registry.metrics();
    expect(sampleLines(await registry.metrics())).toEqual([
      'quorate_backup_last_success_timestamp_seconds 1.5',
      'quorate_backup_last_size_bytes 4096',
      'quorate_backup_last_duration_seconds 0.25',
      'quorate_backup_newest_verified_age_seconds 60',
      'quorate_backup_failures_total 2',
      'quorate_backup_off_site_failures_total 0',
      'quorate_backup_ping_failures_total 3',
    ]);
    stats = { ...stats, newestVerifiedAgeMs: null, targetAgeMs: 3_600_000, isKitCurrent: false };
    const text = await registry.metrics();
    expect(text).not.toContain('newest_verified_age_seconds 60');
    expect(text).toContain('quorate_backup_target_age_seconds 3600');
    expect(text).toContain('quorate_backup_recovery_kit_current 0');
  });
});
