/**
 * What the model of Ceph and the real Ceph must both do, as seen through the host service. The cases share one cluster
 * of three hosts, so they must run in their order.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { readDaemons, readFsid, readSpace } from '@quorate/agent/pools/rbd/ceph-status';
import { HOST_CALLS, type HostCallInput, type HostCallName, type HostCallOutput } from '@quorate/core/api/host-service';
import { isAppError } from '@quorate/core/errors/app-error';
import { type CephChange, type CephState, RELEASED_RATIOS } from '@quorate/core/storage/ceph';
import { toHostUser } from '@quorate/core/storage/keys';
import { callHostService } from '@quorate/host/service/socket';
import { type CephNode, cephClientContract, openCephNode, startQemu } from './ceph-clients';

export type CephHost = {
  readonly name: string;
  readonly address: string;
  readonly serviceDir: string;
  /** Runs a function on the host. */
  readonly run: <T>(work: () => Promise<T>) => Promise<T>;
  readonly powerOff: () => unknown;
  readonly powerOn: () => unknown;
};
export type CephSubject = {
  readonly hosts: readonly [CephHost, CephHost, CephHost];
  readonly signalOsds: (signal: NodeJS.Signals) => unknown;
  /** Polls until `isMet` returns true. An error counts as "not yet". */
  readonly until: (description: string, isMet: () => Promise<boolean>) => Promise<unknown>;
};

const fsid = '5e1f0c3a-7b52-4d0e-9c41-2f6a8d93b7e4';
const GROUPS = 64;
const STAYING_USER = toHostUser('staying', '00000000');
const LEAVING_USER = toHostUser('leaving', '11111111');

const call = async <Name extends HostCallName>(host: CephHost, name: Name, input: HostCallInput<Name>) => {
  const output = await host.run(() => callHostService(host.serviceDir, { name, input }, new AbortController().signal));
  return HOST_CALLS[name].output.parse(output) as HostCallOutput<Name>;
};
const read = ({ hosts: [a] }: CephSubject): Promise<CephState> => call(a, 'readCeph', { fsid });
const change = async ({ hosts: [a] }: CephSubject, request: CephChange): Promise<boolean> =>
  (await call(a, 'changeCeph', { fsid, change: request })).isApplied;
const canStop = async ({ hosts: [a] }: CephSubject, { name }: CephHost): Promise<boolean> =>
  (await call(a, 'checkCephStop', { fsid, host: name })).isSafe;
const findUuid = async (subject: CephSubject, { name }: CephHost): Promise<string> =>
  (await read(subject)).osds.find(({ host }) => host === name)?.uuid ?? '';

const addDisk = async (host: CephHost) => {
  const { id = '', fingerprint } = (await call(host, 'listDisks', {})).disks.find(({ use }) => use === null) ?? {};
  return call(host, 'createOsd', { fsid, disk: { id, fingerprint: fingerprint ?? '' } });
};

/** Waits until the placement groups have these counts. The other counts must be 0. */
const untilGroups = (subject: CephSubject, counts: { readonly clean?: number; readonly degraded?: number }) =>
  subject.until(`the placement groups are ${JSON.stringify(counts)}`, async () => {
    const { placementGroups, clean, degraded, inactive, unknown, recovering } = (await read(subject)).data ?? {};
    const none = { clean: 0, degraded: 0, inactive: 0, unknown: 0, recovering: 0 };
    const actual = { clean, degraded, inactive, unknown, recovering };
    return placementGroups === GROUPS && isDeepStrictEqual(actual, { ...none, ...counts });
  });

const onNode = async (subject: CephSubject, run: (node: CephNode) => Promise<void>, user = STAYING_USER) => {
  const { hosts, until, signalOsds } = subject;
  const [a] = hosts;
  const connection = await call(a, 'readCephConnection', { fsid, user });
  await a.run(async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-node-'));
    const node = await openCephNode({ dir, connection, until, signalOsds });
    await run(node).finally(() => node.close().then(() => rmSync(dir, { recursive: true })));
  });
};

