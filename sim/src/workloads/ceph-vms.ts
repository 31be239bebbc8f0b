/** Runs HA VMs on replicated storage, migrates them and switches their HA setting. The guests' model checks safety. */
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { createVm, installVms, prepareVms, runVmJob, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, until } from '../scenario';
import { enableStorage } from './storage';
import { attempt, type Workload } from './workload';

export const cephVms: Workload = {
  name: 'HA VMs in Ceph',
  everyMs: 15 * SECOND,
  install: [installVms, installHostService],
  start: async (cluster, random) => {
    await prepareVms(cluster);
    await enableStorage(cluster);
    const create = (name: string, node?: string) =>
      createVm(cluster, name, { ha: true, pool: DEFAULT_STORAGE_POOL, node });
    const switched = await create('ceph-switched');
    const guests = [switched];
    for (const { name } of cluster.hosts) guests.push(await create(`ceph-${name}`, name));
    const setHa = (ha: boolean) => cluster.api.vms.update.mutate({ name: switched.name, spec: { ha } });
    // The request names no node, because a failover can move the VM there first.
    const migrate = ({ name } = random.pick(guests)) =>
      runVmJob(cluster, `migrates ${name}`, () => cluster.api.vms.migrate.mutate({ name }));
    const toggle = (ha = random.next() < 0.6) => attempt(`sets HA of ${switched.name} to ${ha}`, () => setHa(ha));
    /** Without HA, the VM stays off after some faults. */
    const ensureRunning = async (): Promise<boolean> => {
      const { name } = switched;
      const { state } = (await cluster.api.vms.get.query({ name })).status;
      if (state === 'stopped' || state === 'crashed') await cluster.api.vms.start.mutate({ name });
      return state === 'running';
    };
    return {
      runningVms: guests.map(({ name }) => name),
      step: async () => void (await (random.next() < 0.5 ? migrate() : toggle())),
      verify: async () => {
        await until(`VM ${switched.name} runs`, ensureRunning, 10 * MINUTE);
        for (const guest of guests) {
          await untilRunning(cluster, guest.name, 5 * MINUTE);
          const { counter } = guest;
          await until(`VM ${guest.name} writes`, () => guest.counter > counter, 5 * MINUTE);
        }
        await untilNoLeftovers(cluster);
      },
    };
  },
};
