// Tests the location of a backup in a cluster without an object store.
import { afterEach, expect, it, vi } from 'vitest';
import * as admission from '../resources/admission/admission';
import * as projects from '../resources/definitions/project';
import type { BackupsDeps } from './deps';
import { chooseLocation } from './locations';

const { signal } = new AbortController();
const toPool = (name: string, nodes: string[], isShared = false) => ({
  place: { name, type: 'dir', path: null },
  nodes,
  isShared,
});
const rejection = (...nodes: string[]) => ({ code: 'BACKUP_LOCATION_UNTRUSTED', data: { nodes } });
const POOLS = [
  toPool('local', ['r0', 'n1', 'n2']),
  toPool('nas', ['r0', 'n1', 'n2'], true),
  toPool('vault', ['r0'], true),
];

afterEach(() => void vi.restoreAllMocks());

/** Chooses among the replica r0 and two other nodes. n2 has the most free space and the only repository. */
const choose = async ({
  sourceNode = 'n1',
  diskPool = 'local',
  replica = {},
  n2 = {},
  pools = ['*'],
  destination = {},
}) => {
  vi.spyOn(projects, 'requireProject').mockResolvedValue({ spec: { pools } } as never);
  vi.spyOn(admission, 'requireAllowedPool').mockImplementation(
    async (_, { pool }) => pool ?? admission.getDefaultPool({ pools }),
  );
  const node = { state: 'ready', isAlive: true, isReplica: false, capabilities: ['restic'] };
  const deps = {
    policy: { bucket: async () => null },
    nodes: async () => [
      { ...node, name: 'r0', isReplica: true, ...replica },
      { ...node, name: 'n1' },
      { ...node, name: 'n2', ...n2 },
    ],
    pools: { known: async () => POOLS, getFreeBytes: async (_: unknown, name: string) => (name === 'n2' ? 2 : 1) },
    repositories: { all: async () => [{ value: { place: { kind: 'node', node: 'n2', pool: { name: 'local' } } } }] },
  } as unknown as BackupsDeps;
  const request = { project: 'default', destination, sourceNode, sourcePools: [diskPool] };
  const place = await chooseLocation(deps, request, signal);
  return place.kind === 'node' ? `${place.pool.name} on ${place.node}` : place.kind;
};

it('prefers a trusted node to an existing repository and to free space', async () => {
  expect(await choose({})).toBe('local on r0');
});

it('does not fall back to a node that is not trusted while the trusted node is down', async () => {
  for (const state of ['not-ready', 'maintenance'])
    await expect(choose({ replica: { state, isAlive: false } })).rejects.toThrow('are down: r0');
});

it('uses a drained trusted node that is alive', async () => {
  expect(await choose({ replica: { state: 'maintenance' } })).toBe('local on r0');
});

it("uses a trusted shared pool that holds the VM's disks only as the last choice", async () => {
  expect(await choose({ pools: ['vault', 'local'], sourceNode: 'r0', diskPool: 'vault' })).toBe('local on r0');
  expect(await choose({ pools: ['local', 'vault'], sourceNode: 'r0' })).toBe('vault on r0');
  expect(await choose({ pools: ['nas', 'vault'], sourceNode: 'r0', diskPool: 'vault' })).toBe('vault on r0');
});

it("uses the VM's own node only if no other node is trusted", async () => {
  expect(await choose({ sourceNode: 'r0' })).toBe('local on r0');
  expect(await choose({ sourceNode: 'r0', n2: { isTrusted: true } })).toBe('local on n2');
  const down = { isTrusted: true, state: 'not-ready', isAlive: false };
  await expect(choose({ sourceNode: 'r0', n2: down })).rejects.toThrow('are down: n2');
});

it("prefers a pool that only trusted nodes have to the project's first pool", async () => {
  expect(await choose({ pools: ['nas', 'vault'] })).toBe('vault on r0');
});

it('fails if no trusted location exists', async () => {
  await expect(choose({ pools: ['nas'] })).rejects.toMatchObject(rejection('n1', 'n2'));
  await expect(choose({ replica: { isReplica: false } })).rejects.toMatchObject(rejection('r0', 'n1', 'n2'));
});

it('uses a named node only if it is trusted, even if it already has a repository', async () => {
  const destination = { node: 'n2' };
  await expect(choose({ destination })).rejects.toMatchObject({
    ...rejection('n2'),
    hint: expect.stringContaining('quorate host set --trust n2'),
  });
  expect(await choose({ destination, n2: { isTrusted: true } })).toBe('local on n2');
});

it('uses a named shared pool only if all of its nodes are trusted', async () => {
  for (const destination of [{ pool: 'nas' }, { pool: 'nas', node: 'r0' }])
    await expect(choose({ destination, n2: { isTrusted: true } })).rejects.toMatchObject({
      ...rejection('n1'),
      hint: expect.stringContaining('quorate storage set nas'),
    });
  expect(await choose({ destination: { pool: 'vault' } })).toBe('vault on r0');
});
