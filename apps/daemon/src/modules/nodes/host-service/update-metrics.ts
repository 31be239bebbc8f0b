/** Exports the pending updates of the hosts in the Prometheus text format. */
import { Gauge, Registry } from 'prom-client';
import type { HostRecord } from './reports';

/** Renders the stored reports. The numbers include packages that are kept back, and are absent if apt fails. */
export const renderUpdateMetrics = (records: readonly HostRecord[]): Promise<string> => {
  const registry = new Registry();
  const createGauge = (name: string, help: string) =>
    new Gauge({ name, help, labelNames: ['host'], registers: [registry] });
  const pending = createGauge('quorate_host_pending_updates', 'Packages of the operating system that have an update.');
  const security = createGauge('quorate_host_pending_security_updates', 'Pending updates from a security repository.');
  const reboot = createGauge('quorate_host_reboot_required', 'Whether an installed update requires a reboot.');
  for (const { name, report } of records) {
    if (report === null) continue;
    reboot.labels(name).set(Number(report.updates.rebootReason !== null));
    if (report.updates.readOnlyReason !== null) continue;
    pending.labels(name).set(report.updates.pending + (report.updates.keptBack?.total ?? 0));
    security.labels(name).set(report.updates.security + (report.updates.keptBack?.security ?? 0));
  }
  return registry.metrics();
};
