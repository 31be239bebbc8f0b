import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { deviceResource } from '../../resources/definitions/device';
import { type Described, type KindHandler, type PlanContext, requireMutable } from '../kind-handler';
import { referTo } from './references';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(deviceResource);

const listExposedData = ({ name, spec }: Described<'Device'>, { services, signal }: PlanContext) =>
  services.hostDevices.listConsequences(name, spec, signal);

export const deviceHandler: KindHandler<'Device'> = {
  ...standard,
  uses: ['Node', 'Project'],
  references: ({ spec: { mappings, projects } }) => [
    ...mappings.flatMap(({ node }, index) => referTo('Node', node, ['spec', 'mappings', index, 'node'])),
    ...projects.flatMap((project, index) =>
      project === DEFAULT_PROJECT ? [] : referTo('Project', project, ['spec', 'projects', index]),
    ),
  ],
  listCreationConsequences: listExposedData,
  listConsequences: ({ desired }, context) => (desired === undefined ? [] : listExposedData(desired, context)),
  update: (device, context) => {
    requireMutable(device.changes, ['mappings', 'projects']);
    return standard.update(device, context);
  },
};