export const cephContract: Record<string, (subject: CephSubject) => Promise<void>> = {
  'stores three copies on three hosts': async (subject) => {
    const [a, ...others] = subject.hosts;
    const peers = subject.hosts.map(({ address }) => address);
    await call(a, 'createCeph', { fsid, name: a.name, address: a.address, peers });
    const { adminKey } = await call(a, 'readCephAdminKey', { fsid });
    for (const host of others) {
      await call(host, 'joinCeph', { fsid, name: host.name, address: host.address, peers, monitors: peers, adminKey });
      await call(host, 'addCephMonitor', { fsid });
    }
    await call(a, 'configureCeph', { fsid, peers, monitors: peers });
    for (const [id, host] of subject.hosts.entries()) assert.equal((await addDisk(host)).id, id);
    await change(subject, { kind: 'createPool' });
    await untilGroups(subject, { clean: GROUPS });
    const { pool, monitors, osds } = await read(subject);
    assert.deepEqual([pool?.copies, pool?.minCopies, pool?.isFull], [3, 2, false]);
    assert.deepEqual(
      monitors,
      subject.hosts.map(({ name, address }) => ({ name, address, isInQuorum: true })),
    );
    assert.deepEqual(
      osds.map(({ address, hasStarted, isUp, isIn }) => [address, hasStarted, isUp, isIn]),
      peers.map((address) => [address, true, true, true]),
    );
    assert.equal(await canStop(subject, a), true);
  },

  'reports its ID, its space and its addresses to a node': (subject) =>
    onNode(subject, async ({ ceph }) => {
      assert.equal(await readFsid(ceph), fsid);
      assert.ok((await readSpace(ceph)).freeBytes > 0);
      assert.deepEqual(
        (await readDaemons(ceph)).hosts,
        subject.hosts.map(({ address }) => address),
      );
    }),

  'hands an image to another user, and revokes only the logins of one user': (subject) => {
    const listUsers = async () => (await call(subject.hosts[1], 'listCephUsers', { fsid })).users;
    const run = async (leaving: CephNode, staying: CephNode): Promise<void> => {
      const { user, secret } = staying.connection;
      assert.notEqual(leaving.connection.secret, secret);
      const source = await startQemu(leaving);
      const [address = ''] = await staying.ceph.listWatchers(source.name);
      // As in a live migration, the target gets the lock from a running process of another user.
      const target = await startQemu(staying, source.name);
      assert.deepEqual([await source.listUsers(), await target.listUsers()], [[LEAVING_USER], [STAYING_USER]]);
      const survivor = await startQemu(leaving);
      await leaving.ceph.requireLogin();
      for (const _ of ['first', 'repeated']) await change(subject, { kind: 'removeUser', user: LEAVING_USER });
      assert.deepEqual(await listUsers(), [{ user, secret }]);
      await assert.rejects(leaving.ceph.requireLogin(), /rejected the user or its key/);
      // Only the packet filter or the blocklist ends an open connection.
      await survivor.write();
      await staying.ceph.blocklist(address, 60);
      assert.equal((await staying.ceph.listWatchers(source.name)).includes(address), false);
      await staying.ceph.requireLogin();
      await target.write();
      const recreated = await call(subject.hosts[0], 'readCephConnection', { fsid, user: LEAVING_USER });
      assert.notEqual(recreated.secret, leaving.connection.secret);
    };
    return onNode(subject, (leaving) => onNode(subject, (staying) => run(leaving, staying)), LEAVING_USER);
  },

  ...Object.fromEntries(
    Object.entries(cephClientContract).map(([title, run]) => [title, (subject: CephSubject) => onNode(subject, run)]),
  ),

  'stores maintenance flags and ratios': async (subject) => {
    const host = subject.hosts[1].name;
    await change(subject, { kind: 'setMaintenance', host, isOn: true });
    await change(subject, { kind: 'setReserve', isReleased: true });
    const { maintenanceHosts, ratios } = await read(subject);
    assert.deepEqual({ maintenanceHosts, ratios }, { maintenanceHosts: [host], ratios: RELEASED_RATIOS });
    await change(subject, { kind: 'setMaintenance', host, isOn: false });
    assert.deepEqual((await read(subject)).maintenanceHosts, []);
  },

  'keeps a bypassed disk down, and measures it through its socket': async (subject) => {
    const [a, b, c] = subject.hosts;
    const { id, uuid } = (await read(subject)).osds[1] ?? { id: 0, uuid: '' };
    const setBypass = (bypass: CephState['bypass']) => change(subject, { kind: 'setBypass', bypass });
    assert.equal(await setBypass({ kind: 'link', hosts: [a.name, b.name], sinceMs: 1 }), true);
    await untilGroups(subject, { clean: GROUPS });
    const bypass = { kind: 'disk', osd: id, sinceMs: 2 } as const;
    await subject.until('the disk is bypassed', () => setBypass(bypass));
    await untilGroups(subject, { degraded: GROUPS });
    assert.equal(typeof (await call(b, 'probeOsd', { fsid, uuid })).latencyMs, 'number');
    assert.equal(await setBypass({ kind: 'host', host: c.name, sinceMs: 3 }), false);
    const state = await read(subject);
    assert.deepEqual([state.bypass, state.isTuned, state.osds[1]?.isUp], [bypass, true, false]);
    await setBypass(null);
    await untilGroups(subject, { clean: GROUPS });
  },

  'serves all data without one host, and protects the other two': async (subject) => {
    const [, b, c] = subject.hosts;
    const uuid = await findUuid(subject, c);
    await c.powerOff();
    await untilGroups(subject, { degraded: GROUPS });
    assert.equal(await canStop(subject, b), false);
    assert.equal(await change(subject, { kind: 'removeMonitor', name: b.name }), false);
    await change(subject, { kind: 'startRemoval', uuid });
    assert.equal(await change(subject, { kind: 'finishRemoval', uuid }), false);
    await change(subject, { kind: 'cancelRemoval', uuid });
  },

  'does not respond without two hosts, and recovers when they return': async (subject) => {
    const [, b, c] = subject.hosts;
    await b.powerOff();
    // The last monitor serves reads until its lease expires.
    const isUnavailable = (error: unknown): boolean => isAppError(error, 'STORAGE_UNAVAILABLE');
    await subject.until('Ceph does not respond', () => read(subject).then(() => false, isUnavailable));
    for (const host of [b, c]) await host.powerOn();
    await subject.until('all OSDs are up', async () => (await read(subject)).osds.every(({ isUp }) => isUp));
    await untilGroups(subject, { clean: GROUPS });
  },

  'deletes a working disk only after another disk has its data': async (subject) => {
    const [, b] = subject.hosts;
    const uuid = await findUuid(subject, b);
    await change(subject, { kind: 'startRemoval', uuid });
    await untilGroups(subject, {});
    assert.equal(await change(subject, { kind: 'finishRemoval', uuid }), false);
    await addDisk(b);
    await subject.until('the OSD is purged', () => change(subject, { kind: 'finishRemoval', uuid }));
    await untilGroups(subject, { clean: GROUPS });
    await call(b, 'cleanUpCeph', { fsid, mayLeave: true });
    assert.equal((await call(b, 'readCephMembership', {})).membership?.osds.length, 1);
    assert.deepEqual(
      (await read(subject)).osds.map(({ id }) => id),
      [0, 2, 3],
    );
  },
};
