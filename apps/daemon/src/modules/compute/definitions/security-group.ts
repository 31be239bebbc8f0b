/** Stores security groups as resources, by name. */
import type { GroupDefinition } from '@quorate/core/compute/security-groups';
import { SecurityGroupSpecSchema } from '@quorate/core/compute/security-rules';
import { getProjectOf } from '@quorate/core/resources/names';
import { z } from 'zod';
import {
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { createCodec } from '../../../platform/store/records';

const GroupRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  name: z.string(),
  spec: SecurityGroupSpecSchema,
  /** Identifies a retry of the request that last saved the group. It is derived from the idempotency key. */
  requestId: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type GroupRecord = z.infer<typeof GroupRecordSchema>;
export const securityGroupCodec = createCodec(GroupRecordSchema);

const groupResource: ResourceDefinition<GroupRecord, never, never> = {
  kind: 'security-groups',
  schema: GroupRecordSchema,
  reportSchema: z.never(),
  getName: ({ name }) => name,
  getSpec: ({ spec }) => spec,
  indexes: {},
};

/** Returns the store of security groups. */
export const createSecurityGroupsStore = (resources: Resources) => {
  const store = resources.of(groupResource);
  return {
    ...store,
    /**
     * Returns the cached groups. Call `read` first. An unreadable group could have protected any VM, so it counts as a
     * group that selects all VMs and allows no inbound traffic.
     */
    definitions: (): GroupDefinition[] => [
      ...store.cache.all().map(({ name, metadata, value }) => ({ name, project: metadata.project, spec: value.spec })),
      ...store.cache
        .unreadable()
        .map((name) => ({ name, project: getProjectOf(name), spec: { selector: '', inbound: [], outbound: null } })),
    ],
  };
};
