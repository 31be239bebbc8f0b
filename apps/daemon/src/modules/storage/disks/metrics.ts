/** Exports the health of disks and mirrors in the Prometheus text format. */
import { listMirrors } from '@quorate/core/hosts/disks';
import { Registry } from 'prom-client';
import { createGauge } from '../../../platform/metrics/registry';
import type { HostRecord } from '../../nodes/host-service/reports';

/** Renders the stored reports. A value that a disk does not report is absent. */
export const renderDiskMetrics = (records: readonly HostRecord[]): Promise<string> => {
  const registry = new Registry();
  const healthy = createGauge(registry, 'quorate_host_disk_healthy');
  const unknown = createGauge(registry, 'quorate_host_disk_health_unknown');
  const sectors = createGauge(registry, 'quorate_host_disk_reallocated_sectors');
  const wear = createGauge(registry, 'quorate_host_disk_wear_ratio');
  const copies = createGauge(registry, 'quorate_host_mirror_active_disks');
  const mounted = createGauge(registry, 'quorate_host_pool_mounted');
  for (const { name: host, report } of records) {
    for (const { id, smart } of report?.disks.disks ?? []) {
      unknown.labels(host, id).set(Number(smart.status === 'unknown'));
      if (smart.status !== 'unknown') healthy.labels(host, id).set(Number(smart.status === 'passed'));
      if (smart.reallocatedSectors !== null) sectors.labels(host, id).set(smart.reallocatedSectors);
      if (smart.wearPercent !== null) wear.labels(host, id).set(smart.wearPercent / 100);
    }
    for (const { pool, state } of report?.disks.mounts ?? [])
      mounted.labels(host, pool).set(Number(state === 'mounted'));
    for (const { pool, state, members } of report ? listMirrors(report.disks) : []) {
      const active = members.filter((member) => member.state === 'active');
      copies.labels(host, pool ?? '').set(state === 'inactive' ? 0 : active.length);
    }
  }
  addArrayStates(registry, records);
  return registry.metrics();
};

const addArrayStates = (registry: Registry, records: readonly HostRecord[]): void => {
  const arrayState = createGauge(registry, 'quorate_host_array_state');
  for (const { name: host, report } of records) {
    const { systemMirror, otherArrays = [] } = report?.disks ?? {};
    if (systemMirror) arrayState.labels(host, 'system', 'md', systemMirror.state).set(1);
    for (const { name, kind, state } of otherArrays) arrayState.labels(host, name, kind, state).set(1);
  }
};
