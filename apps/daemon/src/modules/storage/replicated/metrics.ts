/** Exports the state of the replicated storage in the Prometheus text format. */
import type { CephState } from '@quorate/core/storage/ceph';
import { describeCeph } from '@quorate/core/storage/status';
import { Gauge, Registry } from 'prom-client';

/** A value that Ceph does not report is absent. `state` is null if Ceph does not respond. */
export const renderStorageMetrics = (state: CephState | null): Promise<string> => {
  const registry = new Registry();
  const createGauge = (name: string, help: string, labelNames: string[] = []) =>
    new Gauge({ name: `quorate_storage_${name}`, help, labelNames, registers: [registry] });
  const set = (name: string, help: string, value: number | null | undefined): void => {
    if (typeof value === 'number') createGauge(name, help).set(value);
  };
  set('responding', "Whether Ceph's monitors respond to this host.", Number(state !== null));
  if (state === null) return registry.metrics();
  const { capacity, health } = describeCeph({ state, hosts: [], acknowledged: null, nowMs: 0 });
  set('healthy', 'Whether all data has three copies in the right places.', Number(health === 'healthy'));
  set('used_bytes', 'Size of one copy of the stored data.', capacity?.usedBytes);
  set('usable_bytes', 'Amount of data at which Ceph stops writes.', capacity?.usableBytes);
  set('safe_bytes', 'Amount of data whose copies Ceph can restore after one failure.', capacity?.safeBytes);
  set('pending_copies', 'Copies of objects that are missing or on the wrong disk.', state.data?.pendingCopies);
  const monitorUp = createGauge('monitor_up', 'Whether the monitor is in the quorum.', ['host']);
  for (const { name, isInQuorum } of state.monitors) monitorUp.labels(name).set(Number(isInQuorum));
  const up = createGauge('disk_up', "Whether the disk's OSD is running.", ['host', 'osd']);
  const used = createGauge('disk_used_ratio', 'Used share of the disk.', ['host', 'osd']);
  const latency = createGauge('disk_latency_seconds', 'Mean time of the latest writes to the disk.', ['host', 'osd']);
  for (const { id, host, isUp, sizeBytes, usedBytes, latencyMs } of state.osds) {
    const labels = [host ?? '', String(id)];
    up.labels(...labels).set(Number(isUp));
    if (latencyMs !== null) latency.labels(...labels).set(latencyMs / 1_000);
    if (usedBytes !== null && sizeBytes > 0) used.labels(...labels).set(usedBytes / sizeBytes);
  }
  return registry.metrics();
};
