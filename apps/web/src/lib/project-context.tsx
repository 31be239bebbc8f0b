// The project that the user has selected, and the user's roles in projects. See "Projects" in apps/web/README.md.

import type { RoleHolder } from '@quorate/core/access/project-access';
import { canViewProject, getOnlyProject } from '@quorate/core/access/project-access';
import { roleAllows } from '@quorate/core/access/role-allows';
import { hashKey, type QueryKey, useQuery } from '@tanstack/react-query';
import { createContext, type ReactNode, useContext, useEffect, useEffectEvent, useState } from 'react';
import { useTRPC } from './api-context';
import { useLive } from './live/live-context';
import { createTextPreference } from './preference';
import { LIVE } from './query-options';
import { findResource } from './resources';
import { useCurrentUser } from './session/session-context';

type ProjectSelection = {
  /** The project in the switcher. Null means all projects. */
  readonly selected: string | null;
  readonly select: (project: string | null) => void;
  readonly roles: RoleHolder;
};

const projectPreference = createTextPreference('quorate.project');
const SelectionContext = createContext<ProjectSelection | null>(null);

/** Overrides the selected project for its children, for example in the dialog of one VM. */
export const ProjectScope = createContext<string | null>(null);

/** Returns true if the user has the cluster role `member`, and therefore sees no cluster administration. */
export const useIsMember = (): boolean => useCurrentUser().role === 'member';

/** Follows the projects that the user may see, with their quotas and usage. */
export const useProjects = () => {
  const enabled = useLive().status?.quorum.hasQuorum === true;
  return useQuery(
    useTRPC().projects.list.queryOptions(undefined, {
      enabled,
      staleTime: 2_000,
      retryOnMount: false,
      ...LIVE,
    }),
  );
};

/** Provides the selected project. A project that was deleted, or that the user may not see, is never selected. */
export const ProjectProvider = ({ children }: { readonly children: ReactNode }) => {
  const user = useCurrentUser();
  // An administrator can change project roles at any time. They add nothing to the role of an operator.
  const identity = useQuery(
    useTRPC().session.whoAmI.queryOptions(undefined, {
      enabled: !roleAllows(user.role, 'operator'),
      ...LIVE,
    }),
  );
  const roles = { role: user.role, projectRoles: (identity.data ?? user).projectRoles };
  // The preference is read only once, so that another tab cannot change the project of an open dialog.
  const [chosen, setChosen] = useState(projectPreference.read);
  const projects = useProjects().data?.items;
  const isOffered = projects === undefined || (projects.length > 1 && findResource(projects, chosen) !== undefined);
  const selected = chosen !== '' && isOffered && canViewProject(roles, chosen) ? chosen : getOnlyProject(roles);
  const select = (project: string | null): void => {
    setChosen(project ?? '');
    projectPreference.write(project ?? '');
  };
  return (
    <SelectionContext value={{ selected, select, roles }}>
      <ProjectScope value={selected}>{children}</ProjectScope>
    </SelectionContext>
  );
};

/** Returns the state of the project switcher. */
export const useProjectSelection = (): ProjectSelection => {
  const selection = useContext(SelectionContext);
  if (!selection) throw new Error('useProjectSelection must be used inside a ProjectProvider');
  return selection;
};

/** Returns the user's cluster role and current project roles. */
export const useRoles = (): RoleHolder => useProjectSelection().roles;

/** Returns the project of the enclosing `ProjectScope`, or null for all projects. */
export const useProject = (): string | null => useContext(ProjectScope);

/** Returns query options that limit a list to the current project, and that cache each project's result separately. */
export const useProjectOptions = () => {
  const current = useProject();
  // A cluster with only one project needs no header.
  const hasOtherProjects = (useProjects().data?.items.length ?? 0) > 1;
  const project = current === null || (current === 'default' && !hasOtherProjects) ? undefined : current;
  return { project, trpc: { context: { project } }, queryKeyHashFn: (key: QueryKey) => hashKey([...key, project]) };
};

export type ProjectOptions = ReturnType<typeof useProjectOptions>;

/** Selects the project of a resource that a link has opened, unless all projects are selected. */
export const useFollowProject = (project: string | null): void => {
  const { selected, select, roles } = useProjectSelection();
  const follow = useEffectEvent((target: string) => {
    if (selected !== null && canViewProject(roles, target)) select(target);
  });
  useEffect(() => {
    if (project !== null) follow(project);
  }, [project]);
};
