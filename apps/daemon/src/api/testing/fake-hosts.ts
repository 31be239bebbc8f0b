/** Fake services of the hosts module, for a cluster whose hosts, except quorate-2, have pending updates. */

import { exampleHostReport } from '@quorate/core/api/example-host-report';
import { HOST_STEPS, type HostStep, nameHostOperation } from '@quorate/core/api/host-operations';
import type { Host } from '@quorate/core/api/hosts';
import type { Task } from '@quorate/core/api/tasks';
import { findHostWarnings } from '@quorate/core/hosts/safety';
import type { PackageUpdate } from '@quorate/core/hosts/updates';
import { capitalize } from '@quorate/core/text/format';
import { downtimeError, listUnconfirmed } from '@quorate/core/vms/downtime';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeClusterShutdown } from './fake-cluster-shutdown';
import { fakeDeviceServices } from './fake-devices';
import { FAKE_SYSTEM_MIRROR, fakeHostDisks } from './fake-host-disks';
import { fakeHostNetworks } from './fake-host-networks';
import { fakeHostReplacements } from './fake-host-replacements';
import { type AddTask, toFakeSteps } from './fake-operations';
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
const fakeHostOperations = (addTask: AddTask): ApiServices['hostOperations'] => {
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
    start: async (input, { signal }) => {
      const { hosts } = await plan(input, signal);
      const unconfirmed = listUnconfirmed(
        hosts.flatMap(({ vms }) => vms),
        input.confirmed,
      );
      if (unconfirmed.length > 0) throw downtimeError(unconfirmed);
      const { kind, name, version } = input;
      const subject = { type: 'host', name: hosts[0]?.name ?? '' } as const;
      const add = (step: HostStep, fields: Partial<Task>) =>
        addTask({
          kind: `host.${kind}`,
          title: capitalize(nameHostOperation({ kind, hosts })),
          subject,
          steps: toFakeSteps(HOST_STEPS[step]),
          state: 'running',
          ...fields,
        });
      if (kind === 'upgrade') return add('install-quorate', { detail: `Unpacking quorate (${version})` });
      if (kind === 'maintenance') return add('hold', { state: 'paused', detail: 'the host can be shut down' });
      if (kind !== 'update' || name !== 'quorate-1')
        return add('drain', { detail: 'waiting for 1 VM to leave the host' });
      const failure = {
        code: 'OPERATION_FAILED',
        message: 'apt failed to install the updates',
        hint: null,
        log: 'dpkg: error: No space left on device',
      };
      return add('install', { state: 'stopped', failure });
    },
    endMaintenance: async (name) => ({ name, task: null }),
    checkUpdates: async ({ name }) => ({
      hosts: name === undefined ? ['quorate-0', 'quorate-1', 'quorate-2'] : [name],
    }),
  };
};

export const fakeHostServices = (addTask: AddTask) =>
  ({
    hostOperations: fakeHostOperations(addTask),
    ...fakeDeviceServices(),
    hostRemoval: {
      plan: async (name) => ({ name, blockers: [], consequences: [], needsForce: false, losses: [] }),
      remove: async ({ name }) => ({ name, removedVms: [] }),
    },
    hostDisks: fakeHostDisks(),
    clusterShutdown: fakeClusterShutdown(addTask),
    hostNetworks: fakeHostNetworks(addTask),
    hostReplacements: fakeHostReplacements(addTask),
    storage: fakeReplicatedStorage(addTask),
    hosts: {
      list: async () => ({ items: ['quorate-0', 'quorate-1', 'quorate-2'].map(getHost) }),
      get: async (name) => getHost(name),
      getNetwork: async (name) => exampleHostReport(name).network,
      listUpdates: async (name) => ({ name, packages: getHost(name).report?.updates.pending ? PACKAGES : [] }),
    },
  }) satisfies Partial<ApiServices>;
