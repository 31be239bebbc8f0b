// Tests the replica's decisions about RBD pools with stubbed nodes. The drill `ceph` uses real ones.
import { poolKind } from '@quorate/core/api/pools';
import { describe, expect, it, vi } from 'vitest';
import type { PoolsDeps } from './deps';
import { warnAboutManagedPool } from './managed-pool';
import { serveCephConnections, verifyRbdPool } from './rbd';

const { signal } = new AbortController();
const connection = { monitors: ['10.0.0.5'], user: 'quorate', secret: `${'A'.repeat(38)}==` };
const pool = {
  place: { name: 'ceph', type: 'rbd' as const, path: 'vms' },
  nodes: ['n1'],
  ceph: { fsid: 'first', monitors: connection.monitors, user: connection.user },
};

const setUp = ({ fsid = 'first', hostKey = null as object | null }) => {
  const handle = vi.fn();
  const call = vi.fn(async () => ({ fsid }));
  const deps = {
    nodes: async () => [{ name: 'n1' }],
    links: { call, handle },
    readHostKey: async () => hostKey,
    gate: { pass: () => signal },
    clusterKey: () => ({ cipher: { decrypt: () => connection.secret, encrypt: () => '' } }),
    store: { pools: { get: async () => ({ value: pool }), read: async () => ({ all: () => [{ value: pool }] }) } },
  } as unknown as PoolsDeps;
  return { deps, call, handle };
};

describe('RBD pools', () => {
  it.each([
    [{ fsid: 'second' }, "do not belong to the pool's Ceph cluster"],
    [{}, 'already used by storage pool ceph'],
  ])('are rejected with %o: %s', async (cluster, message) => {
    const request = { ...pool, place: { ...pool.place, name: 'other' }, changes: connection };
    await expect(verifyRbdPool(setUp(cluster).deps, request, signal)).rejects.toThrow(message);
  });

  it('give their key only to their own nodes', async () => {
    const { deps, handle } = setUp({});
    serveCephConnections(deps);
    const request = (node: string) => handle.mock.calls[0]?.[1]({ pool: 'ceph' }, { node, signal });
    expect(await request('n1')).toEqual(connection);
    await expect(request('n2')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('never send their stored key to a node that has its own', async () => {
    const hostKey = { user: 'own', secret: 'own key' };
    const { deps, call, handle } = setUp({ hostKey });
    const expected = { monitors: connection.monitors, ...hostKey };
    serveCephConnections(deps);
    expect(await handle.mock.calls[0]?.[1]({ pool: 'ceph' }, { node: 'n1', signal })).toEqual(expected);
    expect(await verifyRbdPool(deps, { ...pool, changes: {} }, signal)).toMatchObject({ ceph: pool.ceph });
    expect(call.mock.calls).toMatchObject([[{ node: 'n1' }, { connection: expected }, {}]]);
  });

  it('warn about a change that the replicated storage will undo', async () => {
    const deps = {
      nodes: async () => [{ name: 'disks' }, { name: 'trusted', isTrusted: true }, { name: 'other' }],
      readReplicatedPool: async () => ({ name: 'ceph', state: { osds: [{ host: 'disks' }] } }),
    } as unknown as PoolsDeps;
    const warn = async (name: string, spec: object) =>
      (await warnAboutManagedPool(deps, { name, spec }, signal)).map(({ message }) => message).join();
    expect(await warn('ceph', { nodes: ['other'] })).toMatch(/again: disks.*trusted\.$/);
    expect(await warn('ceph', { ceph: { monitors: ['10.0.0.9'] } })).toContain('sets the monitors back');
    expect(await warn('ceph', { nodes: ['disks', 'trusted'] })).toBe('');
    expect(await warn('external', { nodes: ['other'] })).toBe('');
  });

  it('accept no settings that would add an option to a configuration file or a command', () => {
    const isValid = (ceph: object, path = 'vms') =>
      poolKind.createSchema.safeParse({
        metadata: { name: 'ceph' },
        spec: { type: 'rbd', nodes: ['n1'], path, ceph: { ...connection, ...ceph } },
      }).success;
    expect(isValid({})).toBe(true);
    expect([isValid({ monitors: ['a\nlog_file=/x'] }), isValid({ user: 'a]' }), isValid({}, '--help')]).not.toContain(
      true,
    );
  });
});
