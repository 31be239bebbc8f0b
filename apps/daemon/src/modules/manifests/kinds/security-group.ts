import { createSecurityGroupsStore } from '../../compute/definitions/security-group';
import { describeMetadata, type KindHandler } from '../kind-handler';

/** The manifest handler for security groups. */
export const securityGroupHandler: KindHandler<'SecurityGroup'> = {
  readProcedure: 'securityGroups.get',
  list: async ({ resources, signal }) =>
    (await createSecurityGroupsStore(resources).read(signal))
      .all()
      .map((group) => ({ ...describeMetadata(group), spec: group.value.spec })),
  create: (group) => [{ procedure: 'securityGroups.create', input: group }],
  update: ({ name, labels, description, spec }) => [
    { procedure: 'securityGroups.update', input: { name, labels, description, spec } },
  ],
  remove: ({ name }) => [{ procedure: 'securityGroups.delete', input: { name } }],
};
