/**
 * The names of resources in projects. A local name, such as `web`, is unique in its project. A full name, such as
 * `web.shop`, is unique in the cluster. In the default project, the full name is the local name, so resources that are
 * older than projects keep their names. Records, jobs, events and API responses contain full names.
 *
 * The local name of an image can contain dots, so the full name of an image is `NAME@PROJECT`. The functions below
 * therefore accept the kind of the resource, which can be omitted for VMs, networks and the other kinds in projects.
 */
import { z } from 'zod';
import { DEFAULT_PROJECT } from './metadata';

/** The HTTP header that selects the project of a request. */
export const PROJECT_HEADER = 'quorate-project';

/** With at most 20 characters, the full name of a VM fits into a label value and into the names of its volumes. */
export const PROJECT_PATTERN = '[a-z]([a-z0-9-]{0,18}[a-z0-9])?';
export const ProjectNameSchema = z
  .string()
  .regex(
    new RegExp(`^${PROJECT_PATTERN}$`),
    'the project name must be 1 to 20 lowercase letters, digits or "-", must start with a letter and must not end with "-"',
  );

/** The API names a kind in the singular, and the store names it in the plural. */
const getSeparator = (kind?: string): string => (kind === 'image' || kind === 'images' ? '@' : '.');

/** Splits a name into the local name and the project, if any. A dot in the name of a node is part of a hostname. */
const splitName = (name: string, kind?: string): readonly [localName: string, project?: string] => {
  const index = kind === 'node' || kind === 'nodes' ? -1 : name.indexOf(getSeparator(kind));
  return index < 0 ? [name] : [name.slice(0, index), name.slice(index + 1)];
};

/** Returns the project of the resource with this full name. */
export const getProjectOf = (fullName: string, kind?: string): string =>
  splitName(fullName, kind)[1] ?? DEFAULT_PROJECT;

/** Returns a name without its project. */
export const getLocalName = (name: string, kind?: string): string => splitName(name, kind)[0];

/**
 * Returns the full name for a name that a user gave in `project`. A name that contains a project keeps that project,
 * so `web.default` becomes `web` in every project. Do not pass the result to this function again.
 */
export const toFullName = (name: string, project: string, kind?: string): string => {
  const [localName, owner = project] = splitName(name, kind);
  return owner === DEFAULT_PROJECT ? localName : `${localName}${getSeparator(kind)}${owner}`;
};

/** Returns true if two full names belong to the same project. */
export const isSameProject = (a: string, b: string): boolean => getProjectOf(a) === getProjectOf(b);

/** Names a resource in a message about `subject`. A resource of another project is not named. */
export const describeResource = (noun: string, fullName: string, subject: string): string =>
  isSameProject(fullName, subject) ? `${noun} ${fullName}` : `a ${noun} of another project`;
