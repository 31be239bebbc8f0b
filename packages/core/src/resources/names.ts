/**
 * The names of resources in projects. A local name, such as `web`, is unique in its project. A full name, such as
 * `web.shop`, is unique in the cluster. In the default project, the full name is the local name, so resources that are
 * older than projects keep their names. Records, jobs, events and API responses contain full names.
 */
import { DEFAULT_PROJECT } from './metadata';

/** The HTTP header that selects the project of a request. */
export const PROJECT_HEADER = 'quorate-project';

/** Returns the project of the resource with this full name. */
export const getProjectOf = (fullName: string): string => {
  const separator = fullName.indexOf('.');
  return separator < 0 ? DEFAULT_PROJECT : fullName.slice(separator + 1);
};

/** Returns a name without its project. */
export const getLocalName = (name: string): string => name.split('.', 1)[0] ?? name;

/**
 * Returns the full name for a name that a user gave in `project`. A name that contains a project keeps that project,
 * so `web.default` becomes `web` in every project. Do not pass the result to this function again.
 */
export const toFullName = (name: string, project: string): string => {
  const owner = name.includes('.') ? getProjectOf(name) : project;
  return owner === DEFAULT_PROJECT ? getLocalName(name) : `${getLocalName(name)}.${owner}`;
};
