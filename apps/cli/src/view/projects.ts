/** Formats projects for `quorate project`. */
import type { Project } from '@quorate/core/api/projects';
import { BUDGET_NAMES, describeBudgetUse } from '@quorate/core/projects/budgets';
import { ALLOW_ALL, type ProjectUsage, toQuotaLimits } from '@quorate/core/projects/project';
import { formatQuotaAmount } from '@quorate/core/projects/project-limits';
import { pluralize } from '@quorate/core/text/format';
import { formatLabels, getLabelLines, NAME_COLUMN } from './labels';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

const formatUsage = ({ spec, status: { used } }: Project, field: keyof ProjectUsage): string => {
  const limit = toQuotaLimits(spec.quota)[field];
  const amount = formatQuotaAmount(field, used[field]);
  if (limit === null) return amount;
  return `${amount} of ${formatQuotaAmount(field, limit)}${used[field] > limit ? ' (exceeded)' : ''}`;
};

const formatAllowed = (allowed: readonly string[] | string): string =>
  allowed.includes(ALLOW_ALL) ? 'all' : String(allowed) || 'none';

export const formatProjects = (projects: readonly Project[], display: DisplayOptions): string => {
  if (projects.length === 0) return 'No projects found. An administrator can give you a role in a project.\n';
  return formatTable<Project>(
    [
      NAME_COLUMN,
      { title: 'VMS', cell: (project) => formatUsage(project, 'vms') },
      { title: 'CPUS', cell: (project) => formatUsage(project, 'cpus') },
      { title: 'MEMORY', cell: (project) => formatUsage(project, 'memoryBytes') },
      { title: 'DISK', cell: (project) => formatUsage(project, 'diskBytes') },
      { title: 'POOLS', cell: ({ spec }) => formatAllowed(spec.pools), isWideOnly: true },
      { title: 'BRIDGES', cell: ({ spec }) => formatAllowed(spec.bridges), isWideOnly: true },
      { title: 'PORTS', cell: ({ spec }) => formatAllowed(spec.publishedPorts), isWideOnly: true },
      { title: 'LABELS', cell: ({ metadata }) => formatLabels(metadata.labels), isWideOnly: true },
    ],
    projects,
    display,
  );
};

export const formatProject = (project: Project): string => {
  const { spec } = project;
  const describe = (field: keyof ProjectUsage): string =>
    `${formatUsage(project, field)}${toQuotaLimits(spec.quota)[field] === null ? ' (no limit)' : ''}`;
  return formatKeyValues([
    ['Project', project.metadata.fullName],
    ...getLabelLines(project),
    ['VMs', describe('vms')],
    ['vCPUs', describe('cpus')],
    ['Memory', describe('memoryBytes')],
    ['Disk space', describe('diskBytes')],
    ['Storage pools', formatAllowed(spec.pools)],
    ['Bridge networks', formatAllowed(spec.bridges)],
    ['VLAN tags', formatAllowed(spec.vlans)],
    ['Published ports', formatAllowed(spec.publishedPorts)],
    ['Backup retention', pluralize(spec.backupRetentionDays, 'day')],
  ]);
};

/** Formats a project together with its budgets, under the names that `--budget` accepts. */
export const formatProjectDetails = (project: Project): string => {
  const budgets = BUDGET_NAMES.map((name) => {
    const note = project.spec.budgets[name] === undefined ? '' : ' (changed)';
    return [`  ${name}`, `${describeBudgetUse(name, project.status.budgets[name])}${note}`] as const;
  });
  return `${formatProject(project)}\nBudgets\n${formatKeyValues(budgets)}`;
};
