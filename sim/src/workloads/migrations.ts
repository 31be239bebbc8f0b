/** Migrates running VMs between hosts. Only a power cut may stop the VM without HA. */
import { createVm, installVms, prepareVms, runVmJob, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { MINUTE, SECOND, until } from '../scenario';
import { violate } from '../timeline';
import { attempt, type Workload } from './workload';

export const migrations: Workload = {
  name: 'live migrations',
  everyMs: 4 * SECOND,
  install: [installVms],
  start: async (cluster, random) => {
    await prepareVms(cluster);
    const plain = await createVm(cluster, 'mobile');
    const guests = [plain, await createVm(cluster, 'mobile-ha', { ha: true })];
    const countPowerCuts = () => cluster.hosts.reduce((count, host) => count + host.bootCount - Number(host.isOn), 0);
    let powerCutsAtStart = 0;
    /** Starts the VM without HA if it is off. Returns true if it was running. */
    const restartIfOff = async (): Promise<boolean> => {
      const { name } = plain;
      const { state, detail, task } = (await cluster.api.vms.get.query({ name })).status;
      if (task !== null || plain.process !== null || !['stopped', 'crashed'].includes(state))
        return state === 'running';
      const powerCuts = countPowerCuts();
      if (powerCuts === powerCutsAtStart) violate(`VM ${name} is ${state} without a power cut: ${detail}`);
      const start = await attempt(`starts ${name}`, async () => {
        const { generation } = await cluster.api.vms.start.mutate({ name });
        return cluster.api.vms.wait.query({ name, generation });
      });
      if (start?.state === 'applied') powerCutsAtStart = powerCuts;
      return false;
    };
    return {
      step: async () => {
        await attempt(null, restartIfOff);
        const { name, process } = random.pick(guests);
        if (process === null) return;
        const node = random.pick(cluster.hosts.filter((host) => host !== process.host)).name;
        await runVmJob(cluster, `migrates ${name} to ${node}`, () => cluster.api.vms.migrate.mutate({ name, node }));
      },
      finish: async () => void (await until(`VM ${plain.name} is running`, restartIfOff, 10 * MINUTE)),
      verify: async () => {
        await untilNoLeftovers(cluster);
        for (const { name } of guests) await untilRunning(cluster, name, 5 * MINUTE);
      },
    };
  },
};
