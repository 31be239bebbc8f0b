import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getEntryKey, PEERS_ID, type StateEntry } from '@quorate/core/networks/network-state';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openStateCopies } from '@quorate/network/state/copies';
import { createSnapshot } from '@quorate/network/state/snapshot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openHold } from './hold';
import { mergeKeptFilters } from './kept-filters';

/** Selector IDs are hexadecimal. */
const DB = 'db';
const ADMIN = 'ad';

const overlay = (deny: string[] = []): StateEntry => ({
  type: 'overlay',
  ...{ vni: 1, name: 'lab', project: 'default', cidr: '10.0.0.0/24', ipv6Cidr: 'fd00::/64' },
  ...{ mtu: 1_370, domain: 'lab.internal', upstreamDns: [], searchDomains: [], nodeIndexes: [1] },
  rules: { allow: [], deny },
});
const member = (number: number, selectors: string[] = [], address = `10.0.0.${number}`): StateEntry => ({
  type: 'member',
  vm: `vm-${number}`,
  mac: `52:54:00:00:00:0${number}`,
  address,
  selectors,
});
const ownedBy = (shortId: string, entry: StateEntry) => (entry.type === 'member' ? { ...entry, shortId } : entry);
const floating = (entry: StateEntry, floatingAddresses: string[]) =>
  entry.type === 'member' ? { ...entry, floatingAddresses } : entry;
const newNic = (selectors: string[], address = '10.0.0.13'): StateEntry => ({
  type: 'member',
  ...{ vm: 'vm-3', mac: '52:54:00:00:01:03', address, selectors },
});
/** The group admits the VMs with the selector `peer`, or nothing. */
const group = (id: string, selector: string, peer?: string): StateEntry => ({
  type: 'group',
  id,
  selector,
  inbound: peer === undefined ? [] : [{ protocol: 'any', ports: [], peers: [], selector: peer }],
  outbound: null,
});
const balancer = (allowedSources: string[] | null, name = 'shop'): StateEntry => ({
  type: 'balancer',
  ...{ id: name, name, address: '10.0.0.99', port: 80, ownerIndex: 1 },
  published: allowedSources && { port: 30_080, allowedSources },
});
const backend = (number: number): StateEntry => ({
  type: 'backend',
  balancer: 'shop',
  vm: `vm-${number}`,
  address: `10.0.0.${number}`,
  port: 80,
});
const hold = (released: string[] = [], selectors: string[] = []): StateEntry => ({ type: 'hold', released, selectors });
const project = (id: string): StateEntry => ({ type: 'project', id });
const byKey = (entries: Iterable<StateEntry>) =>
  Object.fromEntries([...entries].flatMap((entry) => (entry.type === 'hold' ? [] : [[getEntryKey(entry), entry]])));

