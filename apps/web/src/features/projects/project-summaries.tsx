import { getGrantedRole } from '@quorate/core/access/project-access';
import { ALLOW_ALL, type ProjectSpec } from '@quorate/core/projects/project';
import { ReadFailure } from '../../components/failure-notice';
import { QuotaUse } from '../../components/project-components';
import { YamlButton } from '../../components/yaml-view';
import { useProject, useProjects, useRoles } from '../../lib/project-context';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { BudgetUse } from './budgets-dialog';

const formatAllowed = (names: readonly string[]): string =>
  names.includes(ALLOW_ALL) ? 'all' : names.join(', ') || 'none';

/** Lists the shared resources that a project may use, as pairs of a label and a value. */
export const listAllowances = ({ pools, bridges, publishedPorts }: ProjectSpec) =>
  [
    ['Pools', formatAllowed(pools)],
    ['Bridges', formatAllowed(bridges)],
    ['Ports', publishedPorts.replaceAll(',', ', ') || 'none'],
  ] as const;

/** Shows a member's role, quotas and allowed resources in the selected project, or in each project. */
export const ProjectSummaries = () => {
  const query = useProjects();
  const selected = useProject();
  const { projectRoles } = useRoles();
  const projects = query.data?.items.filter(({ metadata }) => selected === null || metadata.name === selected);
  return (
    <>
      {query.isLoading && <Skeleton className="h-40" />}
      <ReadFailure error={query.error} subject="The projects" hasStaleData={projects !== undefined} />
      {projects?.map((project) => (
        <Panel
          key={project.metadata.name}
          title={`Project ${project.metadata.name}`}
          note={project.metadata.description}
          actions={<YamlButton kind="Project" name={project.metadata.name} />}
        >
          <QuotaUse project={project} />
          <dl className="mt-4 grid grid-cols-2 gap-3 sm:grid-cols-4">
            <Fact name="Your role">{getGrantedRole(projectRoles, project.metadata.name)}</Fact>
            {listAllowances(project.spec).map(([label, value]) => (
              <Fact key={label} name={`Allowed ${label.toLowerCase()}`}>
                {value}
              </Fact>
            ))}
          </dl>
          <BudgetUse project={project} />
        </Panel>
      ))}
    </>
  );
};
