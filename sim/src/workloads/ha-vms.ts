/** Runs HA VMs, which must all run again after the faults. The model of the guests checks their safety. */
import type { Cluster } from '../cluster/cluster';
import { createVm, installVms, prepareVms, untilRunning } from '../cluster/vms';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, type Workload } from './workload';

const NAMES = ['ha-a', 'ha-b'];

/** After a loss of data, HA waits for every node. The guide requires this confirmation for a host that is gone. */
const confirmRetiredHosts = async ({ api, hosts }: Cluster): Promise<true> => {
  for (const { name, state } of (await api.ha.status.query()).nodes)
    if (state === 'unknown' && !hosts.some((host) => host.name === name))
      await api.ha.confirmOff.mutate({ name, confirm: name });
  return true;
};

export const haVms: Workload = {
  name: 'HA VMs',
  everyMs: 30 * SECOND,
  install: [installVms],
  start: async (cluster) => {
    await prepareVms(cluster);
    for (const name of NAMES) await createVm(cluster, name, { ha: true });
    return {
      runningVms: NAMES,
      step: async () => {
        const page = await attempt(null, () => cluster.api.vms.list.query({}));
        for (const name of NAMES)
          if (page?.items.every(({ metadata }) => metadata.name !== name)) violate(`VM ${name} is not listed`);
      },
      verify: async () => {
        await until('retired hosts are confirmed as off', () => confirmRetiredHosts(cluster));
        for (const name of NAMES) await untilRunning(cluster, name, 5 * MINUTE);
      },
    };
  },
};
