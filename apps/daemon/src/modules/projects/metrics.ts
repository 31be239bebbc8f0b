/** Exports the quotas and the budgets of projects and their usage in the Prometheus text format. */
import type { Project } from '@quorate/core/api/projects';
import { toQuotaLimits } from '@quorate/core/projects/project';
import { QUOTA_FIELDS } from '@quorate/core/projects/project-limits';
import { Registry } from 'prom-client';
import { createGauge } from '../../platform/metrics/registry';
import type { ProjectsService } from './service';

const TIMEOUT_MS = 2_000;
const RESOURCE_LABELS = { vms: 'vms', cpus: 'cpus', memoryBytes: 'memory_bytes', diskBytes: 'disk_bytes' } as const;

const render = (projects: readonly Project[]): Promise<string> => {
  const registry = new Registry();
  const usage = createGauge(registry, 'quorate_project_quota_used');
  const limits = createGauge(registry, 'quorate_project_quota_limit');
  for (const {
    metadata: { name },
    spec,
    status,
  } of projects)
    for (const field of QUOTA_FIELDS) {
      usage.labels(name, RESOURCE_LABELS[field]).set(status.used[field]);
      const limit = toQuotaLimits(spec.quota)[field];
      if (limit !== null) limits.labels(name, RESOURCE_LABELS[field]).set(limit);
    }
  const budgetUsage = createGauge(registry, 'quorate_project_budget_used');
  const budgetLimits = createGauge(registry, 'quorate_project_budget_limit');
  for (const { metadata, status } of projects)
    for (const [budget, { used, limit }] of Object.entries(status.budgets)) {
      if (used !== null) budgetUsage.labels(metadata.name, budget).set(used);
      if (limit !== null) budgetLimits.labels(metadata.name, budget).set(limit);
    }
  return registry.metrics();
};

/** Returns the metrics, or an empty text if etcd cannot be read in time. */
export const renderProjectMetrics = (projects: ProjectsService): Promise<string> =>
  projects.list(AbortSignal.timeout(TIMEOUT_MS)).then(
    ({ items }) => render(items),
    () => '',
  );
