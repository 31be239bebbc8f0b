/** Starts a fleet: real replicas, simulated nodes that share one storage pool, and running HA VMs. */
import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { nodeKind } from '@quorate/core/api/nodes';
import { toBytes } from '@quorate/core/resources/size';
import type { VmSpec } from '@quorate/core/vms/vm';
import { log } from '../bench-jobs/report';
import { hasWholeLoopback } from '../harness/addresses';
import { type Cluster, createCluster } from '../harness/cluster';
import { etcdctlFlags } from '../harness/etcdctl';
import { type HttpRequest, parseJsonBody } from '../harness/http';
import { childEnv, testDir } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { toNewVm } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { loadSimulator, type SimulatedNode } from './simulator';

export type FleetSize = { readonly nodes: number; readonly vmsPerNode: number };
export type Fleet = {
  readonly cluster: Cluster;
  readonly nodes: readonly SimulatedNode[];
  /** The number of VMs that fit into the memory of one node. */
  readonly vmCapacity: number;
  /** Calls the REST API of the first replica, and returns the response body. Throws if the call fails. */
  readonly api: (method: HttpRequest['method'], url: string, body?: object) => Promise<unknown>;
};
type FleetOptions = FleetSize & {
  readonly replicas: number;
  /** The number of VMs that the measurement creates. */
  readonly extraVms: number;
  /** Gives the VMs labels, several networks, security groups and load balancers. */
  readonly hasNetworks?: boolean;
  readonly config?: Parameters<typeof createCluster>[0]['config'];
};
/** The fields of a stored VM record that differ between VMs. */
type VmRecord = { readonly spec: VmSpec; readonly node: string };

export const VM_MEMORY = '1GiB';
/** The default of `node.lease`. */
export const LEASE_SECONDS = 30;
/** The scheduler reserves this much of each node's memory for the host. */
const RESERVED_BYTES = 2 ** 29;
/** The third octet of the replicas' IP addresses. */
const BLOCK = 42;
const JOINS_AT_ONCE = 4;
const VMS_PER_TRANSACTION = 200;
/** Every tenth VM is in one of this many networks, and the others are in `default`. */
const EXTRA_NETWORKS = 10;
/** Each VM has the label `shard`, with one of this many values. */
const SHARDS = 50;

/** Starts a fleet, runs `measure`, and stops the fleet. */
export const withFleet = async <T>(options: FleetOptions, measure: (fleet: Fleet) => Promise<T>): Promise<T> => {
  const cluster = await createCluster({
    dir: testDir('bench-fleet'),
    count: options.replicas,
    founders: options.replicas,
    block: BLOCK,
    ...(options.config && { config: options.config }),
    wholeLoopback: await hasWholeLoopback(),
  });
  const stopNodes = new AbortController();
  try {
    const replica = await cluster.bootstrap();
    const token = cluster.adminToken();
    const api: Fleet['api'] = async (method, url, body) => {
      const response = await replica.call({ method, path: url, token, body, timeoutMs: 90_000 });
      if (response.status >= 300) throw new Error(`${method} ${url} returned ${response.status}: ${response.text}`);
      return parseJsonBody(response);
    };
    // The nodes have just enough memory to lose one of them, so that a placement error exceeds a node's capacity.
    const vmCapacity = Math.ceil((options.nodes * options.vmsPerNode + options.extraVms) / (options.nodes - 1));
    const nodes = await step('nodes joined', () => joinNodes({ cluster, api, vmCapacity }, options, stopNodes.signal));
    const fleet = { cluster, api, vmCapacity, nodes };
    const spec = { path: '/srv/shared', shared: true, nodes: nodes.map(({ name }) => name) };
    await step('pool created', () => api('POST', '/v1/pools', { metadata: { name: 'shared' }, spec }));
    if (options.hasNetworks) await step('networks created', () => createNetworks(fleet));
    await step('VMs started', () => populate(fleet, options));
    return await measure(fleet);
  } catch (error) {
    log(cluster.logs(30));
    throw error;
  } finally {
    stopNodes.abort();
    await cluster.close();
  }
};

/** Runs one step of the benchmark and prints its duration. */
export const step = async <T>(label: string, run: () => Promise<T>): Promise<T> => {
  const startedAtMs = performance.now();
  const result = await run();
  log(`  ${label} (${((performance.now() - startedAtMs) / 1_000).toFixed(1)} s)`);
  return result;
};

const joinNodes = async (
  { cluster, api, vmCapacity }: Omit<Fleet, 'nodes'>,
  { nodes: count }: FleetSize,
  signal: AbortSignal,
): Promise<SimulatedNode[]> => {
  await waitFor(() => api('GET', '/v1/nodes'), { description: 'the API to accept its token', timeoutMs: 30_000 });
  const joinToken = await api('POST', '/v1/nodes/join-tokens', { kind: 'node', maxUses: count });
  const startNode = await loadSimulator(CreateJoinTokenOutputSchema.parse(joinToken).invitation, signal);
  const nodes: SimulatedNode[] = [];
  const indexes = Array.from({ length: count }).keys();
  const joinRemaining = async (): Promise<void> => {
    for (const index of indexes) {
      const name = `node-${index}`;
      const address = `10.200.${index >> 7}.${1 + (index & 127)}/16`;
      const memoryBytes = vmCapacity * toBytes(VM_MEMORY) + RESERVED_BYTES;
      nodes[index] = await startNode({ name, dir: path.join(cluster.dir, name), address, memoryBytes });
    }
  };
  await Promise.all(Array.from({ length: JOINS_AT_ONCE }, joinRemaining));
  const areReady = async () =>
    nodeKind.listSchema.parse(await api('GET', '/v1/nodes')).items.every(({ status }) => status.state === 'ready');
  await waitFor(areReady, { description: 'all nodes to be ready', timeoutMs: 120_000, everyMs: 500 });
  return nodes;
};

