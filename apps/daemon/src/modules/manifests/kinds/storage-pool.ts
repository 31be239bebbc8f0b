import { getLabelFields } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { CEPH_POOL } from '@quorate/core/storage/ceph';
import { findSettingsProblem, getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import { nodeResource } from '../../resources/definitions/node';
import { getPoolSpec, poolResource } from '../../resources/definitions/pool';
import { getLocalPoolRecord, withCurrentNodes } from '../../storage/pools/deps';
import { createStorageStore } from '../../storage/replicated/store';
import { describeMetadata, fieldError, type KindHandler, type PlanContext, requireMutable } from '../kind-handler';
import { createStandardHandler } from './standard';

/** The replicated storage changes these fields of its pool, so an apply must not set them back. */
const MANAGED_FIELDS = ['nodes', 'ceph'] as const;

/** The manifest handler for storage pools. Deleting a pool does not delete its contents. */
export const storagePoolHandler: KindHandler<'StoragePool'> = {
  ...createStandardHandler(poolResource),
  uses: ['Node'],
  secretFields: ['ceph.secret'],
  list: async ({ etcd, resources, signal }) => {
    const [pools, nodes, storage] = await Promise.all([
      resources.of(poolResource).read(signal),
      resources.of(nodeResource).read(signal),
      createStorageStore(etcd).get('', { signal }),
    ]);
    const toCurrent = withCurrentNodes(nodes.all());
    const local = getLocalPoolRecord();
    return [
      { name: local.name, ...getLabelFields(), spec: getPoolSpec(local), isBuiltIn: true, isImplicit: true },
      ...pools.all().map((pool) => {
        const { ceph, place } = pool.value;
        const isManaged = storage !== null && ceph?.fsid === storage.value.fsid && place.path === CEPH_POOL;
        return { ...describeMetadata(pool), spec: getPoolSpec(toCurrent(pool.value)), isManaged };
      }),
    ];
  },
  toExport: ({ spec, isManaged }) => {
    const { nodes: _nodes, ceph: _ceph, ...unmanaged } = spec;
    return isManaged ? unmanaged : spec;
  },
  resolve: async ({ name, spec: declared, current }, context) => {
    const managedField = MANAGED_FIELDS.find((field) => current?.isManaged && declared[field] !== undefined);
    if (managedField !== undefined)
      throw fieldError(
        ['spec', managedField],
        `must not be set, because replicated storage manages storage pool ${name}`,
        advice`Remove the field. To add a host to the pool, use ${step('edit-pool')}.`,
      );
    const spec = current?.isManaged ? { ...declared, ceph: current.spec.ceph } : declared;
    const problem = findSettingsProblem(spec);
    if (problem !== null) {
      const mayBeManaged = current === undefined && spec.ceph === undefined && spec.path === CEPH_POOL;
      const hint = advice`For the pool of replicated storage, first run ${step('enable-storage')} or ${step('enable-storage', null, '--attach')}.`;
      throw fieldError(['spec', problem.field], problem.message, mayBeManaged ? hint : '');
    }
    const shared = spec.shared || getPoolCapabilities(spec).isAlwaysShared;
    const rival = [...context.desired('StoragePool').values()].find((pool) => pool.spec.default && pool.name !== name);
    if (spec.default && rival !== undefined)
      throw fieldError(
        ['spec', 'default'],
        `must not be true, because ${rival.name} is also declared as the default pool`,
      );
    const isDefault = spec.default ?? current?.spec.default;
    const resolved = { ...spec, path: spec.path ?? current?.spec.path, shared, default: isDefault || undefined };
    if (spec.nodes === undefined || spec.nodes.toSorted().join() === current?.spec.nodes?.toSorted().join())
      resolved.nodes = current?.spec.nodes;
    if (spec.ceph?.secret !== undefined && spec.ceph.secret === (await readCephSecret(name, context)))
      resolved.ceph = { monitors: spec.ceph.monitors, user: spec.ceph.user };
    return resolved;
  },
  references: ({ spec: { nodes = [] } }) =>
    nodes.map((name, index) => ({ kind: 'Node', name, path: ['spec', 'nodes', index] })),
  update: ({ name, spec: { nodes, ceph, default: isDefault = false }, current, changes }) => {
    requireMutable(changes, current.isBuiltIn ? [] : ['nodes', 'ceph', 'default']);
    const changed = changes.map(({ path }) => path[1]);
    // An unchanged `default` is not sent, because another document may take it over.
    const spec = {
      ...(changed.some((field) => field !== 'default') && { nodes, ceph }),
      ...(changed.includes('default') && { default: isDefault }),
    };
    return [{ procedure: 'pools.update', input: { name, spec } }];
  },
  remove: ({ name, isManaged }) => (isManaged ? [] : [{ procedure: 'pools.delete', input: { name, confirm: name } }]),
};

/** Returns undefined for a caller who may not change the key, because a plan would let that caller test guesses. */
const readCephSecret = async (name: string, { clusterKey, isAllowed, resources, signal }: PlanContext) => {
  const encrypted = (await resources.of(poolResource).get(name, signal))?.value.encryptedSecret;
  if (encrypted === undefined || !(await isAllowed('pools.update', name))) return undefined;
  return clusterKey()?.cipher.decrypt(encrypted, cephSecretContext(name)).toString();
};