describe('mergeKeptFilters', () => {
  it.each([
    {
      title: 'keeps rules, groups and labels that the backup lacks',
      kept: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
      restored: [overlay(), member(3)],
      merged: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
    },
    {
      title: 'ignores a deleted group and an old label that would admit more',
      kept: [group('db', DB, ADMIN), member(3, [DB]), member(4)],
      restored: [group('db', DB, ADMIN), group('open', DB, DB), member(3, [DB]), member(4, [ADMIN])],
      merged: [group('db', DB, ADMIN), member(3, [DB]), member(4)],
    },
    {
      title: 'gives an unknown VM its restored labels, and the groups that the node has never seen',
      kept: [group('db', DB), member(3, [DB])],
      restored: [group('db', DB, DB), group('admin', ADMIN), member(3, [DB]), member(4, [ADMIN, DB])],
      merged: [group('db', DB), group('admin', ADMIN), member(3, [DB]), member(4, [ADMIN, DB])],
    },
    {
      title: "does not give a deleted VM's access to the VM that has its address",
      kept: [group('db', DB, ADMIN), member(3, [DB]), member(4)],
      restored: [group('db', DB, ADMIN), member(3, [DB]), member(5, [ADMIN], '10.0.0.4')],
      merged: [group('db', DB, ADMIN), member(3, [DB])],
    },
    {
      title: "does not give a VM's access to a floating address that the VM has lost, or that another VM has now",
      kept: [floating(member(3, [DB]), ['10.0.0.50']), member(4)],
      restored: [floating(member(3, [DB]), ['10.0.0.50', '10.0.0.51']), floating(member(5), ['10.0.0.4', '10.0.0.52'])],
      merged: [floating(member(3, [DB]), ['10.0.0.50']), floating(member(5), ['10.0.0.52'])],
    },
    {
      title: 'applies a group and rules that a user has changed',
      kept: [overlay(), member(3)],
      restored: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB]), hold(['network/lab', 'group/db'])],
      merged: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
    },
    {
      title: 'gives a new VM its own labels, but leaves a known NIC in a group that the cluster has lost',
      kept: [group('db', DB), group('admin', ADMIN), member(3, [ADMIN, DB])],
      restored: [member(3), hold(['vm/vm-3'], [ADMIN])],
      merged: [group('db', DB), member(3, [DB])],
    },
    {
      title: 'keeps the allowed sources and backends of a load balancer, and adds a new VM',
      kept: [balancer(['192.0.2.0/24']), backend(3), member(3), member(4)],
      restored: [balancer([]), backend(4), backend(5), member(3), member(4), member(5)],
      merged: [balancer(['192.0.2.0/24']), backend(3), backend(5), member(3), member(4), member(5)],
    },
    {
      title: 'keeps serving a load balancer that the backup lacks',
      kept: [balancer([]), backend(3), member(3)],
      restored: [member(3)],
      merged: [balancer([]), backend(3), member(3)],
    },
    {
      title: 'does not serve a deleted load balancer',
      kept: [member(3)],
      restored: [balancer([]), backend(3), member(3)],
      merged: [member(3)],
    },
    {
      title: 'keeps nothing for a new project that has the name of a lost one',
      kept: [overlay(['192.0.2.5']), balancer([]), group('db', DB), member(3, [DB])],
      restored: [overlay(), member(4, [DB]), hold(['project/default.shop'])],
      merged: [overlay(), member(4, [DB])],
    },
    {
      title: 'keeps nothing for a restored project whose name another project had before the restore',
      kept: [project('later'), balancer([]), group('db', DB, DB), member(3, [DB])],
      restored: [project('restored'), member(4, [DB])],
      merged: [project('restored'), member(4, [DB])],
    },
    {
      title: 'keeps nothing for a new project whose VM has the MAC address of a lost VM',
      kept: [project('lost'), group('db', DB, DB), ownedBy('aaaaaaaa', member(3, [DB]))],
      restored: [project('new'), ownedBy('bbbbbbbb', member(3))],
      merged: [project('new'), ownedBy('bbbbbbbb', member(3))],
    },
  ])('$title', ({ kept, restored, merged }) => {
    expect(byKey(mergeKeptFilters(kept, restored))).toEqual(byKey(merged));
  });
});

