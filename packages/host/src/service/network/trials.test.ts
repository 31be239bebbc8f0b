// Tests trials with real files and a simulated kernel. e2e/src/installation/host-network.e2e.ts tests the real one.

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import { exampleLink, exampleNetworkReport } from '@quorate/core/hosts/network/example-report';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { exec } from '@quorate/kit/exec';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { createNetworkFiles } from './files';
import { planKernelChanges } from './kernel-plan';
import { listStorageProbes } from './probes';
import type { NetworkSystem } from './system';
import { startTrials } from './trials';

const { links, readOnly } = exampleNetworkReport('10.0.0.11/24');
const toConfig = (...interfaces: readonly object[]) => HostNetworkConfigSchema.parse({ interfaces });
const FIRST = toConfig({ type: 'ethernet', name: 'eno2', addresses: ['10.20.0.11/24'] });
const SECOND = toConfig({ type: 'ethernet', name: 'eno2' }, { type: 'bridge', name: 'br1', ports: ['eno2'] });
/** Short waits pass immediately, and a trial of ten minutes never expires. */
const clock: Clock = { ...systemClock, sleep: (ms, signal) => systemClock.sleep(ms < 60_000 ? 0 : ms, signal) };

/** Starts a host that has committed `FIRST`, and has a file of the administrator. */
const startHost = async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-network-'));
  await writeFile(join(dir, '20-wired.network'), 'of the administrator');
  const kernel = { failures: 0, reloads: 0, isArmed: false, links, reachable: ['10.20.0.5'] };
  const system: NetworkSystem = {
    observeLinks: async () => kernel.links,
    hasDevice: async (name) => name === 'wg0',
    listStorageProbes: async () => ['10.20.0.5', '10.20.0.6'].map((address) => ({ kind: 'tcp', address, port: 2049 })),
    runProbe: async ({ address }) => (kernel.reachable.includes(address) ? null : `cannot connect to ${address}`),
    findReadOnlyReasons: async () => readOnly,
    arm: async () => void Object.assign(kernel, { isArmed: true }),
    disarm: async () => void Object.assign(kernel, { isArmed: false }),
    waitForNics: async () => undefined,
    reload: async () => void Object.assign(kernel, { reloads: kernel.reloads + 1 }),
    converge: async (_, writeFiles) => {
      await writeFiles([]);
      if (kernel.failures-- > 0) throw new Error('the reload failed');
    },
  };
  let process = new AbortController();
  const start = () => {
    process.abort();
    process = new AbortController();
    return startTrials({ files: createNetworkFiles(dir), system, clock, logger: silentLogger, signal: process.signal });
  };
  onTestFinished(() => {
    process.abort();
    return rm(dir, { recursive: true });
  });
  const readFiles = async () => {
    const names = (await readdir(dir)).filter((name) => name !== 'quorate-trial' && !name.endsWith('.d'));
    return Promise.all(names.map(async (name) => [name, await readFile(join(dir, name), 'utf8')]));
  };
  const trials = start();
  const apply = async (id: string, config: typeof FIRST, timeoutSeconds = 600) => {
    const { revision } = await trials.observe();
    return trials.apply({ id, config, baseRevision: revision, needsConfirmation: true, timeoutSeconds });
  };
  await apply('first', FIRST);
  await trials.commit('first');
  return { dir, kernel, trials, start, apply, readFiles, committed: await readFiles() };
};

it('reverts a trial that is not committed in time, and rejects a late commit', async () => {
  const { trials, apply, readFiles, committed, kernel } = await startHost();
  await apply('second', SECOND, 1);
  await expect.poll(async () => (await trials.observe()).trial).toMatchObject({ revertCause: 'timeout' });
  expect(await trials.commit('second')).toMatchObject({ phase: 'reverted' });
  expect(await readFiles()).toEqual(committed);
  expect(kernel.isArmed).toBe(false);
});

it('reports the committed configuration during a trial, and accepts only a retry of that trial', async () => {
  const { trials, apply, kernel } = await startHost();
  const trial = await apply('second', SECOND);
  expect(kernel.isArmed).toBe(true);
  expect(await apply('second', SECOND)).toEqual(trial);
  await expect(apply('third', FIRST)).rejects.toMatchObject({ code: 'CONFLICT' });
  const before = await trials.observe();
  expect(before.config).toEqual(FIRST);
  await trials.commit('second');
  expect((await trials.observe()).config).toEqual(SECOND);
  const outdated = {
    id: 'late',
    config: FIRST,
    baseRevision: before.revision,
    needsConfirmation: false,
    timeoutSeconds: 60,
  };
  await expect(trials.apply(outdated)).rejects.toThrow('changed since the preview');
});

