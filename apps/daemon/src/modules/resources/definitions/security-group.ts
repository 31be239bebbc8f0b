/** Stores security groups as resources, by name. */
import { securityGroupKind } from '@quorate/core/api/security-groups';
import type { GroupDefinition } from '@quorate/core/networks/security-groups';
import type { Resources } from '../../../platform/resources/resource-store';
import { defineStandardResource } from './standard';

export const securityGroupResource = defineStandardResource(securityGroupKind);

/** An unreadable group could have protected any VM, so it selects all VMs and allows no inbound traffic. */
export const UNREADABLE_GROUP_SPEC: GroupDefinition['spec'] = { selector: '', inbound: [], outbound: null };

export const createSecurityGroupsStore = (resources: Resources) => {
  const store = resources.of(securityGroupResource);
  return {
    ...store,
    /** Returns the cached groups, including the unreadable ones. Call `read` first. */
    definitions: (): GroupDefinition[] => [
      ...store.cache.all().map(({ name, value }) => ({ name, project: value.project, spec: value.spec })),
      ...store.cache.unreadableWithProjects().map((group) => ({ ...group, spec: UNREADABLE_GROUP_SPEC })),
    ],
  };
};
