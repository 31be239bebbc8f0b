/** The faults that must each leave exactly one incident, and a cluster on which they can be injected. */
import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { STABLE_MS } from '@quorate/core/storage/bypass';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import { type ExpectedIncident, expectOneIncident, untilNoIncidents } from '../cluster/incidents';
import type { Server } from '../cluster/server';
import { createVm } from '../cluster/vms';
import * as faults from '../faults';
import { sleep } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, until } from '../scenario';

type Roles = { readonly cluster: Cluster; readonly host: Server; readonly other: Server };
/** In `title`, HOST stands for the name of the host. All guests write again within `writesWithinMs` after the repair. */
type SingleFault = Omit<ExpectedIncident, 'title'> & {
  readonly inject: (roles: Roles) => (() => unknown) | Promise<() => unknown>;
  readonly title: string;
  readonly writesWithinMs?: number;
};

const storage = { network: 'storage' } as const;
const BYPASSED = { end: STABLE_MS + MINUTE };
const NETWORK_OUTAGE = 'The control plane was down, because the network between the hosts was down';

const stopServices = async (hosts: readonly Server[], names: readonly ('agent' | 'daemon')[]) => {
  const services = hosts.flatMap((host) => names.map((name) => host[name]));
  faults.inject(null, `${names.join(' and ')} stop on ${hosts.map(({ name }) => name).join(', ')}`);
  await Promise.all(services.map((service) => service.stop()));
  return () => services.map((service) => service.start());
};

const repairInTurn = (repairs: readonly faults.Repair[]) => async () => {
  for (const [index, repair] of repairs.entries()) await sleep(index === 0 ? 0 : 20 * SECOND).then(repair);
};

export const SINGLE_FAULTS = {
  'a dead host': { inject: ({ host }) => faults.cutPower(host), title: 'Host HOST is down' },
  'a frozen host': { inject: ({ host }) => faults.freezeHost(host), title: 'Host HOST is down' },
  'a pulled cable': { inject: ({ host }) => faults.isolate(host), title: 'Host HOST is down' },
  'a lost storage link': {
    inject: ({ host }) => faults.isolate(host, 'both', storage),
    title: 'The storage link of HOST is down',
  },
  'a lost management link': {
    inject: ({ host }) => faults.isolate(host, 'both', { network: 'management' }),
    title: 'The management link of HOST is down',
  },
  'a broken link between two hosts': {
    inject: ({ host, other }) => faults.cutLink(host, other),
    title: 'The network link between .*HOST.* is down',
    lateMs: BYPASSED,
  },
  'a flapping storage link': {
    inject: ({ host }) => faults.flapLink(host, null, { ...storage, downMs: 5 * SECOND, upMs: 10 * SECOND }),
    title: 'The storage link of HOST',
    lateMs: BYPASSED,
  },
  'a stopped agent': {
    inject: ({ host }) => faults.stopProcess(host.agent.process ?? assert.fail('the agent runs')),
    title: 'A process of Quorate froze on host HOST',
    isBrief: true,
  },
  'a hung system disk': {
    inject: ({ host }) => faults.hangDisk(host),
    title: 'The system disk of HOST does not respond',
  },
  'a slow data disk': {
    inject: ({ host }) => faults.slowDataDisk(host, 15 * SECOND),
    title: 'Disk .* on HOST is .*very slow',
    lateMs: BYPASSED,
  },
  'a host on which Quorate is stopped': {
    inject: ({ host }) => stopServices([host], ['agent', 'daemon']),
    title: 'HOST is unreachable',
  },
  'a stopped control plane': {
    inject: ({ cluster }) => stopServices(cluster.replicas, ['daemon']),
    title: 'The control plane was down, because Quorate was not running on ',
  },
  'a power cut of all hosts': {
    inject: ({ cluster }) => repairInTurn(cluster.hosts.map((host) => faults.cutPower(host))),
    title: 'The control plane was down, because .* were off',
  },
  'an outage of all switches': {
    inject: ({ cluster }) => repairInTurn(cluster.hosts.map((host) => faults.isolate(host))),
    title: NETWORK_OUTAGE,
  },
  'a management network that fails four times': {
    inject: async ({ cluster }) => {
      const cut = () => cluster.hosts.map((host) => faults.isolate(host, 'both', { network: 'management' }));
      for (let count = 0; count < 3; count += 1) {
        const repairs = cut();
        await sleep(30 * SECOND);
        for (const repair of repairs) repair();
        await sleep(20 * SECOND);
      }
      const repairs = cut();
      return () => repairs.map((repair) => repair());
    },
    title: NETWORK_OUTAGE,
  },
} as const satisfies Record<string, SingleFault>;
export type SingleFaultName = keyof typeof SINGLE_FAULTS;

/**
 * Starts three hosts with replicated storage and an HA VM each. With `hasOtherProblem`, a VM on `host-1` has crashed,
 * and its incident must stay as it is.
 *
 * @returns The function that injects a fault on a host, and checks the recovery and the incident.
 */
export const startSingleFaults = async ({ hasOtherProblem }: { readonly hasOtherProblem: boolean }) => {
  const cluster = await startCephVmCluster();
  const guests: Guest[] = [];
  for (const { name } of cluster.hosts)
    guests.push(await createVm(cluster, `on-${name}`, { ha: true, pool: DEFAULT_STORAGE_POOL, node: name }));
  await sleep(30 * SECOND);
  await untilNoIncidents(cluster);
  if (hasOtherProblem) {
    const { process } = await createVm(cluster, 'crashed', { ha: false, node: 'host-1' });
    faults.killProcess(process ?? assert.fail('the VM runs'));
    await until('the crash is an incident', async () => (await cluster.api.cluster.status.query()).incidents[0]);
    await sleep(5 * SECOND);
  }
  const untilWrites = (guest: Guest, withinMs: number, { counter } = guest) =>
    until(`${guest.name} writes`, () => guest.counter > counter, withinMs);

  const strike = (name: SingleFaultName, { host, forMs }: { readonly host: Server; readonly forMs: number }) => {
    const { inject, title, writesWithinMs = MINUTE, ...expected }: SingleFault = SINGLE_FAULTS[name];
    const other = cluster.host((cluster.hosts.indexOf(host) + 1) % cluster.hosts.length);
    const injectAndCheck = async () => {
      const repair = await inject({ cluster, host, other });
      return async (): Promise<void> => {
        await repair();
        await Promise.all(guests.map((guest) => untilWrites(guest, writesWithinMs)));
      };
    };
    const pattern = new RegExp(`^${title.replace('HOST', host.name)}`);
    return expectOneIncident(cluster, { inject: injectAndCheck, forMs }, { ...expected, title: pattern });
  };
  return { cluster, strike };
};
