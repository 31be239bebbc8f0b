/** Exports metrics about VM backups and their repositories in the Prometheus text format. */
import { Registry } from 'prom-client';
import { createGauge } from '../../platform/metrics/registry';
import { readLatestBackups } from '../resources/definitions/vm-backup-index';
import type { BackupsDeps } from './deps';
import { getScrubState } from './scrub-plan';

const TIMEOUT_MS = 2_000;

const render = async ({ clock, index, repositories, vms }: BackupsDeps, signal: AbortSignal): Promise<string> => {
  const [getLatestBackups, records, cache] = await Promise.all([
    readLatestBackups(index, clock.now(), signal),
    repositories.all(signal),
    vms.read(signal),
  ]);
  const registry = new Registry();
  const latest = createGauge(registry, 'quorate_vm_backup_latest_timestamp_seconds');
  const size = createGauge(registry, 'quorate_vm_backup_repository_bytes');
  const intact = createGauge(registry, 'quorate_vm_backup_repository_intact');
  const corrupt = createGauge(registry, 'quorate_vm_backup_repository_corrupt_backups');
  const checked = createGauge(registry, 'quorate_vm_backup_repository_checked_timestamp_seconds');
  const deleted = createGauge(registry, 'quorate_vm_backup_repository_deleted_backups');
  for (const { value } of records) for (const gauge of [corrupt, deleted]) gauge.labels(value.id).set(0);
  for (const { repository, phase, isCorrupt } of await index.list(signal)) {
    if (phase === 'kept' && isCorrupt) corrupt.labels(repository).inc();
    if (phase === 'deleted') deleted.labels(repository).inc();
  }
  for (const { name, value } of cache.all())
    latest.labels(name).set((getLatestBackups(value.spec)?.datedMs ?? 0) / 1_000);
  for (const { value } of records) {
    size.labels(value.id).set(value.sizeBytes);
    checked.labels(value.id).set(getScrubState(value).finishedAtMs / 1_000);
    if (value.lastCheck !== null) intact.labels(value.id).set(Number(value.lastCheck.isIntact));
  }
  return registry.metrics();
};

/** Returns the metrics, or an empty text if etcd cannot be read in time. */
export const renderBackupMetrics = (deps: BackupsDeps): Promise<string> =>
  render(deps, AbortSignal.timeout(TIMEOUT_MS)).catch(() => '');
