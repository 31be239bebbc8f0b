import type { Network } from '@quorate/core/api/networks';
import { DEFAULT_NETWORK, getNatAddresses, type NetworkPlan } from '@quorate/core/compute/network';
import { NetworkReportSchema } from '@quorate/core/compute/network-report';
import { NO_RULES } from '@quorate/core/compute/network-rules';
import { getOverlayNames } from '@quorate/core/compute/overlay';
import { AppError } from '@quorate/core/errors/app-error';
import { getOverlayFields } from '../../modules/compute/networks/describe';
import { planNetwork } from '../../modules/compute/networks/plan-network';
import { describeTopology, type ReportingNode } from '../../modules/compute/networks/topology';
import type { ApiServices } from '../../platform/rpc/services';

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

const buildNetwork = (plan: NetworkPlan, vms: Network['vms'] = []): Network => ({
  ...plan,
  ...getOverlayFields(plan),
  labels: {},
  description: '',
  dns: plan.type === 'overlay' ? [getNatAddresses(plan.cidr ?? '').dns] : (plan.dns ?? []),
  nodes: plan.bridge === null ? null : [0, 1, 2].map((index) => ({ node: `quorate-${index}`, hasBridge: index < 2 })),
  vms: vms.map((vm) => ({ ...vm, ...getOverlayNames(vm.name, { network: plan, mac: vm.mac }) })),
  rules: NO_RULES,
  ...(plan === DEFAULT_NETWORK
    ? { isBuiltIn: true, createdAt: null, createdBy: null }
    : { isBuiltIn: false, createdAt: new Date().toISOString(), createdBy: 'ada' }),
});

/**
 * Creates an in-memory networks service that uses the real `planNetwork`. `hasSampleData` adds a bridge and two VMs.
 */
export const fakeNetworks = (hasSampleData = false): ApiServices['networks'] => {
  const forwards = [{ protocol: 'tcp', hostPort: 8_081, guestPort: 80 } as const];
  const web = { name: 'web', node: 'quorate-0', mac: '52:54:3a:91:0c:7e', address: '10.92.0.3', forwards };
  const db = { name: 'db', node: 'quorate-1', mac: '52:54:c4:18:5b:02', address: null, forwards: [] };
  const office = { name: 'office', type: 'bridge', bridge: 'br0', cidr: null, gateway: null, range: null } as const;
  const networks = new Map(
    (hasSampleData
      ? [buildNetwork(DEFAULT_NETWORK, [web]), buildNetwork(office, [db])]
      : [buildNetwork(DEFAULT_NETWORK)]
    ).map((network) => [network.name, network]),
  );
  const get = async (name: string): Promise<Network> => {
    const network = networks.get(name);
    if (network === undefined) throw new AppError('NOT_FOUND', { message: `network ${name} does not exist` });
    return network;
  };
  return {
    get,
    topology: async (name) =>
      describeTopology(await get(name), { nodes: NODE_NAMES.map(buildNode), vms: [], balancers: [] }),
    list: async () => ({ networks: [...networks.values()] }),
    create: async (input) => {
      if (networks.has(input.name)) throw new AppError('IN_USE', { message: `network ${input.name} already exists` });
      networks.set(input.name, buildNetwork(planNetwork(input, [...networks.values()])));
      return get(input.name);
    },
    setRules: async ({ name, ...rules }) => {
      networks.set(name, { ...(await get(name)), rules });
      return get(name);
    },
    remove: async ({ name }) => {
      const { vms } = await get(name);
      if (vms.length > 0)
        throw new AppError('IN_USE', {
          message: `network ${name} is used by these VMs: ${vms.map((vm) => vm.name).join(', ')}`,
        });
      networks.delete(name);
      return { name };
    },
  };
};
