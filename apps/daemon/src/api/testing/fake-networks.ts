import { type Network, networkKind } from '@quorate/core/api/networks';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { NetworkReportSchema } from '@quorate/core/networks/network-report';
import { getOverlayNames } from '@quorate/core/networks/overlay';
import { getAddressing } from '../../modules/networks/describe';
import { planNetwork, planNetworkSettings } from '../../modules/networks/plan-network';
import { describeTopology, type ReportingNode } from '../../modules/networks/topology';
import { getNetworkSpec, type NetworkWithRules, omitEmptyRules } from '../../modules/resources/definitions/network';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

const NODE_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];

const buildNode = (name: string, position: number): ReportingNode => {
  const index = position + 1;
  const identity = {
    publicKey: Buffer.alloc(32, index).toString('base64'),
    endpoint: { host: `192.0.2.${index}`, port: 51_820 },
  };
  const probes = NODE_NAMES.filter((node) => node !== name).map((node) => ({ node, result: 'ok' }));
  const report = NetworkReportSchema.parse({ mode: 'kernel', identity, probes });
  return { name, isAlive: true, overlay: { index, identity, generation: 1 }, report };
};

const describe = (network: NetworkWithRules, vms: Network['status']['vms'] = []) => ({
  spec: getNetworkSpec(network),
  status: {
    ...getAddressing(network),
    nodes: network.bridge === null ? null : NODE_NAMES.map((node, index) => ({ node, hasBridge: index < 2 })),
    vms: vms.map((vm) => ({ ...vm, ...getOverlayNames(vm.name, { network, mac: vm.mac }) })),
  },
});

const toSubnet = ({ metadata, spec: { cidr, bridge } }: Network) => ({
  name: metadata.fullName,
  project: metadata.project,
  cidr: cidr ?? null,
  bridge: bridge ?? null,
});

/**
 * Creates an in-memory networks service that uses the real `planNetwork`. `hasSampleData` adds a bridge and two VMs.
 */
export const fakeNetworks = (hasSampleData = false): ApiServices['networks'] => {
  const forwards = [{ protocol: 'tcp', hostPort: 8_081, guestPort: 80 } as const];
  const web = { name: 'web', node: 'quorate-0', mac: '52:54:3a:91:0c:7e', address: '10.92.0.3', forwards };
  const db = { name: 'db', node: 'quorate-1', mac: '52:54:c4:18:5b:02', address: null, forwards: [] };
  const office = {
    name: 'office',
    project: 'default',
    type: 'bridge',
    bridge: 'br0',
    cidr: null,
    gateway: null,
    range: null,
  } as const;
  const builtIn = { name: DEFAULT_NETWORK.name, isBuiltIn: true, createdAt: null, createdBy: null } as const;
  const initial = [buildResource(networkKind, builtIn, describe(DEFAULT_NETWORK, hasSampleData ? [web] : []))];
  if (hasSampleData)
    initial.push(buildResource(networkKind, { name: office.name, createdBy: 'ada' }, describe(office, [db])));
  const listNetworks = (): Network[] => networks.all();
  const networks = createFakeResources(networkKind, {
    initial,
    describe: ({ name, project, spec }, current) =>
      current === undefined
        ? describe({ ...planNetwork({ ...spec, name, project }, listNetworks().map(toSubnet)), rules: spec.rules })
        : describe(
            {
              ...planNetworkSettings(planNetwork({ ...current.spec, name, project }, []), spec),
              rules: omitEmptyRules(spec.rules ?? current.spec.rules),
            },
            current.status.vms,
          ),
  });
  return {
    ...networks.service,
    topology: async (name) =>
      describeTopology(networks.get(name), { nodes: NODE_NAMES.map(buildNode), vms: [], balancers: [] }),
    delete: async (input, mutation) => {
      const users = networks.get(input.name).status.vms.map(({ name }) => name);
      if (users.length > 0)
        throw new AppError('IN_USE', { message: `network ${input.name} is used by these VMs: ${users.join(', ')}` });
      return networks.service.delete(input, mutation);
    },
  };
};
