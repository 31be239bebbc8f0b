/** Fake services of the hosts module, for a cluster whose hosts, except quorate-2, have pending updates. */

import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { HostOperation } from '@quorate/core/api/host-operations';
import type { Host } from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import { findHostWarnings } from '@quorate/core/hosts/safety';
import type { PackageUpdate } from '@quorate/core/hosts/updates';
import { downtimeError, listUnconfirmed } from '@quorate/core/vms/downtime';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeClusterShutdown } from './fake-cluster-shutdown';
import { fakeDeviceServices } from './fake-devices';
import { FAKE_SYSTEM_MIRROR, fakeHostDisks } from './fake-host-disks';
import { fakeHostNetworks } from './fake-host-networks';
import { fakeHostReplacements } from './fake-host-replacements';
import { fakeReplicatedStorage } from './fake-replicated-storage';

const PACKAGES: PackageUpdate[] = [
  { name: 'linux-image-amd64', installedVersion: '6.12.48-1', newVersion: '6.12.57-1', isSecurity: true },
  { name: 'tzdata', installedVersion: '2025b-4', newVersion: '2025b-4+deb13u1', isSecurity: false },
];

const RELEASE = { version: '0.6.0', isInstalled: false, upgradesFrom: '0.5', etcdVersion: null };

const getHost = (name: string): Host => {
  const report = exampleHostReport(name);
  if (name !== 'quorate-2') Object.assign(report.updates, { pending: PACKAGES.length, security: 1 });
  if (name !== 'quorate-2') report.updates.release = RELEASE;
  if (name === 'quorate-2') report.disks.systemMirror = FAKE_SYSTEM_MIRROR;
  return { name, isReplica: true, isNode: false, isOnline: true, quorateVersion: '0.5.0', problem: null, report };
};

/** An operation stays at its first host. A maintenance holds immediately, and an update of quorate-1 alone fails. */
const fakeHostOperations = (): ApiServices['hostOperations'] => {
  let operation: HostOperation | null = null;
  const change = async (changes: Partial<HostOperation>) => {
    if (operation === null) throw new AppError('NOT_FOUND', { message: 'there is no host operation' });
    operation = { ...operation, ...changes };
    return { operation };
  };
  const finish = (state: 'done' | 'canceled') => {
    const hosts = operation?.hosts.map((host) => ({ ...host, state })) ?? [];
    return change({ state, hosts, step: null, detail: null, failure: null, endedAt: new Date().toISOString() });
  };
  const plan: ApiServices['hostOperations']['plan'] = async ({ kind, name }) => ({
    kind,
    ...(kind === 'upgrade' && { version: RELEASE.version }),
    hosts: (name === undefined ? ['quorate-1', 'quorate-2', 'quorate-0'] : [name]).map((host) => ({
      ...{ name: host, skipReason: null, blockers: [], losesQuorum: false },
      warnings: findHostWarnings(host === 'quorate-2' ? { systemMirror: FAKE_SYSTEM_MIRROR } : {}),
      vms:
        host === 'quorate-1' && kind !== 'upgrade'
          ? [{ name: 'db', from: host, to: null, method: 'stop', reason: 'no node has enough memory' }]
          : [],
      updates: getHost(host).report?.updates ?? null,
    })),
  });
  return {
    plan,
    get: async () => ({ operation }),
    start: async (input, { actor, signal }) => {
      const { hosts } = await plan(input, signal);
      const unconfirmed = listUnconfirmed(
        hosts.flatMap(({ vms }) => vms),
        input.confirmed,
      );
      if (unconfirmed.length > 0) throw downtimeError(unconfirmed);
      operation = {
        ...{ id: '0123456789abcdef', kind: input.kind, state: 'running', step: 'drain', failure: null },
        ...{ detail: 'waiting for 1 VM to leave the host', isCanceling: false, reason: input.reason ?? null },
        ...{ startedBy: actor.name, startedAt: new Date().toISOString(), endedAt: null },
        hosts: hosts.map(({ name }, index) => ({ name, state: index === 0 ? 'current' : 'pending', notes: [] })),
      };
      if (input.kind === 'upgrade')
        return change({ step: 'install-quorate', detail: `Unpacking quorate (${input.version})` });
      if (input.kind === 'maintenance') return change({ state: 'holding', step: 'hold', detail: null });
      if (input.kind !== 'update' || input.name !== 'quorate-1') return { operation };
      const failure = { message: 'apt failed to install the updates', log: 'dpkg: error: No space left on device' };
      return change({ state: 'failed', step: 'install', detail: null, failure });
    },
    end: () => finish('done'),
    resume: () => finish('done'),
    cancel: () => finish('canceled'),
    checkUpdates: async ({ name }) => ({
      hosts: name === undefined ? ['quorate-0', 'quorate-1', 'quorate-2'] : [name],
    }),
  };
};

export const fakeHostServices = () =>
  ({
    hostOperations: fakeHostOperations(),
    ...fakeDeviceServices(),
    hostDisks: fakeHostDisks(),
    clusterShutdown: fakeClusterShutdown(),
    hostNetworks: fakeHostNetworks(),
    hostReplacements: fakeHostReplacements(),
    storage: fakeReplicatedStorage(),
    hosts: {
      list: async () => ({ items: ['quorate-0', 'quorate-1', 'quorate-2'].map(getHost), lock: null }),
      get: async (name) => getHost(name),
      listUpdates: async (name) => ({ name, packages: getHost(name).report?.updates.pending ? PACKAGES : [] }),
    },
  }) satisfies Partial<ApiServices>;
