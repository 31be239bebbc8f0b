/** The projects that a request may see. Lists, watches and totals filter with a `ProjectScope`. */

import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';

/** Selects the projects whose resources a list, a watch or a total covers. */
export type ProjectFilter = {
  /** True if every project is included, so that a service can skip filtering. */
  readonly isAll: boolean;
  /** True if only a project role admits the caller. The response must then omit details of the cluster. */
  readonly isRestricted: boolean;
  readonly includes: (project: string) => boolean;
};

/** The value of `ctx.projects` in every authenticated procedure. */
export type ProjectScope = ProjectFilter & {
  /** The project of the resource that the request names, or else the project in which local names resolve. */
  readonly current: string;
  /** The project in the `Quorate-Project` header, or null if the header is missing. */
  readonly selected: string | null;
};

/** Creates a filter for the given projects. Null includes every project. */
export const createProjectFilter = (projects: readonly string[] | null, isRestricted: boolean): ProjectFilter => ({
  isAll: projects === null,
  isRestricted,
  includes: (project) => projects === null || projects.includes(project),
});

/** The filter for callers inside the daemon. */
export const ALL_PROJECTS: ProjectFilter = createProjectFilter(null, false);

/**
 * Returns true if a list of jobs or events includes an item of this project. Null stands for the cluster, whose items
 * require a cluster role and are listed together with the default project.
 */
export const includesOwner = (filter: ProjectFilter, project: string | null): boolean =>
  project === null ? !filter.isRestricted && filter.includes(DEFAULT_PROJECT) : filter.includes(project);
