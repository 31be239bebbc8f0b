/** Runs the host service's Ceph operations against a real Ceph of child processes. */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HOST_CALLS, type HostCallInput, type HostCallName, type HostCallOutput } from '@quorate/core/api/host-service';
import { type CephChange, RELEASED_RATIOS } from '@quorate/core/storage/ceph';
import {
  findInsecureKeys,
  findRotationBlocker,
  type HostDaemon,
  planKeyRotation,
} from '@quorate/core/storage/key-types';
import { planMonitorMap } from '@quorate/core/storage/moves';
import { lacksCephxFix } from '@quorate/core/storage/release';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { run } from '../disks/programs';
import { callHostService } from '../socket';
import { type ProcessCephHost, startProcessCephHost } from './process-host';
import { listDaemonProcesses } from './processes';

const hasCeph = ['ceph-mon', 'ceph-mgr', 'ceph-osd', 'rbd'].every((name) => existsSync(`/usr/bin/${name}`));
const POLL = { timeout: 150_000, interval: 1_000 };

describe.skipIf(!hasCeph)('a Ceph of three hosts', { timeout: 400_000 }, () => {
  const fsid = randomUUID();
  const peers = [1, 2, 3, 4].map((number) => `127.67.0.${number}`);
  const data = Buffer.alloc(8 * 2 ** 20, randomUUID());
  const hosts: ProcessCephHost[] = [];
  let root = '';

  const call = async <Name extends HostCallName>(index: number, name: Name, input: HostCallInput<Name>) => {
    const output = await callHostService(hosts[index]?.serviceDir ?? '', { name, input }, new AbortController().signal);
    return HOST_CALLS[name].output.parse(output) as HostCallOutput<Name>;
  };
  const read = () => call(0, 'readCeph', { fsid });
  const change = async (request: CephChange) => (await call(0, 'changeCeph', { fsid, change: request })).isApplied;
  const ceph = (...args: string[]) => run('ceph', ['--conf', join(root, '0/ceph/ceph.conf'), ...args]);
  const rbd = (...args: string[]) => run('rbd', ['--conf', join(root, '0/ceph/ceph.conf'), '--no-progress', ...args]);
  const startHost = (index: number, address = peers[index] ?? '') =>
    startProcessCephHost({
      dir: join(root, `${index}`),
      address,
      hasOnlyAddress: true,
      diskCount: 2,
      diskBytes: 2 ** 31,
    });
  const selectDisk = async (index: number) => {
    const disk = (await call(index, 'listDisks', {})).disks.find(({ use }) => use === null);
    return { id: disk?.id ?? '', fingerprint: disk?.fingerprint ?? '' };
  };
  const addHost = async (index: number, name: string): Promise<void> => {
    const { adminKey } = await call(0, 'readCephAdminKey', { fsid });
    const monitors = peers.slice(0, 2);
    await call(index, 'joinCeph', { fsid, name, address: peers[index] ?? '', peers, monitors, adminKey });
    await call(index, 'addCephMonitor', { fsid });
    await call(index, 'createOsd', { fsid, disk: await selectDisk(index) });
  };
  const waitUntilClean = () => expect.poll(read, POLL).toMatchObject({ data: { placementGroups: 64, clean: 64 } });
  const expectData = async (): Promise<void> => {
    const file = join(root, randomUUID());
    await rbd('export', 'vms/disk', file);
    expect((await readFile(file)).equals(data)).toBe(true);
  };
  const findOsd = async (host: string) => (await read()).osds.find((osd) => osd.host === host)?.uuid ?? '';

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-ceph-'));
    for (const index of peers.keys()) hosts.push(await startHost(index));
  });
  afterAll(async () => {
    await Promise.all(hosts.map((host) => host.close()));
    await rm(root, { recursive: true, force: true });
  });

  it('abandons a set-up only after it has lost its quorum', async () => {
    const own = { fsid: randomUUID() };
    await call(0, 'createCeph', { ...own, name: 'a', address: peers[0] ?? '', peers });
    const { adminKey } = await call(0, 'readCephAdminKey', own);
    const second = { name: 'b', address: peers[1] ?? '', monitors: peers.slice(0, 1) };
    await call(1, 'joinCeph', { ...own, ...second, peers, adminKey });
    await call(1, 'addCephMonitor', own);
    await expect(call(0, 'abandonCeph', own)).rejects.toMatchObject({ code: 'CONFLICT' });
    await hosts[1]?.powerOff();
    await rm(join(root, '1/ceph'), { recursive: true });
    await hosts[1]?.powerOn();
    const readMap = () => call(0, 'readCephMonitorMap', own);
    await expect.poll(readMap, POLL).toMatchObject({ map: { monitors: [{ name: 'a' }, { name: 'b' }] } });
    await call(0, 'abandonCeph', own);
    expect(await call(0, 'readCephMembership', {})).toEqual({ membership: null });
  });

  it('stores three copies, and repeats each step without effect', async () => {
    const first = { fsid, name: 'a', address: peers[0] ?? '', peers };
    await call(0, 'createCeph', first);
    await call(0, 'createCeph', first);
    await expect(call(0, 'createCeph', { ...first, fsid: randomUUID() })).rejects.toMatchObject({ code: 'CONFLICT' });
    const disk = await selectDisk(0);
    const stale = { fsid, disk: { ...disk, fingerprint: '0'.repeat(32) } };
    await expect(call(0, 'createOsd', stale)).rejects.toMatchObject({ code: 'DISK_CHANGED' });
    const osd = await call(0, 'createOsd', { fsid, disk });
    await expect(call(0, 'abandonCeph', { fsid })).rejects.toThrow('has a disk');
    await addHost(1, 'b');
    await addHost(2, 'c');
    await call(0, 'configureCeph', { fsid, peers, monitors: peers.slice(0, 3) });
    await change({ kind: 'createPool' });
    await writeFile(join(root, 'data'), data);
    await rbd('import', join(root, 'data'), 'vms/disk');
    expect(await call(0, 'createOsd', { fsid, disk })).toEqual(osd);
    await call(1, 'addCephMonitor', { fsid });
    await change({ kind: 'createPool' });
    await waitUntilClean();
    const state = await read();
    expect(state.pool).toMatchObject({ copies: 3, minCopies: 2, isFull: false });
    expect(state.monitors.filter(({ isInQuorum }) => isInQuorum)).toHaveLength(3);
    expect(state.osds).toMatchObject(['a', 'b', 'c'].map((host) => ({ host, diskId: 'disk-1', isUp: true })));
    expect(state.osds).toMatchObject(
      state.osds.map(() => ({ latencyMs: expect.any(Number), version: expect.any(String) })),
    );
    expect(await call(0, 'checkCephStop', { fsid, host: 'c' })).toEqual({ isSafe: true });
    // A monitor that has logged nothing has no log file.
    expect((await readFileIfExists(join(root, '0/mon.log'))) ?? '').not.toContain('Cache kv ratio');
    await expectData();
  });

  it('restarts a daemon on request, and the daemons that have frozen', async () => {
    const listProcesses = (index: number) => listDaemonProcesses({ dir: join(root, `${index}/ceph`) });
    const listPids = async (index: number) => (await listProcesses(index)).map(({ pid }) => pid);
    const expectWorking = async (): Promise<void> => {
      const working = { monitors: Array(3).fill({ isInQuorum: true }), osds: Array(3).fill({ isUp: true }) };
      await expect.poll(read, POLL).toMatchObject({ ...working, data: { clean: 64 } });
    };
    const frozen = await listPids(0);
    for (const pid of frozen) process.kill(pid, 'SIGSTOP');
    const restarted: string[] = [];
    const listRestarted = async () => {
      restarted.push(...(await call(0, 'takeCephRestarts', { fsid })).daemons);
      return restarted.toSorted();
    };
    await expect.poll(listRestarted, POLL).toEqual(['mgr.a', 'mon.a', 'osd.0']);
    await expectWorking();
    await expect.poll(async () => (await listPids(0)).filter((pid) => !frozen.includes(pid)), POLL).toHaveLength(3);

    const before = await listPids(1);
    await expect(call(1, 'restartCephDaemon', { fsid, daemon: 'osd.0' })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await call(1, 'restartCephDaemon', { fsid, daemon: 'osd.1' });
    await expectWorking();
    expect((await listProcesses(1)).filter(({ pid }) => !before.includes(pid))).toMatchObject([{ name: 'osd.1' }]);
    await expectData();
  });

  it('rotates the keys of the daemons to aes256k, or refuses if Ceph lacks that type', async () => {
    const state = await read();
    const toIndex = (host: string): number => 'abc'.indexOf(host);
    const rotate = ({ host, daemon }: HostDaemon) => call(toIndex(host), 'rotateCephKey', { fsid, daemon });
    if (lacksCephxFix(state.osds[0]?.version ?? ''))
      return expect(rotate({ host: 'a', daemon: 'osd.0' })).rejects.toMatchObject({ code: 'UNSUPPORTED' });
    const untilWorking = () => expect.poll(async () => findRotationBlocker(await read(), undefined), POLL).toBeNull();
    const listChecks = async () => (await read()).checks.map(({ code }) => code);

    // An updated cluster has the old type everywhere.
    await ceph('mon', 'set', 'auth_allowed_ciphers', 'aes,aes256k');
    await expect.poll(listChecks, POLL).toContain('AUTH_INSECURE_KEYS_CREATABLE');
    for (const name of ['auth_preferred_cipher', 'auth_service_cipher']) await ceph('mon', 'set', name, 'aes');
    for (const entity of ['mon.', 'mgr.a', 'mgr.b', 'mgr.c', 'osd.0', 'osd.1', 'osd.2'])
      await ceph('auth', 'rotate', entity);
    for (const { host, daemon } of planKeyRotation(state)) {
      const dir = daemon.startsWith('osd') ? `osd-${await findOsd(host)}` : daemon.slice(0, 3);
      const keyring = await ceph('auth', 'get', dir === 'mon' ? 'mon.' : daemon);
      await writeFile(join(root, `${toIndex(host)}/ceph/${dir}/keyring`), keyring);
    }
    const restartAll = async (): Promise<void> => {
      for (const host of hosts.slice(0, 3)) await host.powerOff();
      for (const host of hosts.slice(0, 3)) await host.powerOn();
      await untilWorking();
      await expectData();
    };
    await restartAll();
    const { secret } = await call(0, 'readCephConnection', { fsid, user: 'quorate-recovery' });
    expect(secret).toMatch(/^AQ/);
    await expect.poll(listChecks, POLL).toContain('AUTH_INSECURE_SERVICE_KEY_TYPE');

    for (const daemon of [...planKeyRotation(state), { host: 'a', daemon: 'osd.0' }]) {
      await rotate(daemon);
      await untilWorking();
    }
    await change({ kind: 'useSecureKeys' });
    await expect.poll(async () => findInsecureKeys(await read()), POLL).toBe('clients');
    await expectData();
    await restartAll();
    await rbd('--id', 'quorate-recovery', '--key', secret, 'export', 'vms/disk', join(root, 'with-old-key'));
  });

  it('accepts only encrypted connections', async () => {
    const { monitors, user, secret } = await call(0, 'readCephConnection', { fsid, user: 'quorate' });
    const options = ['--conf', '/dev/null', '-m', monitors.join(), '--id', user, '--keyfile', '-', 'ls', 'vms'];
    const list = (...more: string[]) =>
      run('rbd', [...options, '--client-mount-timeout=5', ...more], { input: secret });
    expect(await list()).toBe('disk\n');
    await expect(list('--ms-mon-client-mode=crc')).rejects.toThrow();
  });

  it('stores maintenance flags and the released reserve in Ceph', async () => {
    await change({ kind: 'setMaintenance', host: 'b', isOn: true });
    await change({ kind: 'setReserve', isReleased: true });
    expect(await read()).toMatchObject({ maintenanceHosts: ['b'], ratios: RELEASED_RATIOS });
    await change({ kind: 'setMaintenance', host: 'b', isOn: false });
    await change({ kind: 'setReserve', isReleased: false });
    expect(await read()).toMatchObject({ maintenanceHosts: [], ratios: { full: 0.95 } });
  });

  it('deletes a working disk only after another disk has its data', async () => {
    const uuid = await findOsd('b');
    expect(await change({ kind: 'finishRemoval', uuid })).toBe(false);
    await change({ kind: 'startRemoval', uuid });
    expect(await change({ kind: 'finishRemoval', uuid })).toBe(false);
    await change({ kind: 'cancelRemoval', uuid });
    await waitUntilClean();
    await call(1, 'createOsd', { fsid, disk: await selectDisk(1) });
    await change({ kind: 'startRemoval', uuid });
    await waitUntilClean();
    // An OSD that has added itself again after a purge is likewise missing from the CRUSH map.
    await ceph('osd', 'crush', 'rm', 'osd.1');
    const finishRemoval = () => change({ kind: 'finishRemoval', uuid });
    await expect.poll(() => finishRemoval().then(() => ceph('osd', 'dump')), POLL).toMatch(/^osd\.1 .*destroyed/m);
    // The purge waits for the daemon to exit, although Ceph would allow it.
    await expect.poll(() => ceph('osd', 'safe-to-destroy', '1'), POLL).toBeDefined();
    vi.setSystemTime(JSON.parse(await ceph('osd', 'dump', '--format', 'json')).osd_xinfo[1].down_stamp);
    expect(await finishRemoval().finally(() => vi.useRealTimers())).toBe(false);
    await expect.poll(finishRemoval, POLL).toBe(true);
    await call(1, 'cleanUpCeph', { fsid, mayLeave: true });
    const { membership } = await call(1, 'readCephMembership', {});
    expect(membership).toMatchObject({ hasMonitor: true, osds: [{ diskId: 'disk-2' }] });
    await waitUntilClean();
    const { osds, checks } = await read();
    expect(osds.map(({ host, isUp }) => [host, isUp])).toEqual(['a', 'c', 'b'].map((host) => [host, true]));
    expect(checks.map(({ code }) => code)).not.toContain('OSD_FLAGS');
    await expectData();
  });

  it('replaces a dead host without that host, which deletes its daemons when it returns', async () => {
    const uuid = await findOsd('c');
    await hosts[2]?.powerOff();
    await expect.poll(read, POLL).toMatchObject({ data: { degraded: 64, inactive: 0 } });
    expect(await call(0, 'checkCephStop', { fsid, host: 'b' })).toEqual({ isSafe: false });
    expect(await change({ kind: 'removeMonitor', name: 'b' })).toBe(false);
    await expectData();
    await change({ kind: 'startRemoval', uuid });
    expect(await change({ kind: 'finishRemoval', uuid })).toBe(false);
    await addHost(3, 'c');
    await expect.poll(() => change({ kind: 'finishRemoval', uuid }), POLL).toBe(true);
    await waitUntilClean();
    await hosts[2]?.powerOn();
    await call(2, 'cleanUpCeph', { fsid, mayLeave: true });
    expect(await call(2, 'readCephMembership', {})).toEqual({ membership: null });
    expect((await read()).monitors).toContainEqual({ name: 'c', address: peers[3], isInQuorum: true });
    await expectData();
  });

  /** The indexes of the hosts after the replacement. */
  const indexes = { a: 0, b: 1, c: 3 };
  type Name = keyof typeof indexes;
  const reboot = async (name: Name, address: string): Promise<void> => {
    await hosts[indexes[name]]?.close();
    hosts[indexes[name]] = await startHost(indexes[name], address);
  };
  const readMove = async (name: Name) => (await call(indexes[name], 'readCephMembership', {})).membership?.move;
  const expectWorkingAt = async (addresses: readonly string[]): Promise<void> => {
    const monitors = addresses.map((address) => ({ address, isInQuorum: true }));
    const osds = addresses.map(() => ({ isUp: true }));
    await expect.poll(read, POLL).toMatchObject({ monitors, osds, data: { clean: 64 } });
    await rbd('import', join(root, 'data'), `vms/${randomUUID()}`);
    await expectData();
  };

  it('follows the new address of one host while the others have a quorum', async () => {
    const monitors = ['127.67.0.1', '127.67.1.2', '127.67.0.4'];
    const move = { fsid, address: '127.67.1.2', peers, monitors };
    await expect(call(1, 'moveCeph', move)).rejects.toMatchObject({ code: 'CONFLICT' });
    await expect(call(1, 'readCephMonitorMap', { fsid })).rejects.toMatchObject({ code: 'CONFLICT' });
    await reboot('b', move.address);
    await expect.poll(async () => (await read()).monitors[1]?.isInQuorum, POLL).toBe(false);
    await call(1, 'moveCeph', move);
    for (const index of Object.values(indexes)) await call(index, 'configureCeph', { fsid, peers, monitors });
    expect([await readMove('a'), await readMove('b')]).toEqual([undefined, undefined]);
    await expectWorkingAt(monitors);
  });

  it('follows the new addresses of all hosts, despite an interruption and a host that returns later', async () => {
    // The host a takes the address of the offline host, and the new addresses sort in another order.
    const addresses = { a: '127.67.0.4', b: '127.66.0.2', c: '127.67.2.3' };
    const early = ['a', 'b'] as const;
    await hosts[indexes.c]?.powerOff();
    for (const name of early) await reboot(name, addresses[name]);
    const plan = async () => {
      const readStored = async (name: Name) => {
        const { map } = await call(indexes[name], 'readCephMonitorMap', { fsid });
        return map === null ? [] : [{ name, address: addresses[name], stored: map }];
      };
      const map = planMonitorMap((await Promise.all(early.map(readStored))).flat()) ?? expect.unreachable();
      return { fsid, peers, map, monitors: map.monitors.map(({ address }) => address) };
    };
    const interrupted = await plan();
    await call(0, 'moveCeph', { ...interrupted, address: addresses.a });
    const { map, ...lists } = await plan();
    for (const name of early) await call(indexes[name], 'moveCeph', { ...lists, map, address: addresses[name] });
    await expect
      .poll(read, POLL)
      .toMatchObject({ monitors: [true, true, false].map((isInQuorum) => ({ isInQuorum })) });
    for (const name of early) {
      expect(await readMove(name)).toBe('injected');
      await call(indexes[name], 'moveCeph', { ...lists, address: addresses[name] });
      expect(await readMove(name)).toBeUndefined();
    }
    await expectData();

    await reboot('c', addresses.c);
    await call(indexes.c, 'configureCeph', lists);
    expect(await readMove('c')).toBe('started');
    const monitors = Object.values(addresses);
    await call(indexes.c, 'moveCeph', { ...lists, monitors, address: addresses.c });
    await expectWorkingAt(monitors);
    // The new addresses must also be in the monitors' databases.
    for (const name of ['a', 'b', 'c'] as const) await reboot(name, addresses[name]);
    await expectWorkingAt(monitors);
  });
});
