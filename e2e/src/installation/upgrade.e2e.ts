/** Upgrades replicas and nodes to the next release with apt, from a repository that the test builds. */
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { expect, it, onTestFinished } from 'vitest';
import etcdVersions from '../../../scripts/lib/etcd-versions.json' with { type: 'json' };
import { repackDebs } from '../harness/packages';
import { repoRoot, testDir } from '../harness/paths';
import type { SystemdHost } from '../harness/systemd-hosts';
import { listMembers } from './install-steps';
import { createApi, installCluster } from './storage-cluster';
import { INSTALLATION, PUBLISH, startHosts, step, usePackages } from './test-hosts';
import { REPLICA_NODE, setUpNodes } from './vms-under-systemd';

type Hosts = readonly [replica: SystemdHost, node: SystemdHost];

const WAIT = { timeoutMs: 600_000 };
const NEXT_VERSION = '90.0.0';
const NEXT_ETCD = etcdVersions['3.7'];
const UPGRADED = { quorateVersion: NEXT_VERSION, etcdVersion: NEXT_ETCD };
const LIST_VERSIONS = "dpkg-query -W 'quorate*' | cut -f 2 | sort -u";
const VM_PID = "systemctl show --property MainPID --value 'quorate-vm-*' | grep '^[1-9]'";

const getPackages = usePackages();
const onAll = (hosts: readonly SystemdHost[], command: string) =>
  Promise.all(hosts.map(async (host) => (await host.runOrThrow(command, WAIT)).trim()));
const expectFailure = (result: unknown, text: string): void =>
  expect(result).toMatchObject({ code: 69, stdout: expect.stringContaining(text) });

const checkFailedSource = async (hosts: Hosts): Promise<string> => {
  const [replica, node] = hosts;
  await node.write('/etc/apt/sources.list.d/down.list', 'deb http://127.0.0.1:9/ stable main\n');
  await node.runOrThrow('mv /etc/apt/sources.list /root');
  expectFailure(await replica.run(`quorate host update ${node.name} --yes`, WAIT), 'No package source');
  await node.runOrThrow('mv /root/sources.list /etc/apt');
  const stdout = await replica.runOrThrow('quorate task resume host.update', WAIT);
  expect(stdout).toMatch(/Updates may be missing.*127\.0\.0\.1:9/);
  await replica.runOrThrow('sh /repo/publish demo 2 true');
  await replica.runOrThrow(`quorate host update ${node.name} --yes --no-wait`, WAIT);
  await expect.poll(() => node.isOn(), { timeout: WAIT.timeoutMs, interval: 2_000 }).toBe(false);
  await node.boot();
  const readStatus = () => replica.runOrThrow('quorate task show host.update');
  await expect.poll(readStatus, { timeout: WAIT.timeoutMs, interval: 2_000 }).toMatch(/succeeded.*may be missing/s);
  expect(await node.runOrThrow('dpkg-query -W demo | cut -f 2')).toBe('2\n');
  expect(await onAll(hosts, LIST_VERSIONS)).toEqual([QUORATE_VERSION, QUORATE_VERSION]);
  await node.runOrThrow('rm /etc/apt/sources.list.d/down.list');
  return readStatus();
};

const checkUpgrade = async (hosts: Hosts): Promise<string> => {
  const [replica, node] = hosts;
  await replica.runOrThrow('sh /repo/publish demo 3 true');
  const offers = await replica.runOrThrow('quorate host update --check', WAIT);
  expect(offers.split(`Quorate ${NEXT_VERSION} available`)).toHaveLength(3);
  for (const host of [REPLICA_NODE, node.name])
    await replica.runOrThrow(`quorate vm create on-${host} --image tiny --memory 16M --node ${host}`, WAIT);
  const pids = await onAll(hosts, VM_PID);

  expectFailure(
    await replica.run('quorate cluster upgrade --yes', WAIT),
    'would upgrade or remove other packages: demo.',
  );
  await node.runOrThrow('dpkg -i /repo/demo.deb && touch /broken');
  expectFailure(
    await replica.run('quorate task resume host.upgrade', WAIT),
    'error processing package quorate-appliance',
  );
  await node.runOrThrow('dpkg --unpack /repo/demo.deb');
  expectFailure(await replica.run('quorate task resume host.upgrade', WAIT), 'other packages has not finished: demo.');
  expect((await replica.runOrThrow(LIST_VERSIONS)).trim()).toBe(QUORATE_VERSION);
  await node.runOrThrow('dpkg --configure demo && rm /broken');
  await replica.runOrThrow('quorate task cancel host.upgrade', WAIT);
  const output = await replica.runOrThrow('quorate cluster upgrade --yes', WAIT);

  expect(await onAll(hosts, `dpkg --audit; ${LIST_VERSIONS}`)).toEqual([NEXT_VERSION, NEXT_VERSION]);
  await expect.poll(() => listMembers(replica), { timeout: 60_000 }).toMatchObject([UPGRADED]);
  const listAgents = async () =>
    (await replica.runOrThrow('quorate node list --json')).match(/(?<="quorateVersion": ?")[^"]+/g);
  await expect.poll(listAgents, { timeout: 60_000, interval: 2_000 }).toEqual([NEXT_VERSION, NEXT_VERSION]);
  expect(await onAll(hosts, VM_PID)).toEqual(pids);
  expect((await replica.run('quorate cluster upgrade --yes', WAIT)).stderr).toContain('No release newer');
  return output;
};

