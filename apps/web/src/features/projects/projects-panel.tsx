import type { Project } from '@quorate/core/api/projects';
import { Plus } from 'lucide-react';
import { LINK_CLASSES } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { useLabelsEditor } from '../../components/labels-editor';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { QUOTAS, QuotaMeter } from '../../components/project-components';
import { useYamlView } from '../../components/yaml-view';
import { pageLink } from '../../lib/page-link';
import { useProjectSelection, useProjects } from '../../lib/project-context';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { BudgetsDialog } from './budgets-dialog';
import { MembersDialog } from './members-dialog';
import { ProjectDialog } from './project-dialogs';
import { listAllowances } from './project-summaries';

type OpenDialog =
  | { readonly action: 'create' }
  | { readonly action: 'edit' | 'budgets' | 'members' | 'delete'; readonly project: Project };

const COLUMNS: readonly Column<Project>[] = [
  { header: 'Name', cell: (project) => <ProjectName project={project} />, sortValue: ({ metadata }) => metadata.name },
  ...QUOTAS.map(
    (quota): Column<Project> => ({
      header: quota.label,
      cell: (project) => <QuotaMeter project={project} quota={quota} />,
      sortValue: ({ status }) => status.used[quota.key],
      isDescendingFirst: true,
    }),
  ),
  {
    header: 'May use',
    cell: (project) =>
      listAllowances(project.spec).map(([label, value]) => (
        <span key={label} className="block min-w-32 text-xs">
          <span className="text-soft">{label}:</span> {value}
        </span>
      )),
  },
];

/** Lists the projects with their quota use. Administrators can manage the projects and their members. */
export const ProjectsPanel = () => {
  const { disabledReasonFor, readBlockedReason } = usePageContext();
  const query = useProjects();
  const projects = query.data?.items ?? [];
  const [dialog, setDialog] = useOpenDialog<OpenDialog>({ action: 'create' });
  const onClose = (): void => setDialog(null);
  const createButton = (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={disabledReasonFor('admin')}
      onClick={() => setDialog({ action: 'create' })}
    >
      Create project
    </Button>
  );
  return (
    <Panel title="All projects" note="Stopped VMs count toward the quotas." actions={createButton} flush>
      {readBlockedReason !== null && query.isPending ? (
        <p className="p-4 text-soft">{readBlockedReason}</p>
      ) : (
        <ListState query={query} subject="The projects" isEmpty={projects.length === 0}>
          <DataTable
            label="Projects"
            rows={projects}
            getRowId={({ metadata }) => metadata.name}
            columns={COLUMNS}
            actions={(project) => <ProjectMenu project={project} onOpen={setDialog} />}
          />
        </ListState>
      )}
      {dialog?.action === 'create' && <ProjectDialog project={null} onClose={onClose} />}
      {dialog?.action === 'edit' && <ProjectDialog project={dialog.project} onClose={onClose} />}
      {dialog?.action === 'budgets' && <BudgetsDialog project={dialog.project} onClose={onClose} />}
      {dialog?.action === 'members' && <MembersDialog project={dialog.project.metadata.name} onClose={onClose} />}
      {dialog?.action === 'delete' && (
        <DeleteResourceDialog kind="projects" name={dialog.project.metadata.name} asksForName onClose={onClose}>
          The members lose their roles in the project, and keep their accounts.
        </DeleteResourceDialog>
      )}
    </Panel>
  );
};

const ProjectName = ({ project }: { readonly project: Project }) => {
  const { select } = useProjectSelection();
  const { name, description } = project.metadata;
  return (
    <>
      <PageLink href={pageLink('/vms')} className={LINK_CLASSES} onClick={() => select(name)}>
        {name}
      </PageLink>
      <span className="block max-w-64 text-xs text-soft">{description}</span>
    </>
  );
};

const ProjectMenu = ({
  project,
  onOpen,
}: {
  readonly project: Project;
  readonly onOpen: (dialog: OpenDialog) => void;
}) => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const yaml = useYamlView('Project');
  const labels = useLabelsEditor('projects', () => disabledReason);
  const { name } = project.metadata;
  return (
    <>
      <ActionMenu
        name={name}
        actions={[
          { label: 'Edit…', disabledReason, onSelect: () => onOpen({ action: 'edit', project }) },
          { label: 'Budgets…', disabledReason: null, onSelect: () => onOpen({ action: 'budgets', project }) },
          { label: 'Manage members…', disabledReason, onSelect: () => onOpen({ action: 'members', project }) },
          labels.getAction(project.metadata),
          yaml.getAction(name),
          {
            label: 'Delete…',
            isDanger: true,
            disabledReason:
              disabledReason ?? (project.metadata.isBuiltIn ? 'The default project cannot be deleted.' : null),
            onSelect: () => onOpen({ action: 'delete', project }),
          },
        ]}
      />
      {yaml.dialog}
      {labels.dialog}
    </>
  );
};
