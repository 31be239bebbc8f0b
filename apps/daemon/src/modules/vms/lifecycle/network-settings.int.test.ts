/** Tests how the current state of a VM's networks affects its placement and its warnings, with real etcd and fake nodes. */
import { UpdateVmInputSchema, vmKind } from '@quorate/core/api/vms';
import { DEFAULT_NETWORK, type NetworkPlan } from '@quorate/core/networks/network';
import { PROXY_BLOCK_COUNT } from '@quorate/core/networks/overlay-addresses';
import { NetworkConfigSchema } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVniStore } from '../../networks/assignments';
import { createClaimsStore } from '../leases/claims-store';
import { fakeNode, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const CONTEXT = { actor: { name: 'ada' }, signal };
const POLL = { timeout: 20_000 };
const LAN: NetworkPlan = { ...DEFAULT_NETWORK, name: 'lan', type: 'bridge', bridge: 'br0' };

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.226' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

/** Starts two nodes. The bridge has an MTU of 1500 on n1, and of 1400 on n2. */
const startCluster = (networks: readonly NetworkPlan[]) => {
  const n1 = fakeNode('n1');
  const n2 = fakeNode('n2');
  const replica = startReplica(server.client, {
    nodes: [n1, n2],
    networks: {
      places: async () => networks,
      planNics: async ({ requests }) =>
        requests.map(({ network }, slot) => ({
          network: NetworkConfigSchema.parse(networks.find(({ name }) => name === network)),
          ...{ mac: `52:54:00:00:00:0${slot}`, address: null, forwards: [] },
        })),
      getBridges: async (node) => ({
        bridges: ['br0'],
        details: [{ name: 'br0', mtu: node === 'n1' ? 1_500 : 1_400, isVlanAware: false }],
      }),
    },
  });
  const create = async (spec: object) => {
    const input = { metadata: { name: 'web' }, spec: { pool: 'nas', node: 'n1', ...spec } };
    const task = await replica.vms.create(vmKind.createSchema.parse(input), CONTEXT);
    await expect.poll(async () => (await replica.jobs.show(task.jobId, signal)).phase, POLL).toBe('succeeded');
    return task;
  };
  return { replica, n1, n2, create };
};

it('fails over with the current MTU of a network', async () => {
  const networks = [LAN];
  const { replica, n1, n2, create } = startCluster(networks);
  await create({ ha: true, nics: [{ network: 'lan' }] });
  networks[0] = { ...LAN, mtu: 1_400 };
  const failure = await replica.vms.simulateFailure({ nodes: ['n1'], replicas: [], isQuorumLost: false }, signal);
  expect(failure.vms).toMatchObject([{ restartsOn: 'n2' }]);
  n1.isAlive = false;
  const [id = ''] = n1.vms.keys();
  await server.client.leaseRevoke((await createClaimsStore(server.client).get(id, signal))?.lease ?? 0n);
  await expect.poll(() => n2.vms.get(id), POLL).toMatchObject({ spec: { nics: [{ network: { mtu: 1_400 } }] } });
});

it('migrates a VM with the current MTU of a network only if the VM is stopped', async () => {
  const networks = [LAN];
  const { replica, create } = startCluster(networks);
  await create({ nics: [{ network: 'lan' }] });
  networks[0] = { ...LAN, mtu: 1_400 };
  const plan = () => replica.vms.planMigration({ name: 'web' }, signal);
  await expect(plan()).rejects.toThrow('requires 1500');
  await replica.vms.stop({ name: 'web', force: true }, CONTEXT);
  await expect.poll(plan, POLL).toMatchObject({ to: 'n2' });
});

it('accepts a larger MTU for a VM only if the bridge of its node allows that MTU', async () => {
  const networks = [{ ...LAN, mtu: 1_300 }];
  const { replica, n2, create } = startCluster(networks);
  const web = { name: 'web' };
  const nics = [{ network: 'lan' }];
  await create({ node: 'n2', nics });
  const getVm = () => [...n2.vms.values()][0];

  networks[0] = { ...LAN, mtu: 1_500 };
  const rejection = { code: 'NODE_UNSCHEDULABLE', message: expect.stringContaining('requires 1500') };
  await expect(replica.vms.reboot(web, CONTEXT)).rejects.toMatchObject(rejection);
  await expect(replica.vms.start(web, CONTEXT)).rejects.toMatchObject(rejection);
  const edit = UpdateVmInputSchema.parse({ ...web, spec: { nics } });
  await expect(replica.vms.update(edit, CONTEXT)).rejects.toMatchObject(rejection);
  expect(getVm()).toMatchObject({ state: 'running', spec: { nics: [{ network: { mtu: 1_300 } }] } });

  networks[0] = { ...LAN, mtu: 1_400 };
  await expect(replica.vms.reboot(web, CONTEXT)).resolves.toHaveProperty('jobId');
});

it('warns about networks that share their proxy addresses', async () => {
  const vnis = new Map(Object.entries({ front: 1, back: 2, late: 1 + PROXY_BLOCK_COUNT }));
  await server.client.txn(createVniStore(createResources({ etcd: server.client }), () => undefined).replace(vnis));
  const { replica, create } = startCluster([...vnis.keys()].map((name) => ({ ...DEFAULT_NETWORK, name })));
  const toNics = (...names: string[]) => names.map((network) => ({ network }));
  const edit = (...names: string[]) =>
    replica.vms.update(UpdateVmInputSchema.parse({ name: 'web', spec: { nics: toNics(...names) } }), CONTEXT);
  const warning = { code: 'SHARED_PROXY_ADDRESSES', message: expect.stringContaining('networks front and late,') };
  expect((await create({ nics: toNics('front', 'late'), powerState: 'stopped' })).warnings).toContainEqual(warning);
  expect((await edit('front', 'back')).warnings).toBeUndefined();
  expect((await edit('front', 'back', 'late')).warnings).toEqual([warning]);
});
