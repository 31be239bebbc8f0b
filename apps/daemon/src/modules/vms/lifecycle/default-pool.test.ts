import type { VmRequestSpec } from '@quorate/core/api/vm-spec';
import { buildNode, X86_CAPABILITIES } from '@quorate/core/placement/testing/placement-cluster';
import { NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import { expect, it } from 'vitest';
import type { KnownPool } from '../../storage/pools/deps';
import { applyDefaultPool } from './default-pool';

const buildPool = (name: string, isShared: boolean): KnownPool => ({
  place: { name, type: 'dir', path: `/srv/${name}` },
  nodes: ['n1'],
  isShared,
  supportsLocks: null,
});
const POOLS = [buildPool('fast', false), buildPool('nas', true), buildPool('unsafe', true)];
/** The only node of the pools is down, which must not change any result. */
const nodes = [
  buildNode('n1', { capabilities: X86_CAPABILITIES, state: 'not-ready' }),
  buildNode('n2', { capabilities: [...X86_CAPABILITIES, 'tpm'], labels: { gpu: 'yes' } }),
];

const apply = (
  request: VmRequestSpec,
  defaultName: string | null,
  vm: Partial<Parameters<typeof applyDefaultPool>[1]> = {},
) =>
  applyDefaultPool(request, {
    cluster: { nodes, pools: POOLS.map((pool) => ({ ...pool, isDefault: pool.place.name === defaultName })) },
    limits: { pools: ['*'] },
    settings: {},
    findHaProblem: async ({ place }) => (place.name === 'unsafe' ? 'it is a soft mount' : null),
    ...vm,
  });

it.each<[string, VmRequestSpec, boolean]>([
  ['nas', {}, true],
  ['nas', { node: 'n1', disks: [{}, { pool: 'nas' }] }, true],
  ['nas', { ha: true }, true],
  ['nas', { ha: false }, false],
  ['nas', { disks: [{}, { pool: 'fast' }] }, false],
  ['fast', {}, false],
  ['unsafe', {}, false],
])('uses the default pool %s for %j, and sets ha to %s', async (pool, request, ha) => {
  expect(await apply(request, pool)).toEqual({ ...request, pool, ha });
});

it.each<[string, ...Parameters<typeof apply>]>([
  ['there is no default pool', {}, null, {}],
  ['the request names a pool, even the default', { pool: 'nas' }, 'nas', {}],
  ['the project may not use the pool', {}, 'nas', { limits: { pools: ['local'] } }],
  ['the VM requires HA and the pool is not shared', { ha: true }, 'fast', {}],
  ['the requested node lacks the pool', { node: 'n2' }, 'nas', {}],
  ['no node of the pool supports the hardware', {}, 'nas', { settings: { tpm: true } }],
  [
    'no node of the pool matches',
    {},
    'nas',
    { placement: { ...NO_PLACEMENT_RULES, requiredNodeSelectors: ['gpu=yes'] } },
  ],
])('changes nothing if %s', async (_, request, defaultName, vm) => {
  expect(await apply(request, defaultName, vm)).toBe(request);
});
