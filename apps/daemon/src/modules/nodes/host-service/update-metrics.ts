/** Exports the pending updates of the hosts in the Prometheus text format. */
import { Registry } from 'prom-client';
import { createGauge } from '../../../platform/metrics/registry';
import type { HostRecord } from './reports';

/** Renders the stored reports. The numbers include packages that are kept back, and are absent if apt fails. */
export const renderUpdateMetrics = (records: readonly HostRecord[]): Promise<string> => {
  const registry = new Registry();
  const pending = createGauge(registry, 'quorate_host_pending_updates');
  const security = createGauge(registry, 'quorate_host_pending_security_updates');
  const reboot = createGauge(registry, 'quorate_host_reboot_required');
  for (const { name, report } of records) {
    if (report === null) continue;
    reboot.labels(name).set(Number(report.updates.rebootReason !== null));
    if (report.updates.readOnlyReason !== null) continue;
    pending.labels(name).set(report.updates.pending + (report.updates.keptBack?.total ?? 0));
    security.labels(name).set(report.updates.security + (report.updates.keptBack?.security ?? 0));
  }
  return registry.metrics();
};
