/** Verifies the connection settings of Ceph RBD pools, encrypts their keys, and gives the keys to the pools' nodes. */

import { isDeepStrictEqual } from 'node:util';
import { poolKind } from '@quorate/core/api/pools';
import { AppError } from '@quorate/core/errors/app-error';
import { type Endpoints, listPorts } from '@quorate/core/networks/network-rules';
import { preferTrusted } from '@quorate/core/nodes/node-trust';
import {
  type CephConnection,
  cephConnectionRequest,
  cephDaemonsCall,
  cephSecretContext,
  testRbdPoolCall,
} from '@quorate/core/storage/rbd';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { Resource } from '../../../platform/resources/resource-store';
import { commit } from '../../../platform/store/txn';
import { notFoundError } from '../../resources/api/writer';
import type { PoolRecord } from '../../resources/definitions/pool';
import type { DriverFields, PoolController, PoolSettings } from './controller';
import { formatNames, listPools, type PoolsDeps } from './deps';
import { unmarkPool, withNodeName } from './probe';

type RbdPool = Pick<PoolRecord, 'place' | 'nodes'> & DriverFields;

const TEST_TIMEOUT_MS = 25_000;
const DISCOVER_EVERY_MS = 60_000;

const requireCipher = ({ clusterKey }: PoolsDeps) => {
  const key = clusterKey();
  if (key !== null) return key.cipher;
  throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key' });
};

/** Returns a pool's stored settings, with the given changes. */
const resolveConnection = (deps: PoolsDeps, pool: RbdPool, changes: PoolSettings['ceph'] = {}): CephConnection => ({
  monitors: changes.monitors ?? pool.ceph?.monitors ?? [],
  user: changes.user ?? pool.ceph?.user ?? '',
  secret:
    changes.secret ??
    requireCipher(deps)
      .decrypt(pool.encryptedSecret ?? '', cephSecretContext(pool.place.name))
      .toString(),
});

/** Registers the request with which a node fetches the key of one of its pools. */
export const serveCephConnections = (deps: PoolsDeps): void =>
  deps.links.handle(cephConnectionRequest, async ({ pool: name }, { node, signal }) => {
    const pool = (await deps.store.pools.get(name, deps.gate.pass(signal)))?.value;
    if (pool?.ceph === undefined || !pool.nodes.includes(node)) throw notFoundError(poolKind, name);
    return { ...resolveConnection(deps, pool), ...(await deps.readHostKey({ pool, node }, signal)) };
  });

/** Returns the nodes among `names` that may report Ceph's daemons, which are then blocked for all guests. */
const listReporters = async (deps: PoolsDeps, names: readonly string[], signal: AbortSignal): Promise<string[]> =>
  preferTrusted((await deps.nodes(signal)).filter(({ name }) => names.includes(name))).map(({ name }) => name);

/** Keeps `cephDaemons` of each RBD pool current, so that new Ceph hosts are protected from guests. */
const startCephDiscovery = (deps: PoolsDeps): void => {
  const { clock, links, logger, signal, store } = deps;
  let round = 0;
  const discover = async ({ value, modRevision }: Resource<PoolRecord>): Promise<void> => {
    if (value.ceph === undefined) return;
    const reporters = await listReporters(deps, value.nodes, signal);
    const nodes = links.connectedNodes().filter((name) => reporters.includes(name));
    // The nodes take turns, because one of them may be unable to reach Ceph.
    const node = nodes[round % nodes.length];
    if (node === undefined) return;
    const options = { signal: withTimeout(signal, TEST_TIMEOUT_MS) };
    const cephDaemons = await links.call({ node, call: cephDaemonsCall }, { pool: value.place }, options);
    if (isDeepStrictEqual(cephDaemons, value.cephDaemons)) return;
    const compares = [store.pools.unchanged(value.place.name, modRevision)];
    await commit(deps, { compares, then: [store.pools.put({ ...value, cephDaemons })] }, options);
  };
  const run = (): Promise<unknown> => {
    round += 1;
    return Promise.all(store.pools.cache.all().map(discover));
  };
  const everyMs = DISCOVER_EVERY_MS;
  runLoop({
    name: 'ceph-discovery',
    everyMs,
    backoff: { baseMs: everyMs, maxMs: everyMs },
    clock,
    logger,
    signal,
    run,
  });
};