/** Creates an empty directory that exists until the test ends. */
const createDirectory = (name: string): string => {
  const dir = testDir(name);
  const remove = () => rmSync(dir, { recursive: true, force: true });
  remove();
  onTestFinished(remove);
  mkdirSync(dir, { recursive: true });
  return dir;
};

const addNextRelease = async (hosts: readonly SystemdHost[], repository: string): Promise<void> => {
  await onAll(hosts, "echo 'deb [trusted=yes] file:/repo ./' > /etc/apt/sources.list");
  const etcdDir = path.join(repoRoot(), '.quorate/tools/etcd-versions', NEXT_ETCD);
  await repackDebs(getPackages(), { version: NEXT_VERSION, to: repository, etcdDir });
};

it('upgrades Quorate, etcd and the nodes with apt while the VMs keep running', INSTALLATION, async () => {
  const repository = createDirectory('apt-upgrade');
  const packages = getPackages();
  const hosts = (await startHosts(2, {
    suite: 'trixie',
    areNodes: true,
    packages,
    volumes: [`${repository}:/repo`],
  })) as Hosts;
  const [replica, node] = hosts;
  await setUpNodes(hosts);
  await replica.write('/repo/publish', PUBLISH);
  await replica.runOrThrow(
    `sh /repo/publish demo 1 true && sh /repo/publish quorate-appliance ${QUORATE_VERSION} true`,
  );
  await node.runOrThrow('dpkg -i /repo/*.deb');
  await addNextRelease(hosts, repository);
  await replica.runOrThrow(`sh /repo/publish quorate-appliance ${NEXT_VERSION} '[ ! -e /broken ]' 'demo (>= 3)'`, WAIT);

  await step('an unreachable source does not block other updates, which omit Quorate', () => checkFailedSource(hosts));
  await step('an upgrade that failed halfway is completed by repeating it', () => checkUpgrade(hosts));
});

it('upgrades three replicas while their HA VMs keep running', INSTALLATION, async () => {
  const repository = createDirectory('apt-upgrade');
  const volumes = [`${repository}:/repo`, `${createDirectory('apt-upgrade-pool')}:/srv/shared`];
  const hosts = await startHosts(3, { suite: 'trixie', areNodes: true, packages: getPackages(), volumes });
  const toMember = (index: number) => ({ name: `quorate-${index}`, host: hosts[index] as SystemdHost });
  const members = [toMember(0), toMember(1), toMember(2)] as const;
  const { host: first } = members[0];
  const { quorate, readVm } = createApi(first);
  await installCluster(members);
  await quorate(
    `storage create shared --path /srv/shared --shared ${members.map(({ name }) => `--node ${name}`).join(' ')}`,
  );
  for (const { name } of members)
    await quorate(`vm create on-${name} --image tiny --memory 16M --node ${name} --pool shared --ha`);
  const pids = await onAll(hosts, VM_PID);
  await addNextRelease(hosts, repository);
  await first.write('/repo/publish', PUBLISH);
  await first.runOrThrow('sh /repo/publish demo 1 true', WAIT);
  await quorate('host update --check');

  await step('upgrade', () => quorate('cluster upgrade --yes'));
  expect(await quorate('task show host.upgrade')).toMatch(/The cluster backup \S+ was created first/);
  await expect.poll(() => listMembers(first), { timeout: 60_000 }).toMatchObject(Array(3).fill(UPGRADED));
  expect(await onAll(hosts, VM_PID)).toEqual(pids);
  for (const { name } of members) expect((await readVm(`on-${name}`)).status.state).toBe('running');
});
