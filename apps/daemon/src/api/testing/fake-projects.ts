import { type CreateProjectInput, type Project, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/api/projects';
import { NO_USAGE } from '@quorate/core/compute/project-limits';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { projectNotFoundError } from '../../modules/compute/definitions/project';
import type { ApiServices } from '../../platform/rpc/services';

/** Creates an in-memory service for projects. It starts with only the project `default`. */
export const fakeProjects = (): ApiServices['projects'] => {
  const projects = new Map<string, Project>();
  const get = (name: string): Project => {
    const project = projects.get(name);
    if (project === undefined) throw projectNotFoundError(name);
    return project;
  };
  const save = ({ name, spec, labels = {}, description = '' }: CreateProjectInput): Project => {
    const created = { createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'admin' };
    projects.set(name, { name, spec, labels, description, resourceVersion: '1', used: NO_USAGE, ...created });
    return get(name);
  };
  save({ name: DEFAULT_PROJECT, spec: UNRESTRICTED_PROJECT_SPEC });
  return {
    list: async () => [...projects.values()],
    get: async (name) => get(name),
    getDeletionTime: async () => 0,
    requireExisting: async (name) => void get(name),
    create: async (input) => save(input),
    update: async (input) => save({ ...get(input.name), ...input }),
    remove: async (name) => {
      projects.delete(get(name).name);
      return { name };
    },
  };
};