describe('mergeKeptFilters after a write', () => {
  it.each([
    {
      title: 'keeps a group that a user has deleted',
      kept: [group('db', DB), member(3, [DB])],
      restored: [member(3), hold(['group/db'])],
      merged: [group('db', DB), member(3, [DB])],
    },
    {
      title: 'keeps a group and rules whose names a user has given to new resources',
      kept: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
      restored: [overlay(), group('db', ADMIN, DB), member(3, [DB]), hold(['network/lab', 'group/db'])],
      merged: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
    },
    {
      title: 'applies rules that deny everything',
      kept: [overlay(['192.0.2.5'])],
      restored: [overlay(['0.0.0.0/0']), hold(['network/lab'])],
      merged: [overlay(['0.0.0.0/0'])],
    },
    {
      title: 'applies the allow rules of a new group only if the node restricts none of its NICs',
      kept: [group('db', DB), member(3, [DB]), member(4)],
      restored: [group('a', DB, DB), group('b', ADMIN, DB), member(3, [DB]), member(4, [ADMIN])].concat(
        hold(['group/a', 'group/b']),
      ),
      merged: [group('db', DB), group('a', DB), group('b', ADMIN, DB), member(3, [DB]), member(4, [ADMIN])],
    },
    {
      title: 'does not let a new group open a NIC that waits for its adoption',
      kept: [group('db', DB), member(3, [DB])],
      restored: [group('a', DB, DB), member(4, [DB]), hold(['group/a', 'vm/vm-4'])],
      merged: [group('db', DB), group('a', DB), member(4, [DB])],
    },
    {
      title: "does not let a new group open a known VM's new NIC that has the address of a deleted VM",
      kept: [group('db', DB), member(3, [DB]), member(4)],
      restored: [group('a', ADMIN, 'ef'), newNic([ADMIN], '10.0.0.4'), hold(['group/a'])],
      merged: [group('db', DB), group('a', ADMIN), newNic([ADMIN, DB], '10.0.0.4')],
    },
    {
      title: 'puts a new NIC of a known VM into the groups of that VM',
      kept: [group('db', DB), member(3, [DB])],
      restored: [newNic([])],
      merged: [group('db', DB), newNic([DB])],
    },
    {
      title: "keeps the filters of a lost project's VMs if a new project has its name",
      kept: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
      restored: [overlay(), member(3), hold(['project/default.shop'])],
      merged: [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])],
    },
    {
      title: 'keeps the allowed sources of a load balancer that a user has created again',
      kept: [balancer(['192.0.2.0/24'])],
      restored: [balancer([]), hold(['balancer/shop'])],
      merged: [balancer(['192.0.2.0/24'])],
    },
    {
      title: 'keeps the allowed sources of a published port that a new load balancer takes',
      kept: [balancer(['192.0.2.0/24'])],
      restored: [balancer([], 'other'), hold(['balancer/other'])],
      merged: [balancer(['192.0.2.0/24'], 'other')],
    },
    {
      title: 'applies fewer allowed sources',
      kept: [balancer([])],
      restored: [balancer(['192.0.2.0/24']), hold(['balancer/shop'])],
      merged: [balancer(['192.0.2.0/24'])],
    },
    {
      title: 'does not publish a port of an unknown network',
      kept: [],
      restored: [overlay(['192.0.2.5']), balancer([])],
      merged: [overlay(['192.0.2.5']), balancer(null)],
    },
  ])('$title', ({ kept, restored, merged }) => {
    expect(byKey(mergeKeptFilters(kept, restored))).toEqual(byKey(merged));
  });
});

