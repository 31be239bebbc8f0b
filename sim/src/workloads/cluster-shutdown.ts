/** Shuts the cluster down, and powers its hosts on again in any order. */

import { type ClusterShutdown, ClusterShutdownSchema } from '@quorate/core/hosts/shutdown';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { findOperation } from '../cluster/tasks';
import { sleep, world } from '../kernel/world';
import { getOperatingSystem, installHostService } from '../models/host-service/install';
import { MINUTE, SECOND, until } from '../scenario';
import { note, violate } from '../timeline';
import { watchHostSafety } from './host-safety';
import { untilInService } from './host-updates';
import { attempt, type Workload } from './workload';

/** How long the administrator waits for the last host to power off. */
const WAIT_MS = MINUTE;

/** Returns true if a host is off because Quorate has requested that, and not because of a fault. */
const isShutDown = (server: Server): boolean =>
  !server.isOn && getOperatingSystem(server).systemd.action === 'poweroff';

/** Returns the latest shutdown, or null. */
export const getShutdown = async (cluster: Cluster): Promise<ClusterShutdown | null> => {
  const task = await findOperation(cluster, 'cluster.shutdown');
  return task === undefined ? null : ClusterShutdownSchema.parse(task.result);
};

/** Returns true if no shutdown is in progress, which includes the start of the VMs. */
export const isShutdownFinished = async (cluster: Cluster): Promise<boolean> =>
  ((await getShutdown(cluster))?.phase ?? 'finished') === 'finished';

export const clusterShutdown: Workload = {
  name: 'cluster shutdown',
  stopsVms: true,
  everyMs: 20 * SECOND,
  install: [installHostService],
  start: async (cluster, random) => {
    watchHostSafety(cluster);
    let requestCount = 0;
    const powerOnCounts = new Map<Server, number>();
    const powerOn = async (server: Server): Promise<void> => {
      await sleep(random.between(0, 20 * SECOND));
      if (!isShutDown(server)) return;
      const count = (powerOnCounts.get(server) ?? 0) + 1;
      if (count > requestCount) violate(`one shutdown has powered ${server.name} off twice`);
      powerOnCounts.set(server, count);
      note(`power on ${server.name}`, 'admin');
      server.powerOn();
    };
    /** Powers on the hosts that are shut down. Returns true if the last shutdown has finished. */
    const attend = async (): Promise<boolean> => {
      await Promise.all(cluster.hosts.filter(isShutDown).map(powerOn));
      const isFinished = await attempt(null, () => isShutdownFinished(cluster));
      return isFinished === true && cluster.hosts.every((host) => getOperatingSystem(host).systemd.action === null);
    };
    return {
      step: async () => {
        if (!(await attend())) return;
        requestCount += 1;
        await attempt('shut down the cluster', () => cluster.api.clusterShutdown.start.mutate({ timeout: '30s' }));
        const endMs = world.nowMs + WAIT_MS;
        while (world.nowMs < endMs && !cluster.hosts.every(isShutDown)) await sleep(SECOND);
        await attend();
      },
      finish: async () => void (await until('the shutdown has finished', attend, 10 * MINUTE)),
      verify: () => untilInService(cluster),
    };
  },
};
