/** Exports metrics about VM backups and their repositories in the Prometheus text format. */
import { Gauge, Registry } from 'prom-client';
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
  const createGauge = (name: string, label: string, help: string) =>
    new Gauge({ name, help, labelNames: [label], registers: [registry] });
  const latest = createGauge(
    'quorate_vm_backup_latest_timestamp_seconds',
    'vm',
    "Unix time of the VM's latest usable backup, or 0 if the VM has none.",
  );
  const size = createGauge(
    'quorate_vm_backup_repository_bytes',
    'repository',
    'Approximate size of the backup repository, in bytes.',
  );
  const intact = createGauge(
    'quorate_vm_backup_repository_intact',
    'repository',
    'Whether the last check of the backup repository passed (1) or failed (0).',
  );
  const corrupt = createGauge(
    'quorate_vm_backup_repository_corrupt_backups',
    'repository',
    'Number of corrupt backups in the backup repository.',
  );
  const checked = createGauge(
    'quorate_vm_backup_repository_checked_timestamp_seconds',
    'repository',
    'Unix time of the last daily check of the backup repository, or of its creation.',
  );
  const deleted = createGauge(
    'quorate_vm_backup_repository_deleted_backups',
    'repository',
    'Number of deleted backups in the backup repository that can be undeleted.',
  );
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
