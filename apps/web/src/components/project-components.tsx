// Components for creating a resource in a project, and for showing the project's quotas.

import { canManageProject } from '@quorate/core/access/project-access';
import type { Project } from '@quorate/core/api/projects';
import { toQuotaLimits } from '@quorate/core/projects/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { type ReactNode, useState } from 'react';
import { formatBytes, formatCount } from '../lib/format';
import { ProjectScope, useProject, useProjects, useRoles } from '../lib/project-context';
import { getFullName } from '../lib/resources';
import { Fact } from '../ui/fact';
import { SelectField } from '../ui/select-field';
import { ActionDialog } from './action-dialog';
import { Meter } from './compute-components';

/** The quotas of a project, in the order in which they are displayed. */
export const QUOTAS = [
  { key: 'vms', label: 'VMs', format: formatCount },
  { key: 'cpus', label: 'vCPUs', format: formatCount },
  { key: 'memoryBytes', label: 'Memory', format: formatBytes },
  { key: 'diskBytes', label: 'Disk', format: formatBytes },
] as const;

type QuotaMeterProps = { readonly project: Project; readonly quota: (typeof QUOTAS)[number] };

export const QuotaMeter = ({ project, quota: { key, label, format } }: QuotaMeterProps) => {
  const used = project.status.used[key];
  const limit = toQuotaLimits(project.spec.quota)[key];
  if (limit === null)
    return (
      <span className="whitespace-nowrap tabular-nums">
        {format(used)} <span className="text-xs text-faint">no limit</span>
      </span>
    );
  return (
    <Meter label={`Quota of ${project.metadata.name}: ${label}`} used={used} total={limit}>
      {format(used)} of {format(limit)}
    </Meter>
  );
};

export const QuotaUse = ({ project }: { readonly project: Project }) => (
  <dl className="grid grid-cols-2 gap-3 sm:grid-cols-4">
    {QUOTAS.map((quota) => (
      <Fact key={quota.key} name={quota.label}>
        <QuotaMeter project={project} quota={quota} />
      </Fact>
    ))}
  </dl>
);

/** Returns a function that converts a local name to its full name in the current project. */
export const useToFullName = (kind?: 'image'): ((name: string) => string) => {
  const project = useProject() ?? DEFAULT_PROJECT;
  return (name) => toFullName(name, project, kind);
};

type CreateInProjectProps = { readonly onClose: () => void; readonly children: ReactNode };

/** Wraps a dialog that creates a resource. While all projects are shown, the user first chooses the project. */
export const CreateInProject = ({ onClose, children }: CreateInProjectProps) => {
  const roles = useRoles();
  const query = useProjects();
  // The project is fixed once the form is open, even if the list of projects changes.
  const [project, setProject] = useState(useProject());
  const [choice, setChoice] = useState<string | null>(null);
  if (project !== null) return <ProjectScope value={project}>{children}</ProjectScope>;
  if (query.isLoading && !query.isFetched) return null;
  const visible = (query.data?.items ?? []).map(getFullName);
  const names = visible.filter((name) => canManageProject(roles, name));
  const value = choice ?? names[0] ?? visible[0] ?? DEFAULT_PROJECT;
  if (names.length <= 1) {
    setProject(value);
    return null;
  }
  return (
    <ActionDialog
      title="Choose a project"
      verb="Continue"
      variant="primary"
      action={() => setProject(value)}
      onClose={onClose}
    >
      <SelectField
        label="Project"
        size="normal"
        hint="The new resource will belong to this project. To skip this step, select a project in the header."
        options={names.map((name) => ({ value: name, label: name }))}
        value={value}
        onValue={setChoice}
      />
    </ActionDialog>
  );
};
