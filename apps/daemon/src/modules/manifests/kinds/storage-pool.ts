import { LOCAL_POOL } from '@quorate/core/api/pools';
import { findSettingsProblem, getPoolCapabilities } from '@quorate/core/compute/pool-types';
import { cephSecretContext } from '@quorate/core/compute/rbd';
import { createNodesStore } from '../../compute/definitions/node';
import { createPoolsStore } from '../../compute/definitions/pool';
import {
  describeMetadata,
  type Existing,
  fieldError,
  type KindHandler,
  type PlanContext,
  requireMutable,
} from '../kind-handler';

const LOCAL: Existing<'StoragePool'> = {
  name: LOCAL_POOL,
  labels: {},
  description: '',
  spec: { type: 'dir', shared: false },
  isBuiltIn: true,
  isImplicit: true,
};

/** The manifest handler for storage pools. Deleting a pool does not delete its contents. */
export const storagePoolHandler: KindHandler<'StoragePool'> = {
  readProcedure: 'pools.get',
  labelProcedure: 'resources.pools.update',
  uses: ['Node'],
  secretFields: ['ceph.secret'],
  list: async ({ etcd, resources, signal }) => {
    const [pools, nodes] = await Promise.all([
      createPoolsStore(resources).pools.read(signal),
      createNodesStore(etcd, resources).list(signal),
    ]);
    const described = pools.all().map((pool) => {
      const { place, isShared, ceph } = pool.value;
      // The record of a pool still lists the nodes that were removed from the cluster.
      const names = nodes.map(({ name }) => name).filter((name) => pool.value.nodes.includes(name));
      const spec = {
        type: place.type,
        path: place.path ?? '',
        ...(ceph && { ceph: { monitors: ceph.monitors, user: ceph.user } }),
        ...(names.length > 0 && { nodes: names }),
        shared: isShared,
      };
      return { ...describeMetadata(pool), spec };
    });
    return [LOCAL, ...described];
  },
  resolve: async ({ name, spec, current }, context) => {
    const problem = findSettingsProblem(spec);
    if (problem !== null) throw fieldError(['spec', problem.field], problem.message);
    const shared = spec.shared || getPoolCapabilities(spec).isAlwaysShared;
    const resolved = { ...spec, path: spec.path ?? current?.spec.path, shared };
    if (spec.nodes === undefined || spec.nodes.toSorted().join() === current?.spec.nodes?.toSorted().join())
      resolved.nodes = current?.spec.nodes;
    if (spec.ceph?.secret !== undefined && spec.ceph.secret === (await readCephSecret(name, context)))
      resolved.ceph = { monitors: spec.ceph.monitors, user: spec.ceph.user };
    return resolved;
  },
  references: ({ spec: { nodes = [] } }) =>
    nodes.map((name, index) => ({ kind: 'Node', name, path: ['spec', 'nodes', index] })),
  create: ({ name, spec }) => [{ procedure: 'pools.create', input: { name, ...spec } }],
  update: ({ name, spec: { nodes, ceph }, current, changes }) => {
    requireMutable(changes, current.isBuiltIn ? [] : ['nodes', 'ceph']);
    return [{ procedure: 'pools.edit', input: { name, nodes, ceph } }];
  },
  remove: ({ name }) => [{ procedure: 'pools.delete', input: { name, confirm: name } }],
};

/** Returns undefined for a caller who may not change the key, because a plan would let that caller test guesses. */
const readCephSecret = async (name: string, { clusterKey, isAllowed, resources, signal }: PlanContext) => {
  const encrypted = (await createPoolsStore(resources).pools.get(name, signal))?.value.encryptedSecret;
  if (encrypted === undefined || !(await isAllowed('pools.edit', name))) return undefined;
  return clusterKey()?.cipher.decrypt(encrypted, cephSecretContext(name)).toString();
};
