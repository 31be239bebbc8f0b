import { BMC_LOGIN, getBmc } from '../models/bmc';
import { until } from '../scenario';
import type { Cluster } from './cluster';

/** Enters the BMC of every host, as an administrator would. The hosts need `installHostService`. */
export const addBmcs = async (cluster: Cluster, options: { readonly autoPowerCycle?: boolean } = {}): Promise<void> => {
  for (const host of cluster.hosts) {
    const input = { name: host.name, protocol: 'ipmi', address: getBmc(host).address, ...BMC_LOGIN } as const;
    await until(`${host.name} has a BMC`, () => cluster.api.hostBmcs.set.mutate({ ...input, ...options }));
  }
};
