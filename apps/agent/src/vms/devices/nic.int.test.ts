// Tests changes to the NICs of running VMs, with real QEMU processes that have dropped their privileges if possible.

import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Forward } from '@quorate/core/vms/forward';
import type { NetworkConfig, VmNic, VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher } from '@quorate/qemu/launcher';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { createTestLauncher, installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { addNetdevWithDescriptors } from '../../networks/add-netdev';
import { startNetworkService } from '../../networks/service';
import { isTunOpenToAllUsers } from '../../networks/taps';
import { linkInMemory } from '../../testing/link-in-memory';
import { openTestNode, withoutNetworkService } from '../../testing/test-node';

const LINUX_IMAGE = join(import.meta.dirname, '../../../../../.quorate/tools/tiny-linux.qcow2');
const PATH = `${TEST_SEARCH_PATH}:/usr/sbin:/sbin`;
const FORWARD_ADDRESS = '127.0.172.2';
const POLL = { timeout: 45_000, interval: 20 };
const canHotPlugTaps =
  isTunOpenToAllUsers() &&
  spawnSync('unshare', ['--net', 'ip', 'tuntap', 'add', 'dev', 'trial', 'mode', 'tap'], { env: { PATH } }).status === 0;

/** Returns a NIC in the overlay network 10.93.`id`.0/24. */
const natNic = (id: number, fields: Partial<VmNic> = {}, options: Partial<NetworkConfig> = {}): VmNic => ({
  network: {
    name: `nat${id}`,
    project: 'default',
    type: 'overlay',
    bridge: null,
    cidr: `10.93.${id}.0/24`,
    gateway: null,
    ...options,
  },
  ...{ mac: `52:54:00:00:01:0${id}`, address: `10.93.${id}.3`, forwards: [], ...fields },
});
const BRIDGED_NIC: VmNic = {
  network: { name: 'office', project: 'default', type: 'bridge', bridge: 'br0', cidr: null, gateway: null },
  mac: '52:54:00:00:02:01',
  address: null,
  forwards: [],
};
const toForwards = (...ports: number[]): Forward[] =>
  ports.map((hostPort) => ({ protocol: 'tcp', hostPort, guestPort: 80 }));

/** Creates a network namespace with the bridge br0, and scripts in `dir` that run `ip` and `perl` there. */
const createBridgedHost = async (dir: string): Promise<string[]> => {
  const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat']);
  onTestFinished(() => void holder.kill());
  await once(holder.stdout, 'data');
  const enter = ['nsenter', `--target=${holder.pid}`, '--net'];
  writeFileSync(join(dir, 'ip'), `#!/bin/sh\nPATH='${PATH}'\nexec ${enter.join(' ')} ip "$@"\n`, { mode: 0o755 });
  writeFileSync(join(dir, 'perl'), `#!/bin/sh\nPATH='${PATH}'\nexec ${enter.join(' ')} perl "$@"\n`, { mode: 0o755 });
  const input = 'link add br0 up type bridge\naddress add 192.168.7.1/24 dev br0\n';
  execFileSync(join(dir, 'ip'), ['-batch', '-'], { input });
  return enter;
};

const setUp = async ({ hasBridge = false, ...overrides }: Partial<Launcher> & { hasBridge?: boolean } = {}) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-nics-'));
  const link = linkInMemory({ dir, searchPath: `${dir}:${PATH}` });
  const enter = hasBridge ? await createBridgedHost(dir) : [];
  const detached = await createTestLauncher(PATH);
  const launcher: Launcher = {
    ...detached,
    ...overrides,
    launch: (launch) => detached.launch({ ...launch, command: [...enter, ...launch.command] }),
  };
  onTestFinished(async () => {
    await link.close();
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  const forwarding = { forward_address: FORWARD_ADDRESS, forward_ports: '80,18100-18199' };
  const node = await openTestNode({
    launcher,
    networks: await startNetworkService(link.context, { ...withoutNetworkService(forwarding), launcher }),
  });
  let serial = 1;
  /** Sends new NICs, and returns the VM's status once the node has tried the change. */
  const setNics = async ({ spec }: { readonly spec: VmSpec }, nics: VmNic[]) => {
    const changeId = String(++serial);
    const desired = { id: spec.id, spec: { ...spec, nics }, fence: '1', changeId, power: null };
    await node.call(vmCalls.converge, { vms: [desired] });
    await expect.poll(async () => (await node.status(spec))?.change?.id, POLL).toBe(changeId);
    const status = await node.status(spec);
    return { isRestartNeeded: status?.isRestartNeeded, error: status?.change?.error?.message };
  };
  const monitor = async (vm: { readonly dir: string }, command: string) => {
    const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    return String(await qmp.run('human-monitor-command', { 'command-line': command }).finally(qmp.close));
  };
  const bootLinux = async (nics: VmNic[], cpus = 1) => {
    const vm = node.createVm({ memoryBytes: 2 ** 28, cpus, nics });
    copyFileSync(LINUX_IMAGE, vm.disk);
    await node.call(vmCalls.start, vm);
    const terminal = await node.serial(vm);
    await expect.poll(terminal.text, { timeout: 150_000 }).toContain('login:');
    await terminal.type('root\n', '# ');
    return { ...vm, terminal };
  };
  const ip = (line: string) => execFileSync(join(dir, 'ip'), line.split(' '), { encoding: 'utf8' });
  const listLinks = () => ip('link show');
  return { dir, node, launcher, setNics, monitor, bootLinux, ip, listLinks };
};
const APPLIED = { isRestartNeeded: false, error: undefined };
const RESTART_NEEDED = { isRestartNeeded: true, error: undefined };

describe.skipIf(installedQemu === null)('the NICs of a running VM', () => {
  it('get new port forwards', async () => {
    const { node, launcher, setNics, monitor } = await setUp();
    const vm = await node.boot({ nics: [natNic(0, { forwards: toForwards(18_101) })] });
    const listPorts = async () => (await monitor(vm, 'info usernet')).match(/\b181\d\d\b/g)?.sort();
    const setForwards = (...ports: number[]) => setNics(vm, [natNic(0, { forwards: toForwards(...ports) })]);
    expect(await setForwards(18_103, 18_102)).toEqual(APPLIED);
    expect(await listPorts()).toEqual(['18102', '18103']);

    const occupant = createServer().listen(18_104, FORWARD_ADDRESS);
    onTestFinished(() => void occupant.close());
    expect((await setForwards(18_102, 18_104)).error).toContain('cannot forward port 18104/tcp');
    if (launcher.users !== null) expect(await setForwards(18_102, 80)).toEqual(RESTART_NEEDED);
    expect(await setForwards(18_102)).toEqual(APPLIED);
    expect(await listPorts()).toEqual(['18102']);
  });

  it('are attached with the hardware that a new process has, so that the memory of the VM loads there', async () => {
    const { node, setNics, monitor } = await setUp();
    const vm = await node.boot({ nics: [natNic(2, { slot: 2 })] });
    const nics = [
      natNic(2, { slot: 2 }),
      natNic(0, { slot: 3 }, { mtu: 1_400 }),
      natNic(5, { slot: 5, model: 'e1000e' }),
    ];
    expect(await setNics(vm, nics)).toEqual(APPLIED);
    expect(await setNics(vm, [...nics, natNic(1, { slot: 1 })])).toEqual(RESTART_NEEDED);
    expect(await setNics(vm, nics)).toEqual(APPLIED);
    await node.restart();
    expect(await node.status(vm)).toMatchObject({ state: 'running', isRestartNeeded: false });
    expect(await monitor(vm, 'info network')).toMatch(/nic-device5:.*model=e1000e,macaddr=52:54:00:00:01:05/);

    await (await node.serial(vm)).type('C', 'count 1');
    const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'attached', hasMemory: true });
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, nics, snapshots: [snapshot] } });
    await node.call(vmCalls.revert, { ...vm, name: 'attached', hasMemory: true });
    await (await node.serial(vm)).type('C', 'count 2');
  });

  it('keep their default route until a restart, also in the memory of a snapshot', async () => {
    const { node, setNics } = await setUp();
    const vm = await node.boot();
    expect(await setNics(vm, [natNic(0), natNic(1)])).toEqual(APPLIED);
    const moved = [natNic(0), natNic(1, { defaultRoute: true })];
    expect(await setNics(vm, moved)).toEqual(RESTART_NEEDED);
    expect(await setNics(vm, [natNic(0, { defaultRoute: false }), natNic(1)])).toEqual(RESTART_NEEDED);
    expect(await setNics(vm, [natNic(0, { defaultRoute: true }), natNic(1)])).toEqual(APPLIED);
    const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true });

    expect(await setNics(vm, [natNic(0), natNic(1), natNic(2, { defaultRoute: true })])).toEqual(RESTART_NEEDED);
    await node.restart();
    expect(await node.status(vm)).toMatchObject({ state: 'running', isRestartNeeded: true });
    const edited = { ...vm, spec: { ...vm.spec, nics: moved, snapshots: [snapshot] } };
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    await node.call(vmCalls.start, edited);
    expect(await node.status(vm)).toMatchObject({ state: 'running', isRestartNeeded: false });
    await node.call(vmCalls.revert, { ...edited, name: 'before', hasMemory: true });
    expect(await node.status(vm)).toMatchObject({ state: 'running', isRestartNeeded: true });
  });

  it.runIf(canHotPlugTaps)('are connected to their bridge only while the VM is not isolated', async () => {
    const { node, setNics, listLinks } = await setUp({ hasBridge: true });
    const vm = await node.boot({ nics: [BRIDGED_NIC], isolated: true });
    expect(listLinks()).not.toContain('master br0');
    for (const isolated of [false, true]) {
      expect(await setNics({ spec: { ...vm.spec, isolated } }, [BRIDGED_NIC])).toEqual(APPLIED);
      expect(listLinks().includes('master br0')).toBe(!isolated);
    }
  });

  it.runIf(canHotPlugTaps)('are not attached to a bridge with a port that cannot carry their packets', async () => {
    const { node, setNics, ip } = await setUp({ hasBridge: true });
    const vm = await node.boot();
    ip('link add uplink mtu 1400 master br0 type veth');
    ip('link set br0 mtu 9000');
    expect((await setNics(vm, [BRIDGED_NIC])).error).toContain('has an MTU of 1400, but the network requires 1500');
    const withMtu = (mtu: number) => [{ ...BRIDGED_NIC, network: { ...BRIDGED_NIC.network, mtu } }];
    expect(await setNics(vm, withMtu(1_400))).toEqual(APPLIED);
    expect(await setNics(vm, withMtu(1_300))).toEqual(RESTART_NEEDED);
  });

  it.runIf(canHotPlugTaps)(
    'can get the queues of their TAP device from the agent',
    { tags: ['extended'] },
    async () => {
      const { dir, node, monitor, ip } = await setUp({ hasBridge: true });
      const vm = { ...(await node.boot()), signal: new AbortController().signal };
      const add = (id: string, ifname: string, queues: number) =>
        addNetdevWithDescriptors(
          vm,
          { type: 'tap', id, ifname, queues, vhost: false },
          { searchPath: dir, commandPrefix: [] },
        );
      ip('tuntap add dev many mode tap multi_queue');
      ip('tuntap add dev single mode tap');
      await expect(add('net0', 'missing', 2)).rejects.toThrow('there is no device missing');
      await expect(add('not an ID', 'many', 4)).rejects.toMatchObject({ code: 'QEMU_FAILED' });
      await add('net0', 'many', 3);
      await add('net1', 'single', 1);
      expect(ip('-details link show many')).toMatch(/numqueues 3 /);
      expect((await monitor(vm, 'info network')).match(/^net\d: index=\d/gm)).toHaveLength(4);
    },
  );

  it('wait for a restart if the sandbox of the process does not allow their network', async () => {
    const { node, setNics } = await setUp({ getNetworkAccess: () => 'tap' });
    expect(await setNics(await node.boot(), [natNic(0)])).toEqual(RESTART_NEEDED);
  });

  it('are disconnected even if the guest does not release them', { tags: ['extended'] }, async () => {
    const { node, setNics, monitor } = await setUp();
    const vm = await node.boot({ nics: [natNic(0, { forwards: toForwards(18_105) })] });
    expect(await setNics(vm, [])).toEqual(RESTART_NEEDED);
    expect(await monitor(vm, 'info usernet')).not.toContain('18105');
    await node.restart(() => monitor(vm, 'system_reset'));
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running', isRestartNeeded: false });
  });

  it('pass the default route of a removed NIC only to a new NIC', { tags: ['extended'] }, async () => {
    const { node, setNics, monitor } = await setUp();
    const vm = await node.boot({ nics: [natNic(0), natNic(1, { defaultRoute: true })] });
    await setNics(vm, [natNic(0)]);
    await node.restart(() => monitor(vm, 'system_reset'));
    await expect.poll(() => monitor(vm, 'info network'), POLL).not.toContain('nic-device1');
    expect(await setNics(vm, [natNic(0)])).toEqual(RESTART_NEEDED);
    expect(await setNics(vm, [natNic(0), natNic(2, { defaultRoute: true })])).toEqual(APPLIED);
  });

  it.skipIf(!canHotPlugTaps)('leave their bridge before the guest releases them', { tags: ['extended'] }, async () => {
    const { node, setNics, monitor, listLinks } = await setUp({ hasBridge: true });
    const vm = await node.boot({ nics: [BRIDGED_NIC] });
    expect(await setNics(vm, [])).toEqual(RESTART_NEEDED);
    expect(listLinks()).toMatch(/: qt.*state DOWN/);
    expect(listLinks()).not.toContain('master br0');
    await node.restart(() => monitor(vm, 'system_reset'));
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running', isRestartNeeded: false });
    expect(listLinks()).not.toContain(': qt');
  });
});

