/** What a page or CLI test can do to the simulated hosts. These functions run in the simulator. */
import { readFile } from 'node:fs/promises';
import { runOn } from '../cluster/api';
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { cutPower, delayPackets, freezeHost, isolate, killProcess, type Repair } from '../faults';
import { sleep } from '../kernel/world';
import { getOperatingSystem } from '../models/host-service/install';
import { findGuest } from '../models/qemu/guests';
import { SECOND } from '../scenario';
import type { Controls } from './messages';

/** @param hurry - Runs the simulated clock as fast as possible until the work is done. */
export const createControls = (cluster: Cluster, hurry: <T>(work: () => Promise<T>) => Promise<T>): Controls => {
  const repairs: Repair[] = [];
  const getHost = (name: string): Server => {
    const host = cluster.hosts.find((candidate) => candidate.name === name);
    if (host === undefined) throw new Error(`the cluster has no host ${name}`);
    return host;
  };
  const toControl =
    (fault: (host: Server) => Repair) =>
    async (...names: string[]): Promise<void> =>
      void repairs.push(...names.map(getHost).map(fault));
  return {
    cutPower: toControl((host) => cutPower(host)),
    freeze: toControl(freezeHost),
    isolate: toControl((host) => isolate(host)),
    slowDown: toControl((host) => delayPackets(host, 400)),
    repair: async (): Promise<void> => {
      for (const repair of repairs.splice(0)) repair();
      await hurry(() => cluster.untilHealthy());
    },
    skip: (seconds: number): Promise<void> => hurry(() => sleep(seconds * SECOND)),
    killVm: async (name: string): Promise<void> => {
      const process = findGuest(name)?.process;
      if (!process) throw new Error(`VM ${name} is not running`);
      killProcess(process);
    },
    addHost: async (kind): Promise<string> => {
      const host = await (kind === 'node'
        ? cluster.startNode()
        : cluster.startReplica({ standby: kind === 'standby' }));
      while (kind === 'stalled' && host.etcdProcess === undefined) await hurry(() => sleep(5));
      if (kind === 'stalled') cluster.retire(host);
      return host.name;
    },
    publishUpdate: async (): Promise<void> => {
      for (const host of cluster.hosts) getOperatingSystem(host).apt.published += 1;
    },
    readFile: (host: string, path: string): Promise<string> => runOn(getHost(host), () => readFile(path, 'utf8')),
  };
};
