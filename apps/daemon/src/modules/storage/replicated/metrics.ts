/** Exports the state of the replicated storage in the Prometheus text format. */
import type { CephState } from '@quorate/core/storage/ceph';
import { describeCeph } from '@quorate/core/storage/status';
import { Registry } from 'prom-client';
import type { GaugeName } from '../../../platform/metrics/catalog';
import { createGauge } from '../../../platform/metrics/registry';

/** A value that Ceph does not report is absent. `state` is null if Ceph does not respond. */
export const renderStorageMetrics = (state: CephState | null): Promise<string> => {
  const registry = new Registry();
  const set = (name: GaugeName, value: number | null | undefined): void => {
    if (typeof value === 'number') createGauge(registry, name).set(value);
  };
  set('quorate_storage_responding', Number(state !== null));
  if (state === null) return registry.metrics();
  const { capacity, health } = describeCeph({ state, hosts: [], acknowledged: null, nowMs: 0 });
  set('quorate_storage_healthy', Number(health === 'healthy'));
  set('quorate_storage_used_bytes', capacity?.usedBytes);
  set('quorate_storage_usable_bytes', capacity?.usableBytes);
  set('quorate_storage_safe_bytes', capacity?.safeBytes);
  set('quorate_storage_pending_copies', state.data?.pendingCopies);
  const monitorUp = createGauge(registry, 'quorate_storage_monitor_up');
  for (const { name, isInQuorum } of state.monitors) monitorUp.labels(name).set(Number(isInQuorum));
  const up = createGauge(registry, 'quorate_storage_disk_up');
  const used = createGauge(registry, 'quorate_storage_disk_used_ratio');
  const latency = createGauge(registry, 'quorate_storage_disk_latency_seconds');
  for (const { id, host, isUp, sizeBytes, usedBytes, latencyMs } of state.osds) {
    const labels = [host ?? '', String(id)];
    up.labels(...labels).set(Number(isUp));
    if (latencyMs !== null) latency.labels(...labels).set(latencyMs / 1_000);
    if (usedBytes !== null && sizeBytes > 0) used.labels(...labels).set(usedBytes / sizeBytes);
  }
  return registry.metrics();
};
