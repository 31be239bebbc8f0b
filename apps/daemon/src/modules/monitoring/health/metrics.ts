import type { PublishedFacts } from '@quorate/core/health/catalog';
import { Registry } from 'prom-client';
import { createGauge } from '../../../platform/metrics/registry';

/**
 * Exports the VMs with an overdue backup in the Prometheus text format. The source is the facts of the health check, so
 * that an alert in Prometheus names the same VMs as `quorate status`.
 */
export const renderOverdueMetrics = (problems: Partial<PublishedFacts>): Promise<string> => {
  const registry = new Registry();
  const overdue = createGauge(registry, 'quorate_vm_backup_overdue');
  for (const { vm } of problems.VM_BACKUP_OVERDUE ?? []) overdue.set({ vm }, 1);
  return registry.metrics();
};