it('rejects a confirmation while the kernel does not have the new configuration', async () => {
  const { trials, apply } = await startHost();
  await apply('second', SECOND);
  expect((await trials.verify('second')).problems).toContain('br1 does not exist');
  await expect(trials.confirm('second')).rejects.toThrow('not taken effect');
});

it('does not verify a trial that loses a storage server, unless the server was already unreachable', async () => {
  const { trials, apply, kernel } = await startHost();
  await apply('second', toConfig({ type: 'ethernet', name: 'eno2', addresses: ['10.21.0.11/24'] }));
  kernel.links = [exampleLink('eno2', { addresses: ['10.21.0.11/24'], networkFile: '/x/05-quorate-eno2.network' })];
  kernel.reachable = [];
  expect((await trials.verify('second')).problems).toEqual([expect.stringContaining('cannot connect to 10.20.0.5')]);
  await expect(trials.confirm('second')).rejects.toMatchObject({ code: 'CONFLICT' });
  kernel.reachable = ['10.20.0.5'];
  expect((await trials.verify('second')).problems).toEqual([]);
});

it('finds each server to which the host is connected once', async ({ skip }) => {
  skip(spawnSync('ss', ['--version']).status !== 0, 'ss is not installed');
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  onTestFinished(() => void server.close());
  expect(await listStorageProbes([1, port])).toEqual([]);
  const clients = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
  for (const client of clients) onTestFinished(() => void client.destroy());
  await Promise.all(clients.map((client) => once(client, 'connect')));
  expect(await listStorageProbes([1, port])).toEqual([{ kind: 'tcp', address: '127.0.0.1', port }]);
});

it('rejects the start of a trial that arrives after its cancellation', async () => {
  const { trials, apply, kernel } = await startHost();
  await expect(trials.revert('second')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(apply('second', SECOND)).rejects.toThrow('canceled before it started');
  expect(kernel.isArmed).toBe(false);
});

it('rejects a new interface with the name of a device that the report omits', async () => {
  const { apply } = await startHost();
  await expect(apply('second', toConfig({ type: 'bridge', name: 'wg0' }))).rejects.toThrow('wg0 is the name of a');
});

it('reverts a trial that cannot be applied, and repeats a revert that fails', async () => {
  const { trials, apply, readFiles, committed, kernel } = await startHost();
  kernel.failures = 3;
  await apply('second', SECOND);
  await expect.poll(async () => (await trials.observe()).trial).toMatchObject({ revertCause: 'failed' });
  expect(await readFiles()).toEqual(committed);
});

it('reverts a pending trial when the service starts again', async () => {
  const { trials, start, apply, readFiles, committed } = await startHost();
  await apply('second', SECOND);
  await trials.verify('second');
  expect(await readFiles()).not.toEqual(committed);
  expect(await start().commit('second')).toMatchObject({ phase: 'reverted', revertCause: 'restart' });
  expect(await readFiles()).toEqual(committed);
});

it('restores the files with the script of the boot unit, which leaves a committed change alone', async () => {
  const { dir, trials, apply, readFiles, committed } = await startHost();
  const unit = await readFile(new URL('../../../../../deploy/quorate-network-revert.service', import.meta.url), 'utf8');
  const script = /-ec '([^']+)'/.exec(unit)?.[1]?.replaceAll('/etc/systemd/network', dir).replaceAll('sync -f', ':');
  const boot = async () => expect(await exec('sh', ['-ec', script ?? 'false'])).toMatchObject({ code: 0 });
  await boot();
  expect(await readFiles()).toEqual(committed);
  // The administrator's drop-in directory has the prefix of Quorate's files.
  await mkdir(join(dir, '05-quorate-eno2.network.d'));
  await apply('second', SECOND);
  await trials.verify('second');
  await boot();
  expect(await readFiles()).toEqual(committed);
  expect(await trials.observe()).toMatchObject({ config: FIRST, trial: { phase: 'reverted', revertCause: 'boot' } });
});

