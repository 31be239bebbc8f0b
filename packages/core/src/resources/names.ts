/**
 * The names of resources in projects. A local name, such as `web`, is unique in its project. A full name, such as
 * `web.shop`, is the resource's address in the cluster. In the default project, the full name is the local name. A full
 * name is built from the local name and the `project` field, and that field decides which project a resource is in.
 *
 * The local name of an image can contain dots, so the full name of an image is `NAME@PROJECT`. The functions below
 * therefore accept the kind of the resource, which can be omitted for VMs, networks and the other kinds in projects.
 */
import * as z from 'zod';
import { DEFAULT_PROJECT } from './metadata';

/** The HTTP header that selects the project of a request. */
export const PROJECT_HEADER = 'quorate-project';

/** With at most 20 characters, the full name of a VM fits into a label value. */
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

/**
 * Splits a full name. Use it only for an address that a user gave, or for the key of an unreadable record. Everything
 * else has a `project` field. The import check lists the files that may call this function.
 */
export const parseFullName = (fullName: string, kind?: string): { readonly name: string; readonly project: string } => {
  const [name, project = DEFAULT_PROJECT] = splitName(fullName, kind);
  return { name, project };
};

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

/** Validates a full name against the `project` field that accompanies it. */
export const isFullNameIn = (fullName: string, project: string, kind?: string): boolean =>
  toFullName(getLocalName(fullName, kind), project, kind) === fullName;

/** Names a resource in a message for the members of `project`. A resource of another project is not named. */
export const describeForProject = (
  noun: string,
  resource: { readonly name: string; readonly project: string },
  project: string,
): string => (resource.project === project ? `${noun} ${resource.name}` : `a ${noun} of another project`);

const collator = new Intl.Collator('en', { numeric: true });

/** Orders names naturally, so that `web-2` comes before `web-10`. Only identical names compare as equal. */
export const compareNames = (a: string, b: string): number => collator.compare(a, b) || Number(a > b) - Number(a < b);
