/** Checks each reboot and power-off that Quorate requests, and the copies of the data in replicated storage. */
import type { Cluster } from '../cluster/cluster';
import type { Server } from '../cluster/server';
import { canConnect } from '../kernel/network';
import { schedule, world } from '../kernel/world';
import { cephClusters, MIN_SIZE } from '../models/ceph/cluster';
import { getOperatingSystem } from '../models/host-service/install';
import { guests } from '../models/qemu/guests';
import { SECOND } from '../scenario';
import { violate } from '../timeline';

/** A state in which a host must not reboot. Quorate can know about it once it has lasted for `noticeMs`. */
type Hazard = {
  readonly effect: string;
  readonly noticeMs: number;
  readonly applies: (server: Server, cluster: Cluster) => boolean;
};

const WATCH_EVERY_MS = 500;

const HAZARDS: readonly Hazard[] = [
  {
    effect: 'costs etcd its quorum',
    noticeMs: SECOND,
    applies: (server, { replicas }) => {
      const remaining = replicas.filter(
        (other) => other !== server && other.etcdProcess?.freezeCount === 0 && !isIsolated(other, replicas),
      );
      return server.isReplica && remaining.length <= replicas.length / 2;
    },
  },
  {
    // Ceph needs its grace period and a report. Without a manager, only a running VM in the pool prevents a reboot.
    effect: 'makes data in replicated storage unavailable',
    noticeMs: 15 * SECOND,
    applies: (server) =>
      [...cephClusters.values()].some(
        (ceph) => ceph.pool?.isInitialized && ceph.manager && ceph.isAvailable() && !ceph.isAvailable(server),
      ),
  },
];

/** Starts the checks for the cluster's current hosts. They run until the simulation ends. */
export const watchHostSafety = (cluster: Cluster): void => {
  for (const server of cluster.hosts) watchHost(server, cluster);
  watch(() => {
    for (const { copies } of cephClusters.values())
      if (copies.some(({ length }) => length < MIN_SIZE)) violate('data in replicated storage has lost its copies');
  });
};

/** Runs a check twice per second. */
export const watch = (check: () => void): void => {
  check();
  schedule(WATCH_EVERY_MS, () => watch(check), world.root);
};

const isIsolated = (server: Server, replicas: readonly Server[]): boolean =>
  !replicas.some((other) => other !== server && canConnect(server, other));

const watchHost = (server: Server, cluster: Cluster): void => {
  const { apt, systemd } = getOperatingSystem(server);
  const safeAtMs = new Map<Hazard, number>();
  watch(() => {
    for (const hazard of HAZARDS) if (!hazard.applies(server, cluster)) safeAtMs.set(hazard, world.nowMs);
  });
  systemd.powerHandlers.add((action) => {
    const guest = [...guests.values()].find(({ process }) => process?.host === server);
    if (guest !== undefined) violate(`${server.name} gets a ${action} while VM ${guest.name} runs on it`);
    if (action === 'poweroff') return;
    const other = cluster.hosts.find((host) => getOperatingSystem(host).systemd.action === 'reboot');
    if (other !== undefined) violate(`${server.name} reboots while ${other.name} does`);
    // A fault can delay the request for any time, but Quorate's last check always follows the installation.
    for (const [{ effect, noticeMs }, atMs] of safeAtMs)
      if (atMs + noticeMs < apt.installedAtMs) violate(`the reboot of ${server.name} ${effect}`);
  });
};
