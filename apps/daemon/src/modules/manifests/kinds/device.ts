import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { deviceResource } from '../../compute/definitions/device';
import type { KindHandler } from '../kind-handler';
import { referTo } from './references';
import { createStandardHandler } from './standard';

export const deviceHandler: KindHandler<'Device'> = {
  ...createStandardHandler(deviceResource),
  uses: ['Node', 'Project'],
  references: ({ spec: { mappings, projects } }) => [
    ...mappings.flatMap(({ node }, index) => referTo('Node', node, ['spec', 'mappings', index, 'node'])),
    ...projects.flatMap((project, index) =>
      project === DEFAULT_PROJECT ? [] : referTo('Project', project, ['spec', 'projects', index]),
    ),
  ],
};
