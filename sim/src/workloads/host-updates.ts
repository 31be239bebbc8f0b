/** Publishes a kernel, and lets Quorate install it and reboot one host after another. */

import { HostOperationResultSchema } from '@quorate/core/api/host-operations';
import { isTaskOpen } from '@quorate/core/api/tasks';
import type { Cluster } from '../cluster/cluster';
import { findOperation } from '../cluster/tasks';
import { getOperatingSystem, installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, until } from '../scenario';
import { note, violate } from '../timeline';
import { watchHostSafety } from './host-safety';
import { attempt, type Workload } from './workload';

/** Starts the update of all hosts, and accepts the downtime of their VMs. */
export const startUpdate = async ({ api }: Cluster): Promise<unknown> => {
  const { hosts } = await api.hostOperations.plan.query({ kind: 'update' });
  const confirmed = hosts.flatMap(({ vms }) => vms.map(({ name }) => ({ name, method: 'stop' as const })));
  return api.hostOperations.start.mutate({ kind: 'update', confirmed });
};

export const publishKernel = ({ hosts }: Cluster): void => {
  for (const server of hosts) getOperatingSystem(server).apt.published += 1;
};

/** Returns the steps of an administrator who keeps the hosts up to date. */
export const createUpdater = (cluster: Cluster) => {
  const isUpToDate = (name: string): boolean =>
    cluster.hosts.every((server) => server.name !== name || getOperatingSystem(server).apt.isUpToDate);
  let checkedId: string | undefined;
  /** Resumes an operation that has stopped. Returns true if none is open. */
  const attend = async (): Promise<boolean> => {
    const task = await attempt(null, () => findOperation(cluster, 'host.update'));
    if (!task) return task === undefined;
    const { id, failure } = task;
    const { hosts } = HostOperationResultSchema.parse(task.result);
    if (failure !== null) {
      note(`the update has stopped: ${failure.message}`, 'admin');
      await attempt('resume the update', () => cluster.api.tasks.resume.mutate({ id }));
    }
    if (isTaskOpen(task)) return false;
    const outdated = hosts.find(({ name, state }) => state === 'done' && !isUpToDate(name));
    if (outdated && id !== checkedId) violate(`${outdated.name} runs the old kernel after its update`);
    checkedId = id;
    return true;
  };
  return {
    attend,
    update: async (): Promise<void> => {
      if (!(await attend())) return;
      if (cluster.hosts.every(({ name }) => isUpToDate(name))) publishKernel(cluster);
      await attempt('update all hosts', () => startUpdate(cluster));
    },
    finish: async (): Promise<void> => void (await until('the update has ended', attend, 15 * MINUTE)),
  };
};

/** Waits until no operation changes a host, and no replica or node is left in maintenance. */
export const untilInService = async ({ api }: Cluster): Promise<void> => {
  await until('no operation changes a host', async () =>
    (await api.tasks.list.query({})).items.every(
      (task) => !isTaskOpen(task) || (task.group !== 'hosts' && task.group !== 'shutdown'),
    ),
  );
  await until('no replica is in maintenance', async () =>
    (await api.cluster.status.query()).members.every(({ maintenance }) => !maintenance),
  );
  await until('all nodes are in service', async () =>
    (await api.nodes.list.query({})).items.every(({ status }) => status.state === 'ready'),
  );
};

export const hostUpdates: Workload = {
  name: 'host updates',
  everyMs: 10 * SECOND,
  install: [installHostService],
  start: async (cluster) => {
    watchHostSafety(cluster);
    const { update, finish } = createUpdater(cluster);
    return { step: update, finish, verify: () => untilInService(cluster) };
  },
};
