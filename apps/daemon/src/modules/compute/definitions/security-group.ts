/** Stores security groups as resources, by name. */
import { securityGroupKind } from '@quorate/core/api/security-groups';
import type { GroupDefinition } from '@quorate/core/compute/security-groups';
import type { Resources } from '../../../platform/resources/resource-store';
import { defineStandardResource } from './standard';

export const securityGroupResource = defineStandardResource(securityGroupKind);

export const createSecurityGroupsStore = (resources: Resources) => {
  const store = resources.of(securityGroupResource);
  return {
    ...store,
    /**
     * Returns the cached groups. Call `read` first. An unreadable group could have protected any VM, so it counts as a
     * group that selects all VMs and allows no inbound traffic.
     */
    definitions: (): GroupDefinition[] => [
      ...store.cache.all().map(({ name, value }) => ({ name, project: value.project, spec: value.spec })),
      ...store.cache
        .unreadableWithProjects()
        .map((group) => ({ ...group, spec: { selector: '', inbound: [], outbound: null } })),
    ],
  };
};