/** Returns the spec of the security group that applies to all VMs. */
export const toFleetGroup = (port: number) => ({
  selector: '',
  inbound: [{ protocol: 'tcp', ports: [String(port)], peer: { type: 'selector', selector: 'shard' } }],
});

/** The network `default` has a published load balancer, and each other network has an internal one. */
const createNetworks = async ({ api }: Fleet): Promise<void> => {
  const create = (plural: string, name: string, spec: object) =>
    api('POST', `/v1/${plural}`, { metadata: { name }, spec });
  await create('security-groups', 'all', toFleetGroup(80));
  await create('load-balancers', 'public', { selector: 'shard=1', port: 80, published: { port: 30_080 } });
  for (let index = 0; index < EXTRA_NETWORKS; index += 1) {
    const inbound = [{ protocol: 'any', peer: { type: 'selector', selector: `shard=${index + 1}` } }];
    await create('networks', `net-${index}`, { cidr: '10.92.0.0/16' });
    await create('security-groups', `shard-${index}`, { selector: `shard=${index}`, inbound });
    await create('load-balancers', `lb-${index}`, { network: `net-${index}`, selector: 'shard', port: 80 });
  }
};

/**
 * Creates one HA VM through the API, and writes copies of its record directly to etcd, which is much faster than
 * creating each VM. The nodes then acquire the leases of the copies as usual.
 */
const populate = async ({ api, cluster, nodes }: Fleet, { vmsPerNode, hasNetworks }: FleetOptions): Promise<void> => {
  const etcdctl = async (args: readonly string[], stdin?: string) => {
    const command = ['etcdctl', ...etcdctlFlags(cluster.replica(0)), '--command-timeout=60s', ...args];
    const result = await runCommand(command, { env: childEnv(), stdin, timeoutMs: 60_000 });
    expectSuccess('etcdctl', result);
    return result.stdout;
  };
  await api('POST', '/v1/vms', toNewVm('model', { ha: true, memory: VM_MEMORY }));
  const isRunning = () => nodes.some((node) => node.listRunning().length > 0);
  await waitFor(isRunning, { description: 'the first VM to start', timeoutMs: 60_000 });
  const keys = (await etcdctl(['get', '--prefix', '--keys-only', '/'])).split('\n');
  const keyPrefix = keys.find((key) => key.endsWith('/compute/vms/model'))?.slice(0, -'model'.length);
  const model = JSON.parse(await etcdctl(['get', '--print-value-only', `${keyPrefix}model`])) as VmRecord;

  const nodesPerTransaction = Math.ceil(VMS_PER_TRANSACTION / vmsPerNode);
  for (let first = 0; first < nodes.length; first += nodesPerTransaction) {
    const batch = nodes.slice(first, first + nodesPerTransaction).map((node, offset) => {
      const records = Array.from({ length: vmsPerNode - node.listRunning().length }, (_, index) => {
        // Consecutive names are on different nodes, as the scheduler would place them.
        const number = index * nodes.length + first + offset;
        const isInExtraNetwork = hasNetworks && number % 10 === 0;
        const spec = copySpec(
          model.spec,
          number,
          isInExtraNetwork ? `net-${(number / 10) % EXTRA_NETWORKS}` : 'default',
        );
        const metadata = hasNetworks ? { labels: { shard: String(number % SHARDS) } } : undefined;
        return { ...model, metadata, spec, node: node.name, task: null };
      });
      const specs = records.map(({ spec }) => spec);
      return { records, start: node.prepareVms(specs) };
    });
    const puts = batch
      .flatMap(({ records }) => records)
      .map((record) => `put ${keyPrefix}${record.spec.name} ${JSON.stringify(JSON.stringify(record))}\n`);
    await etcdctl(['txn'], `\n${puts.join('')}\n\n`);
    await Promise.all(batch.map(({ start }) => start()));
  }
};

/** Returns a copy of a spec with the ID, name, volumes and addresses of the VM with this number. */
const copySpec = (model: VmSpec, number: number, network: string): VmSpec => {
  const name = `vm-${String(number).padStart(5, '0')}`;
  const macSuffix = number.toString(16).padStart(4, '0').replace(/../, '$&:');
  const address = `10.92.${1 + Math.floor(number / 250)}.${1 + (number % 250)}`;
  return {
    ...model,
    id: randomUUID(),
    name,
    disks: model.disks.map((disk) => ({ ...disk, volume: { ...disk.volume, name: `${name}-disk0.qcow2` } })),
    seed: model.seed && { ...model.seed, name: `${name}-seed.img` },
    nics: model.nics.map((nic) => ({
      ...nic,
      network: { ...nic.network, name: network },
      mac: `52:54:00:00:${macSuffix}`,
      address,
    })),
  };
};