/**
 * Tests a new or changed RBD pool on `nodes`, and returns the fields for its record. The nodes store nothing.
 *
 * @throws AppError `POOL_UNUSABLE`, `NODE_UNREACHABLE`, `CLUSTER_KEY_MISSING`, or `CONFLICT` if the settings lead to
 *   another Ceph cluster, or if another storage pool uses the same Ceph pool.
 */
export const verifyRbdPool = async (
  deps: PoolsDeps,
  { changes, ...pool }: RbdPool & { readonly changes: PoolSettings['ceph'] },
  signal: AbortSignal,
): Promise<DriverFields> => {
  const { place, nodes } = pool;
  const connection = resolveConnection(deps, pool, changes);
  const options = { signal: withTimeout(signal, TEST_TIMEOUT_MS) };
  const test = async (node: string) => {
    const own = { ...connection, ...(await deps.readHostKey({ pool, node }, signal)) };
    return deps.links.call({ node, call: testRbdPoolCall }, { pool: place, connection: own }, options);
  };
  const results = await Promise.all(nodes.map((node) => withNodeName(node, test(node))));
  const fsid = pool.ceph?.fsid ?? results[0]?.fsid ?? '';
  const strayNodes = nodes.filter((_, index) => results[index]?.fsid !== fsid);
  if (strayNodes.length > 0)
    throw new AppError('CONFLICT', {
      message: `on ${formatNames(strayNodes)}, the monitors do not belong to the pool's Ceph cluster ${fsid}`,
      hint: 'Check the addresses of the monitors. To use another Ceph cluster, create another storage pool.',
    });
  const duplicate = (await listPools(deps, signal)).find(
    (other) => other.place.name !== place.name && other.place.path === place.path && other.ceph?.fsid === fsid,
  );
  if (duplicate !== undefined)
    throw new AppError('CONFLICT', {
      message: `Ceph pool ${place.path} is already used by storage pool ${duplicate.place.name}`,
      hint: 'Choose another Ceph pool or an RBD namespace.',
    });
  const { secret, ...settings } = connection;
  const [reporter = ''] = await listReporters(deps, nodes, signal);
  return {
    ceph: { fsid, ...settings },
    // A change may have tested only an untrusted node, so the discovery updates an existing pool.
    cephDaemons: pool.cephDaemons ?? results[nodes.indexOf(reporter)]?.daemons,
    encryptedSecret: requireCipher(deps).encrypt(secret, cephSecretContext(place.name)),
  };
};

/**
 * Ceph's default ports are always included, because an OSD or a manager takes another port when it restarts
 * (`ms_bind_port_min` to `ms_bind_port_max`).
 */
const listEndpoints = ({ ceph, cephDaemons }: PoolRecord): Endpoints[] => {
  const hosts = new Set(cephDaemons?.hosts);
  const ports = new Set([3_300, 6_789, ...listPorts('6800-7568'), ...(cephDaemons?.ports ?? [])]);
  for (const monitor of ceph?.monitors.filter((address) => !address.startsWith('[')) ?? []) {
    const [host = '', port = ''] = monitor.split(':');
    hosts.add(host);
    for (const number of listPorts(port)) ports.add(number);
  }
  return [{ service: 'ceph', hosts: [...hosts], ports: [...ports] }];
};

export const RBD_CONTROLLER: PoolController = {
  start: (deps) => {
    serveCephConnections(deps);
    startCephDiscovery(deps);
  },
  describe: ({ place, nodes }) => `Ceph pool ${place.path} on ${formatNames(nodes)}`,
  listEndpoints,
  create: async (deps, { place, nodes, ceph, settings }, signal) => ({
    supportsLocks: null,
    ...(await verifyRbdPool(deps, { place, nodes, ceph, changes: settings.ceph }, signal)),
  }),
  edit: async (deps, { record: before, nodes, settings, testedNode }, signal) => {
    // A node that is down must not prevent the replacement of a key. It fetches the new key when it returns.
    const connected = deps.links.connectedNodes();
    const available = nodes.filter((node) => connected.includes(node) || !before.nodes.includes(node));
    const tested = testedNode === undefined ? available : [testedNode];
    const request = { ...before, nodes: tested.length > 0 ? tested : nodes, changes: settings.ceph };
    return { supportsLocks: null, ...(await verifyRbdPool(deps, request, signal)) };
  },
  releaseNodes: (deps, { place }, nodes) => unmarkPool(deps, { pool: place, nodes }),
  testNode: async (deps, { record, node }, signal) =>
    void (await verifyRbdPool(deps, { ...record, nodes: [node], changes: {} }, signal)),
  reconnect: async () => ({ supportsLocks: null }),
};
