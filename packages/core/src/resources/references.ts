/**
 * Resolves the names with which one resource refers to another, such as the image and the networks of a VM. A reference
 * resolves in the project of the resource that holds it. The only resources outside that project that it can reach are
 * bridge networks and public images. An error never depends on what exists in another project.
 */
import { AppError } from '../errors/app-error';
import { DEFAULT_PROJECT } from './metadata';
import { parseFullName, toFullName } from './names';

/**
 * Returns the full name of a resource in `project`. The resource does not have to exist.
 *
 * @throws AppError `NOT_FOUND` if the name contains another project.
 */
export const resolveReference = (name: string, project: string, kind = 'VM'): string => {
  const fullName = toFullName(name, project, kind);
  if (parseFullName(fullName, kind).project === project) return fullName;
  throw new AppError('NOT_FOUND', {
    message: `${kind} ${name} is not in project ${project}`,
    hint: 'A resource can use only the resources of its own project, bridge networks and public images.',
    data: { name },
  });
};

/**
 * Returns the full name of a bridge network, or else of an overlay network in `project`. An overlay network cannot have
 * the name of a bridge network, so the result is unambiguous. Throws like `resolveReference`.
 *
 * @param findType - Returns the type of the network with a full name, or undefined if the network does not exist.
 */
export const resolveNetworkName = (
  name: string,
  project: string,
  findType: (fullName: string) => string | undefined,
): string => {
  const shared = toFullName(name, DEFAULT_PROJECT);
  return findType(shared) === 'bridge' ? shared : resolveReference(name, project, 'network');
};