describe.skipIf(installedQemu === null || !existsSync(LINUX_IMAGE))(
  'the NICs of a running Linux guest',
  { tags: ['extended'], timeout: 240_000 },
  () => {
    const waitForNic = (name: string) =>
      `until [ -e /sys/class/net/${name} ]; do sleep 1; done; ip link set ${name} up`;

    it("get their address and the network's MTU, and keep working after a revert", async () => {
      const { node, setNics, bootLinux } = await setUp();
      const vm = await bootLinux([natNic(0)]);
      const nics = [natNic(0), natNic(1, { forwards: toForwards(18_106) }, { mtu: 1_400 })];
      expect(await setNics(vm, nics)).toEqual(APPLIED);
      await vm.terminal.type(`${waitForNic('eth1')}; udhcpc -qi eth1 -s /bin/true\n`, 'lease of 10.93.1.3');
      await vm.terminal.type('cat /sys/class/net/eth1/mtu\n', '1400');
      await vm.terminal.type('ip address add 10.93.1.3/24 dev eth1; echo page >/tmp/index.html\n', '# ');
      await vm.terminal.type('httpd -h /tmp; echo up-$?\n', 'up-0');
      const fetchPage = async () =>
        (await fetch(`http://${FORWARD_ADDRESS}:18106/`, { headers: { connection: 'close' } })).text();
      expect(await fetchPage()).toBe('page\n');

      const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'added', hasMemory: true });
      await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, nics, snapshots: [snapshot] } });
      await node.call(vmCalls.revert, { ...vm, name: 'added', hasMemory: true });
      await expect.poll(fetchPage, POLL).toBe('page\n');
    });

    it('keep their link down from the start and after a snapshot, until it is set up', async () => {
      const { node, setNics, bootLinux } = await setUp();
      const nics = [natNic(0), natNic(1, { linkDown: true }), natNic(2, { linkDown: true })];
      const vm = await bootLinux(nics);
      // A new terminal repeats the earlier output, so each check prints another word.
      const expectLinks = (links: string, word: string) =>
        vm.terminal.type(
          `sleep 3; until [ "$(cat /sys/class/net/eth?/carrier | xargs)" = "${links}" ]; do sleep 1; done; echo ${word}-$?\n`,
          `${word}-0`,
        );
      await vm.terminal.type(`${['eth0', 'eth1', 'eth2'].map(waitForNic).join('; ')}; echo up-$?\n`, 'up-0');
      await expectLinks('1 0 0', 'booted');
      await node.restart();
      vm.terminal = await node.serial(vm);
      await node.call(vmCalls.snapshot, { ...vm, name: 'paused', hasMemory: true });
      await expectLinks('1 0 0', 'resumed');
      const changed = nics.map((nic, slot): VmNic => ({ ...nic, linkDown: slot === 0 || undefined }));
      expect(await setNics(vm, changed)).toEqual(APPLIED);
      await expectLinks('0 1 1', 'changed');
    });

    it.skipIf(!canHotPlugTaps)('have a queue for each vCPU of the process, also after a revert', async () => {
      const { node, setNics, bootLinux, ip } = await setUp({ hasBridge: true });
      const vm = await bootLinux([BRIDGED_NIC], 2);
      const nics = [BRIDGED_NIC, { ...BRIDGED_NIC, mac: '52:54:00:00:02:02' }];
      expect(await setNics({ spec: { ...vm.spec, cpus: 3 } }, nics)).toEqual(RESTART_NEEDED);
      expect(await setNics(vm, nics)).toEqual(APPLIED);
      await vm.terminal.type(`${waitForNic('eth1')}; ip address add 192.168.7.2/24 dev eth1\n`, '# ');
      await vm.terminal.type('echo queues-$(ls -d /sys/class/net/eth*/queues/rx-* | wc -l)\n', 'queues-4');
      await node.restart();
      expect((await node.status(vm))?.nics).toMatchObject(nics.map(({ mac }) => ({ mac, queues: 2 })));

      const snapshot = await node.call(vmCalls.snapshot, { ...vm, name: 'queues', hasMemory: true });
      await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, nics, snapshots: [snapshot] } });
      await node.call(vmCalls.revert, { ...vm, name: 'queues', hasMemory: true });
      await (await node.serial(vm)).type('ping -c 1 -w 30 192.168.7.1\n', '1 packets received');
      expect(ip('-details link show').match(/numqueues 2 /g)).toHaveLength(2);
    });

    it.skipIf(!canHotPlugTaps)('are attached to a bridge, but never with a tag that the bridge ignores', async () => {
      const { node, setNics, bootLinux, listLinks } = await setUp({ hasBridge: true });
      const vm = await bootLinux([]);
      expect((await setNics(vm, [{ ...BRIDGED_NIC, vlan: 20 }])).error).toContain('br0 on this host is not VLAN-aware');
      expect(listLinks()).not.toContain(': qt');

      expect(await setNics(vm, [BRIDGED_NIC])).toEqual(APPLIED);
      await vm.terminal.type(`${waitForNic('eth0')}; ip address add 192.168.7.2/24 dev eth0\n`, '# ');
      await vm.terminal.type('ping -c 1 -w 30 192.168.7.1\n', '1 packets received');
      expect((await setNics(vm, [{ ...BRIDGED_NIC, vlan: 20 }])).error).toContain('not VLAN-aware');
      expect(listLinks()).not.toContain('master br0');
      expect(await setNics(vm, [BRIDGED_NIC])).toEqual(APPLIED);
      await vm.terminal.type('ping -c 1 -w 30 192.168.7.1\n', '1 packets received');

      await setNics(vm, []);
      expect(listLinks()).not.toContain('master br0');
      await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running', isRestartNeeded: false });
      expect(listLinks()).not.toContain(': qt');
    });
  },
);
