/** The manifest handler for projects. */
import { UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { createProjectsStore, projectResource } from '../../resources/definitions/project';
import type { KindHandler } from '../kind-handler';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(projectResource);

export const projectHandler: KindHandler<'Project'> = {
  ...standard,
  list: async (context) => {
    const stored = (await standard.list(context)).map((project) => ({
      ...project,
      isBuiltIn: project.name === DEFAULT_PROJECT,
    }));
    const isUnreadable = createProjectsStore(context.resources).cache.unreadable().includes(DEFAULT_PROJECT);
    if (isUnreadable || stored.some(({ isBuiltIn }) => isBuiltIn)) return stored;
    const spec = UNRESTRICTED_PROJECT_SPEC;
    return [{ name: DEFAULT_PROJECT, ...getLabelFields(), spec, isBuiltIn: true, isImplicit: true }, ...stored];
  },
};