describe('openHold', () => {
  const STRICT = [overlay(['192.0.2.5']), group('db', DB), member(3, [DB])];
  const RESTORED = [overlay(), member(3)];
  const PEER: StateEntry = {
    type: 'peer',
    ...{ name: 'a', index: 1, publicKey: Buffer.alloc(32).toString('base64') },
    endpoint: { host: '192.0.2.1', port: 1 },
  };
  type Version = { readonly generation: number; readonly revision: string; readonly hold?: string };
  const BEFORE = { generation: 1, revision: '90' };
  const HELD = { generation: 2, revision: '10', hold: 'r1' };

  /** Returns the function that starts an agent in one directory. */
  const setUp = () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-hold-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    return async () => {
      const copies = await openStateCopies(join(dir, 'states'), silentLogger);
      const deps = { clock: systemClock, logger: silentLogger, listPorts: () => [], fetchManagedVms: async () => [] };
      const receive = await openHold(copies, dir, deps);
      const send = async (put: StateEntry[], at: Version, network = 'lab') => {
        const version = { ...at, clusterId: 'c1', nodeIndex: 1, digest: createSnapshot(put).digest };
        const { problem } = await receive({
          network,
          sender: 'r0',
          base: null,
          version,
          put,
          remove: [],
          isLast: true,
        });
        await copies.open(network).save();
        return problem;
      };
      return { send, read: () => byKey(copies.open('lab').entries.values()) };
    };
  };

  it('keeps the filters until acceptance, even if the network is removed and the agent restarts in between', async () => {
    const start = setUp();
    const first = await start();
    await first.send([PEER], BEFORE, PEERS_ID);
    await first.send(STRICT, BEFORE);
    await first.send([], HELD);
    const { send, read } = await start();
    expect(await send(RESTORED, HELD)).toMatchObject({
      reason: 'RestorePending',
      message: expect.stringContaining('"quorate restore accept r1"'),
    });
    expect([read(), (await start()).read()]).toEqual([byKey(STRICT), byKey(STRICT)]);
    expect(await send(STRICT, { ...HELD, revision: '11' })).toBeNull();
    expect(await send(RESTORED, { generation: 2, revision: '12' })).toBeNull();
    await send(STRICT, { ...HELD, revision: '11' });
    expect(read()).toEqual(byKey(RESTORED));
  });

  it('rejects a restored state from a replica that has not seen the end of the hold', async () => {
    const { send, read } = await setUp()();
    await send([PEER], BEFORE, PEERS_ID);
    await send(STRICT, BEFORE);
    await send(RESTORED, HELD);
    await send([overlay()], { generation: 2, revision: '12' }, 'other');
    await send(RESTORED, { ...HELD, revision: '11' });
    expect(read()).toEqual(byKey(STRICT));
  });

  it('keeps a NIC that is newer than the backup, with its groups, until its VM is adopted', async () => {
    const { send, read } = await setUp()();
    const all = [...STRICT, member(4)];
    await send([PEER], BEFORE, PEERS_ID);
    await send(all, BEFORE);
    const without = [overlay(['192.0.2.5']), member(4)];
    for (const [revision, state] of [[], without, all].entries()) {
      await send(state, { generation: 2, revision: String(revision) });
      expect(read()).toEqual(byKey(all));
    }
    await send(without, { generation: 2, revision: '3' });
    expect(read()).toEqual(byKey(without));
  });

  it("blocks an unadopted NIC when a new project takes its project's name", async () => {
    const { send, read } = await setUp()();
    await send([PEER], BEFORE, PEERS_ID);
    await send(STRICT, BEFORE);
    await send([], HELD);
    expect(read()).toEqual(byKey(STRICT));
    await send([overlay(), member(4), hold(['project/default.shop'])], { ...HELD, revision: '11' });
    expect(read()).toEqual(byKey([overlay(), member(4)]));
  });

  describe.each([
    { type: 'an overlay', base: [overlay()] },
    { type: 'a bridge', base: [] },
  ])('without a hold, in $type network', ({ base }) => {
    const nic = member(3, [DB]);
    it.each([
      { title: 'blocks an unadopted NIC if another project has the name', projects: [project('new')], unadopted: [] },
      { title: 'keeps an unadopted NIC if its project has returned', projects: [project('lost')], unadopted: [nic] },
      { title: 'keeps an unadopted NIC if its project has no record', projects: [], unadopted: [nic] },
    ])('$title', async ({ projects, unadopted }) => {
      const { send, read } = await setUp()();
      const before = [...base, project('lost'), group('db', DB), nic];
      await send([PEER], BEFORE, PEERS_ID);
      await send(before, BEFORE);
      await send([], { generation: 2, revision: '10' });
      expect(read()).toEqual(byKey(before));
      const after = [...base, ...projects, group('db', DB, DB), member(4, [DB])];
      await send(after, { generation: 2, revision: '11' });
      expect(read()).toEqual(byKey([...after, ...unadopted]));
    });
  });

  it('uses the restored state on a node that joins after the restore', async () => {
    const start = setUp();
    await (await start()).send([PEER], HELD, PEERS_ID);
    const { send, read } = await start();
    expect(await send([overlay(), balancer([])], HELD)).toBeNull();
    expect(read()).toEqual(byKey([overlay(), balancer([])]));
  });
});