it('matches a NIC of an older configuration by its address, and follows its new name and its replacement', async () => {
  const { dir, kernel, trials, start, apply } = await startHost();
  const read = (file: string) => readFile(join(dir, `05-quorate-${file}`), 'utf8').catch(() => null);
  const networkFile = '/x/05-quorate-eno2.network';
  await mkdir(join(dir, '05-quorate-eno2.network.d'));
  await writeFile(join(dir, '05-quorate-eno2.network.d/own.conf'), 'drop-in');
  kernel.links = [exampleLink('eno2', { permanentMacAddress: '04:00:00:00:00:0a', networkFile })];
  expect((await trials.observe()).config).toEqual(FIRST);
  expect(await read('eno2.network')).toContain('PermanentMACAddress=04:00:00:00:00:0a');

  kernel.links = [];
  await apply('second', SECOND);
  await trials.commit('second');
  expect(await read('eno2.network')).toContain('PermanentMACAddress=04:00:00:00:00:0a');

  kernel.links = [exampleLink('eno2np1', { permanentMacAddress: '04:00:00:00:00:0a', networkFile })];
  expect((await trials.observe()).config.interfaces).toMatchObject([{ name: 'eno2np1' }, { ports: ['eno2np1'] }]);
  expect([await read('eno2.network'), await read('eno2np1.network.d/own.conf')]).toEqual([null, 'drop-in']);
  expect(kernel.reloads).toBe(0);

  kernel.links = [exampleLink('eno2np1', { permanentMacAddress: '04:00:00:00:00:0b' })];
  start();
  await expect.poll(() => kernel.reloads).toBe(1);
  expect(await read('eno2np1.network')).toMatch(/PermanentMACAddress=04:00:00:00:00:0b.*Bridge=br1/s);
});

it('creates a bond again if an option is removed', () => {
  const build = (options: object) => toConfig({ type: 'bond', name: 'bond0', ports: ['eno1'], ...options });
  const bond = exampleLink('bond0', {
    type: 'bond',
    bond: { mode: 'active-backup', hashPolicy: 'layer2', primary: 'eno1' },
  });
  const plan = (to: object) =>
    planKernelChanges({ from: build({ primary: 'eno1' }), to: build(to), original: [] }, [bond]).beforeReload;
  expect([plan({ primary: 'eno1' }), plan({})]).toEqual([[], ['link delete dev bond0']]);
});

it('gives a NIC and a VLAN their default MAC addresses again, also in a revert', () => {
  const build = (options: object) =>
    toConfig(
      { type: 'ethernet', name: 'eno1', ...options },
      { type: 'vlan', name: 'v9', parent: 'eno1', vlanId: 9, ...options },
    );
  const own = build({ macAddress: '02:00:00:00:00:99' });
  const links = [
    exampleLink('eno1', { macAddress: '02:00:00:00:00:99', permanentMacAddress: '04:00:00:00:00:0a' }),
    exampleLink('v9', { type: 'vlan', vlan: { parent: 'eno1', vlanId: 9 } }),
  ];
  expect(planKernelChanges({ from: own, to: own, original: [] }, links).beforeReload).toEqual([]);
  expect(planKernelChanges({ from: own, to: build({}), original: [] }, links).beforeReload).toEqual([
    'link delete dev v9',
    'link set dev eno1 down',
    'link set dev eno1 address 04:00:00:00:00:0a',
    'link set dev eno1 up',
  ]);
});

it('creates a bond again for another mode, with its VLAN, but never the bridge that has the VMs', () => {
  const build = (mode: string) =>
    toConfig(
      { type: 'ethernet', name: 'eno1' },
      { type: 'bond', name: 'bond0', ports: ['eno1'], mode },
      { type: 'vlan', name: 'v9', parent: 'bond0', vlanId: 9 },
      { type: 'bridge', name: 'br0', ports: ['bond0'], stp: true },
    );
  const plan = planKernelChanges({ from: build('active-backup'), to: build('802.3ad'), original: [] }, [
    exampleLink('eno1', { master: 'bond0' }),
    exampleLink('bond0', { type: 'bond', master: 'br0', bond: { mode: 'active-backup', hashPolicy: 'layer2' } }),
    exampleLink('v9', { type: 'vlan', vlan: { parent: 'bond0', vlanId: 9 } }),
    exampleLink('br0', { type: 'bridge', bridge: { stp: false, isVlanAware: false, vlans: [], hasGuests: true } }),
    exampleLink('docker0', { type: 'bridge' }),
  ]);
  expect(plan.beforeReload).toEqual(['link delete dev bond0', 'link set dev br0 type bridge stp_state 1']);
  expect(new Set(plan.reconfigured)).toEqual(new Set(['bond0', 'eno1', 'v9']));
});
