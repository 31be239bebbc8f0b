/**
 * Stores network records, by name. A network's configuration never changes, because each attached VM has a copy of it.
 */

import { getDefaultNetwork, type NetworkPlan } from '@quorate/core/compute/network';
import { NetworkConfigSchema } from '@quorate/core/compute/vm';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { z } from 'zod';
import {
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { createCodec } from '../../../platform/store/records';
import { createProjectsStore } from './project';

const NetworkRecordSchema = NetworkConfigSchema.extend({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  range: z.object({ first: z.ipv4(), last: z.ipv4() }).nullable(),
  /** Derived from the idempotency key of the creating request, so that a retry recognizes the record. */
  id: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type NetworkRecord = z.infer<typeof NetworkRecordSchema>;
export const networkCodec = createCodec(NetworkRecordSchema);

/** The nodes that do not have the bridge of a bridge network. */
const NetworkReportSchema = z.object({ nodesWithoutBridge: z.array(z.string()) });
export type NetworkReport = z.infer<typeof NetworkReportSchema>;

/** Returns the configuration of a network, without the other fields of its record. */
export const getNetworkSpec = ({
  type,
  bridge,
  cidr,
  gateway,
  dns = [],
  range,
  mtu,
  searchDomains,
  vlan,
}: NetworkPlan) => ({
  type,
  bridge,
  cidr,
  gateway,
  dns,
  range,
  ...(mtu && { mtu }),
  ...(searchDomains && { searchDomains }),
  ...(vlan && { vlan }),
});

const networkResource: ResourceDefinition<NetworkRecord, NetworkReport, never> = {
  kind: 'networks',
  schema: NetworkRecordSchema,
  reportSchema: NetworkReportSchema,
  getName: ({ name }) => name,
  getSpec: getNetworkSpec,
  indexes: {},
};

/** Returns the store of networks. A network is created and deleted together with the allocation guard of the VMs. */
export const createNetworksStore = (resources: Resources) => {
  const store = resources.of(networkResource);
  const projects = createProjectsStore(resources);
  const listBuiltIn = (): NetworkPlan[] => {
    const stored = projects.cache.all().map(({ name }) => name);
    return [...new Set([DEFAULT_PROJECT, ...stored, ...projects.cache.unreadable()])].map(getDefaultNetwork);
  };
  return {
    ...store,
    /** Returns the default network of each project, from the cache of the projects. */
    listBuiltIn,
    /** Returns all records, the names of unreadable records, and `networks`, which includes the default networks. */
    all: async (signal: AbortSignal) => {
      const [cache] = await Promise.all([store.read(signal), projects.read(signal)]);
      const records = cache.all().map(({ value }) => value);
      return { records, networks: [...listBuiltIn(), ...records], unreadable: cache.unreadable() };
    },
  };
};
