/**
 * Runs replicated storage on three Debian 13 hosts with systemd, while a guest on each host writes numbered blocks.
 * Quorate installs Ceph, and the test never changes Ceph itself. Every test needs the first one and no other, so
 * `-t "enables|freeze"` runs a part. `npm run test:release` runs the faults and the changes as two parts.
 */

import { execFileSync } from 'node:child_process';
import { StartHostReplacementOutputSchema } from '@quorate/core/api/host-replacements';
import { TaskSchema } from '@quorate/core/api/tasks';
import { CEPH_MONITOR_PORT } from '@quorate/core/storage/ceph';
import { MIB } from '@quorate/core/units';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { findLongestGapMs } from './block-writers';
import { createStorageCluster, INSTALL_NODE, type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { failOver, formatSeconds, LINUX, placeVm, selectDisks, setUpStorage } from './storage-steps';
import { bootAfterShutdown, INSTALLATION, PUBLISH, step, usePackages } from './test-hosts';

const getPackages = usePackages();
let cluster: StorageCluster;
let backupName = '';
let hasFailed = false;

const quorate = (command: string) => cluster.api.quorate(command);
const listOthers = (member: Member): Member[] => cluster.members.filter((other) => other !== member);
const listChecks = async () => (await cluster.api.readCluster()).healthChecks.map(({ code }) => code);
const listBoots = () => cluster.members.map(({ writer }) => cluster.writes.list(writer).at(-1)?.boot);
const onAll = (command: string) =>
  Promise.all(cluster.members.map(async ({ host }) => (await host.runOrThrow(command, WAIT)).trim()));

/** Registers a test that ends with the checks of the storage and of the guests' writes. */
const itRecovers = (title: string, action: () => Promise<string>): void => {
  it(title, async () => {
    if (hasFailed) throw new Error('an earlier step of this scenario failed');
    await step(title, action);
    await step('verify', () => cluster.verify());
  });
};

const enableStorage = async (): Promise<string> => {
  cluster = await createStorageCluster(getPackages());
  await cluster.install();
  await setUpStorage(cluster);
  await quorate('cluster backup create --replica quorate-0 --wait');
  backupName = JSON.parse(await quorate('cluster backup list --json')).snapshots[0].name;
  return quorate('vm list');
};

/** HA VMs stop without etcd, so the storage is tested by reading their disks. */
const stopQuorate = async (): Promise<string> => {
  const [disk] = (await cluster.api.readVm(cluster.members[0].writer)).status.disks;
  await onAll('systemctl stop quorated quorate-host');
  await onAll('systemctl restart quorate-ceph.target');
  await waitFor(() => cluster.readBlocks(disk?.volume ?? ''), { ...WAIT, description: 'Ceph to serve a disk' });
  await expect.poll(() => onAll("pgrep --count --exact 'ceph-(mon|mgr|osd)'"), POLL).toEqual(['3', '3', '3']);
  expect(await onAll('pgrep --exact etcd || true')).toEqual(['', '', '']);
  await onAll('systemctl start quorated');
  return 'Ceph has restarted and served a disk';
};

const checkPorts = async (): Promise<string> => {
  const canConnect = async (from: SystemdHost, target: string) => (await from.run(`nc -z -w 3 ${target}`)).code === 0;
  let count = 0;
  for (const member of cluster.members) {
    const { host } = member;
    const sockets = await host.runOrThrow("ss --no-header --listening --tcp --numeric --processes | grep '\"ceph-'");
    const ports = [...sockets.matchAll(/:(\d+) /g)].map(([, port]) => Number(port));
    expect(ports).toContain(CEPH_MONITOR_PORT);
    expect(await canConnect(cluster.blank, `${host.address} 22`)).toBe(true);
    const peer = (listOthers(member)[0] as Member).host;
    expect(await canConnect(peer, `${host.address} ${CEPH_MONITOR_PORT}`)).toBe(true);
    const results = await Promise.all(ports.map((port) => canConnect(cluster.blank, `${host.address} ${port}`)));
    expect(
      ports.filter((_, index) => results[index]),
      `the open ports of ${member.name}`,
    ).toEqual([]);
    count += ports.length;
  }
  return `all ${count} ports are closed`;
};

/** Each host becomes etcd's leader first, so the host of Ceph's leader fails with both roles. */
const partitionEachHost = async (): Promise<string> => {
  for (const member of cluster.members) {
    await quorate(`cluster leader --transfer ${member.name} --yes`);
    await step(`partition ${member.name}`, () => failOver(cluster, member, member.host.setPartitioned));
    if (member !== cluster.members.at(-1)) await step('verify', () => cluster.verify());
  }
  return 'all hosts have returned';
};

/** Runs `tc qdisc` with these arguments on each host. */
const setQueues = (args: string): void => {
  for (const { host } of cluster.members)
    execFileSync('nsenter', [`--net=${host.networkNamespace}`, 'tc', 'qdisc', ...args.split(' ')]);
};

/** The links are so slow that the recovery fills them. HA VMs would restart if etcd could not renew their leases. */
const replaceFailedDisk = async (): Promise<string> => {
  const member = cluster.members[1];
  const boots = listBoots();
  const [failed, spare] = member.host.disks;
  await failed?.fail();
  await expect.poll(listChecks, POLL).toEqual(expect.arrayContaining(['STORAGE_DISK_DOWN', 'STORAGE_DEGRADED']));
  await cluster.waitForWrites();
  const options = await selectDisks(cluster, 'add-disk', [`${member.name}:${spare?.id}`]);
  const { raftTerm } = await cluster.api.readCluster();
  setQueues('add dev eth0 root tbf rate 5mbit burst 32kb latency 100ms');
  await quorate(`storage replace-disk ${member.name}:${member.disk} ${options}`);
  member.disk = spare?.id ?? '';
  await cluster.waitUntilHealthy();
  setQueues('del dev eth0 root');
  expect(listBoots()).toEqual(boots);
  return `etcd held ${Number((await cluster.api.readCluster()).raftTerm) - Number(raftTerm)} elections`;
};

const updateAllHosts = async (): Promise<string> => {
  const { members, writes, api } = cluster;
  for (const { host } of members) await host.write('/repo/publish', PUBLISH);
  await onAll('sh /repo/publish demo 1 true && dpkg -i /repo/demo.deb && sh /repo/publish demo 2 true');
  await onAll("echo 'deb [trusted=yes] file:/repo ./' > /etc/apt/sources.list");
  await quorate('host update --check');
  const guestBoots = listBoots();
  const sinceMs = performance.now();
  const hostBoots = bootAfterShutdown(members.map(({ host }) => host));
  await quorate('host update --all --yes --no-wait');
  const readFinished = async () => {
    const operation = TaskSchema.parse(await api.query('tasks.get', { id: 'host.update' }));
    return operation.state === 'running' ? null : operation;
  };
  const operation = await waitFor(readFinished, { ...WAIT, timeoutMs: 3 * WAIT.timeoutMs, description: 'the update' });
  expect(operation, JSON.stringify(operation)).toMatchObject({ state: 'succeeded' });
  expect(hostBoots.toSorted()).toEqual(members.map(({ host }) => host.name).toSorted());
  expect(await onAll('dpkg-query -W demo | cut -f 2')).toEqual(['2', '2', '2']);
  await cluster.waitForWrites();
  expect(listBoots()).toEqual(guestBoots);
  const gapMs = Math.max(...members.map(({ writer }) => findLongestGapMs(writes.list(writer), sinceMs)));
  return `no guest restarted, and the longest time between two writes was ${formatSeconds(gapMs)}`;
};

/** Shuts the cluster down, and starts it after `whileOff`. Returns how long the guests needed to write again. */
const restartCluster = async (whileOff = (): void => undefined): Promise<string> => {
  const hosts = cluster.members.map(({ host }) => host);
  await quorate('cluster shutdown --yes --no-wait');
  await Promise.all(hosts.map((host) => expect.poll(() => host.isOn(), POLL).toBe(false)));
  // The network namespace of a container keeps its packet filter, which a real host loses.
  for (const { networkNamespace } of hosts)
    execFileSync('nsenter', [`--net=${networkNamespace}`, 'nft', 'flush ruleset']);
  whileOff();
  const sinceMs = performance.now();
  for (const host of hosts.toReversed()) await host.boot();
  const shutdown = { phase: 'finished', forcedVms: [], failedVms: [], failedHosts: [] };
  await expect
    .poll(() => cluster.api.query('tasks.get', { id: 'cluster.shutdown' }), POLL)
    .toMatchObject({ result: shutdown });
  await cluster.waitForWrites();
  const durationMs = performance.now() - sinceMs;
  await cluster.waitUntilHealthy();
  return `all guests write ${formatSeconds(durationMs)} after the power-on`;
};

/** Each host's firewall has last flushed all rules in another way. */
const checkPortsAfterFlush = async (): Promise<string> => {
  const [first, second, third] = cluster.members;
  await onAll('systemctl start nftables');
  await second.host.runOrThrow('systemctl reload nftables');
  await third.host.runOrThrow('systemctl stop nftables');
  for (const { host } of [first, second, third]) await host.runOrThrow('nft list table inet quorate_ceph');
  return checkPorts();
};

const powerOffAndOn = async (): Promise<string> => `${await restartCluster()}, and ${await checkPorts()}`;

/** The backup has other locations of the VMs, and it can have a disk that has since been replaced. */
const restoreEtcd = async (): Promise<string> => {
  const listOsds = async () => (await cluster.waitUntilHealthy()).hosts.map(({ disks }) => disks.map(({ osd }) => osd));
  await placeVm(cluster, cluster.members[0].writer, cluster.members[1]);
  const before = await listOsds();
  const { generation } = await cluster.api.readCluster();
  await quorate(`cluster restore apply ${backupName} --yes --accept`);
  await expect.poll(async () => (await cluster.api.readCluster()).generation, POLL).toBeGreaterThan(generation);
  expect(await listOsds()).toEqual(before);
  return 'Ceph has the same disks';
};

/** Ceph notices a full disk only after some seconds, so the guest writes the last part of these small disks slowly. */
const renderFiller = (fastMib: number): string => `#!/bin/sh
head -c ${MIB} /dev/urandom > /tmp/data
for block in $(seq 64 4095); do
  dd if=/tmp/data of=/dev/vda bs=${MIB} seek=$block oflag=direct conv=notrunc status=none
  [ $block -lt ${fastMib} ] || sleep 0.3
done
`;

const fillPool = async (): Promise<string> => {
  const { capacity } = await cluster.waitUntilHealthy();
  const freeMib = ((capacity?.usableBytes ?? 0) - (capacity?.usedBytes ?? 0)) / MIB;
  await cluster.members[0].host.write('/root/filler', renderFiller(Math.floor(freeMib * 0.85)));
  await quorate(`vm create filler ${LINUX} --disk 4G --user-data /root/filler`);
  await expect.poll(listChecks, POLL).toContain('STORAGE_NEARLY_FULL');
  await expect.poll(listChecks, POLL).toContain('STORAGE_FULL');
  const { health, problems } = await cluster.api.readStorage();
  expect(health).toBe('unavailable');

  await quorate('vm stop filler --force');
  await quorate('storage repair --release-reserve');
  await quorate('vm delete filler --yes');
  await expect.poll(listChecks, POLL).not.toContain('STORAGE_FULL');
  const listTitles = async () => (await cluster.api.readCluster()).healthChecks.map(({ title }) => title);
  await expect.poll(listTitles, POLL).toContain('The reserve of replicated storage is released.');
  await quorate('storage repair --restore-reserve');
  await expect.poll(listChecks, POLL).not.toContain('STORAGE_NEARLY_FULL');
  expect((await cluster.api.readStorage()).capacity?.isReserveReleased).toBe(false);
  return problems[0]?.remedy ?? '';
};

const replaceDeadHost = async (): Promise<string> => {
  const { members, blank } = cluster;
  const member = members[2];
  const { name } = member;
  await placeVm(cluster, member.writer, member);
  await member.host.powerCut();
  await blank.runOrThrow(INSTALL_NODE, WAIT);
  await cluster.waitForWrites();
  await waitFor(() => quorate(`host replace ${name} --dry-run`), { ...WAIT, description: `${name} to be offline` });
  const started = StartHostReplacementOutputSchema.parse(
    JSON.parse(await quorate(`host replace ${name} --yes --json`)),
  );
  await blank.runOrThrow(started.joinCommand, WAIT);
  await expect.poll(() => cluster.api.query('hostReplacements.get', { name }), POLL).toMatchObject({ state: 'joined' });
  const output = await quorate(`host replace --finish ${name} --restore-vms`);
  member.host = blank;
  member.disk = blank.disks[0]?.id ?? '';
  await quorate(`storage add-disk ${await selectDisks(cluster, 'add-disk', [`${name}:${member.disk}`])}`);
  await cluster.waitUntilHealthy();
  await placeVm(cluster, member.writer, member);
  return output;
};

/** Replaces the address of a host, like a new DHCP lease. `host.address` is then outdated, so these tests come last. */
const setAddress = ({ networkNamespace }: SystemdHost, address: string): void =>
  void execFileSync('nsenter', [`--net=${networkNamespace}`, 'ip', '-batch', '-'], {
    input: `address flush dev eth0\naddress add ${address}/24 dev eth0\n`,
  });

/** The old address then returns, as it does when a network change is reverted. */
const changeAddress = async (): Promise<string> => {
  const { name, host } = cluster.members[1];
  await quorate(`host maintenance --vms-only ${name} --yes`);
  const boots = listBoots();
  const durations: string[] = [];
  const addresses = ['10.0.0.101', host.address];
  for (const address of addresses) {
    const sinceMs = performance.now();
    setAddress(host, address);
    await expect.poll(() => quorate('storage show replicated'), POLL).toContain(`${address}:${CEPH_MONITOR_PORT}`);
    await cluster.waitUntilHealthy();
    durations.push(formatSeconds(performance.now() - sinceMs));
    const filtered = /ip daddr \{ (.*?) \}/.exec(await host.runOrThrow('nft list table inet quorate_ceph'))?.[1];
    expect(filtered?.split(', ').toSorted()).toEqual(addresses.toSorted());
  }
  await quorate(`host set --schedulable ${name}`);
  await placeVm(cluster, cluster.members[1].writer, cluster.members[1]);
  await cluster.waitForWrites();
  expect(listBoots()).toEqual(boots);
  return `no guest restarted, and the storage was healthy after ${durations.join(' and ')}`;
};

/** The host parts stay, so the replicas find each other. */
const changeSubnet = async (): Promise<string> => {
  const hosts = cluster.members.map(({ host }) => host);
  const addresses = await onAll("ip -4 -brief address show dev eth0 | grep -oE '10\\.0\\.0\\.[0-9]+'");
  return restartCluster(() => {
    for (const [index, host] of hosts.entries())
      setAddress(host, addresses[index]?.replace('10.0.0.', '10.0.5.') ?? '');
  });
};

/** The host returns with its monitor, its disk and Ceph's admin key. */
const deleteDeadHost = async (): Promise<string> => {
  const [{ host: survivor }, , { name, host }] = cluster.members;
  const readAddress = async (of: SystemdHost) => (await of.runOrThrow('hostname -I')).trim().split(' ')[0] ?? '';
  const address = await readAddress(host);
  const target = await readAddress(survivor);
  const readFilter = async () => (await survivor.runOrThrow('nft list table inet quorate_ceph')).split(/[\s,]+/);
  const readHost = async () => (await cluster.api.readStorage()).hosts.find((candidate) => candidate.name === name);
  expect(await readFilter()).toContain(address);
  await host.powerCut();
  await cluster.waitForWrites();
  // The node is deleted with its replica.
  await quorate(`cluster member remove ${name} --yes`);
  await step('wait for the filter', async () => {
    await expect.poll(readHost, POLL).toMatchObject({ monitor: null });
    await expect.poll(readFilter, POLL).not.toContain(address);
    return `${address} is no longer admitted`;
  });
  await host.boot();
  expect((await host.run(`nc -z -w 3 ${target} 22`)).code).toBe(0);
  expect((await host.run(`nc -z -w 3 ${target} ${CEPH_MONITOR_PORT}`)).code).not.toBe(0);
  expect(await readHost()).toMatchObject({ monitor: null, disks: [{ state: 'down' }] });
  return quorate('storage status');
};

describe('replicated storage', INSTALLATION, () => {
  afterEach(async ({ task }) => {
    if (hasFailed || task.result?.state !== 'fail') return;
    hasFailed = true;
    await cluster?.printLogs();
  }, WAIT.timeoutMs);
  afterAll(() => cluster?.close(), WAIT.timeoutMs);

  itRecovers('enables the storage, which new VMs use with HA', enableStorage);
  const part = process.env['TEST_STORAGE_PART'];
  if (part !== 'changes') {
    itRecovers('runs Ceph while Quorate and etcd are stopped', stopQuorate);
    itRecovers("closes Ceph's ports to a host outside the cluster", checkPortsAfterFlush);
    itRecovers('survives the partition of each host', partitionEachHost);
    itRecovers('survives the freeze and thaw of a host', () =>
      failOver(cluster, cluster.members[1], cluster.members[1].host.setFrozen),
    );
    itRecovers('replaces a failed disk', replaceFailedDisk);
    itRecovers('recovers from a full pool', fillPool);
  }
  if (part === 'faults') return;
  itRecovers('updates and reboots all hosts', updateAllHosts);
  itRecovers('starts after a cluster shutdown', powerOffAndOn);
  itRecovers('survives a cluster restore', restoreEtcd);
  itRecovers('replaces a dead host', replaceDeadHost);
  itRecovers('follows the new address of a host', changeAddress);
  itRecovers('starts in another subnet', changeSubnet);
  it('locks a deleted host out', async () => {
    if (hasFailed) throw new Error('an earlier step of this scenario failed');
    await step('delete a dead host', deleteDeadHost);
  });
});
