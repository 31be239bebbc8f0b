/** Sets up the hosts of the drills with HA VMs, and returns them to the same state before each test. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { expect } from 'vitest';
import { STORAGE_NETWORK, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { waitForVoters } from './install-steps';
import { type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { placeVm, setUpStorage, TINY_OPTIONS } from './storage-steps';
import { step } from './test-hosts';

/** This VM has UEFI variables and a TPM, and waits in the firmware's shell. It requires `hasFirmware`. */
export const UEFI_VM = 'uefi';
const CHECKSUM_FILE = '/root/installed.sha256';

/** Returns the name of the member's `tiny` guest, which boots immediately. */
export const getTinyVm = ({ name }: Member): string => name.replace('quorate', 'tiny');
export const listVms = ({ members, hasFirmware }: StorageCluster): string[] =>
  [...(hasFirmware ? [UEFI_VM] : []), ...members.flatMap((member) => [getTinyVm(member), member.writer])].sort();

export const runOnEach = (members: readonly Member[], command: string) =>
  Promise.all(members.map(({ host }) => host.runOrThrow(command, WAIT)));

/** Boots a host that is off, and connects it. */
export const powerOn = async (host: SystemdHost): Promise<void> => {
  await host.setPartitioned(false);
  if (await host.isOn()) return;
  // The network namespace of a container keeps its packet filter, which a real host loses.
  execFileSync('nsenter', [`--net=${host.networkNamespace}`, 'nft', 'flush ruleset']);
  await host.boot();
};

const createGuests = async (cluster: StorageCluster): Promise<string> => {
  const { quorate } = cluster.api;
  await setUpStorage(cluster, cluster.hasStorageNetwork ? `--network ${STORAGE_NETWORK}` : '');
  await quorate('vm stop tiny --force');
  await quorate('vm delete tiny --yes');
  for (const member of cluster.members)
    await quorate(`vm create ${getTinyVm(member)} ${TINY_OPTIONS} --node ${member.name}`);
  if (cluster.hasFirmware)
    await quorate(`vm create ${UEFI_VM} --image tiny --memory 128M --network none --firmware uefi --tpm`);
  for (const vm of listVms(cluster)) expect(await cluster.api.readVm(vm)).toMatchObject({ spec: { ha: true } });
  await runOnEach(cluster.members, `cat /packages/*.deb | sha256sum > ${CHECKSUM_FILE}`);
  return quorate('vm list');
};

/** Copies the Debian packages of a directory to /root/packages on each member. */
export const copyPackages = (members: readonly Member[], packages: string): void => {
  for (const { host } of members) {
    const dir = path.join(host.getRootDir(), 'root/packages');
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    for (const file of readdirSync(packages).filter((name) => name.endsWith('.deb')))
      copyFileSync(path.join(packages, file), path.join(dir, file));
  }
};

/** Installs other packages with the steps that work between any two versions, which restart all VMs. */
const upgrade = async (cluster: StorageCluster, packages: string): Promise<string> => {
  const { members, api } = cluster;
  const checksum = execFileSync('sh', ['-c', 'cat "$0"/*.deb | sha256sum', packages], { encoding: 'utf8' });
  if ((await members[0].host.runOrThrow(`cat ${CHECKSUM_FILE}`)) === checksum) return 'the hosts have these packages';
  copyPackages(members, packages);
  await waitForVoters(members[0].host, 3);
  for (const vm of listVms(cluster)) await api.quorate(`vm stop ${vm} --force`);
  await runOnEach(members, 'systemctl stop quorated && dpkg -i /root/packages/*.deb');
  await runOnEach(members, 'systemctl start quorated');
  await runOnEach(members, `cat /root/packages/*.deb | sha256sum > ${CHECKSUM_FILE}`);
  return api.quorate('--version');
};

/** Installs new hosts. Reused hosts are started instead, and get the packages if they have other ones. */
export const setUpCluster = async (cluster: StorageCluster, packages: string): Promise<void> => {
  if (!cluster.isReused) {
    await step('install', () => cluster.install().then(() => 'three voters and nodes'));
    return step('create the storage and the guests', () => createGuests(cluster));
  }
  await Promise.all(cluster.members.map(({ host }) => powerOn(host)));
  await runOnEach(cluster.members, 'systemctl start quorated');
  await step('upgrade', () => upgrade(cluster, packages));
  await waitForNodes(cluster);
  for (const vm of listVms(cluster))
    if ((await cluster.api.readVm(vm)).status.state === 'stopped')
      await waitFor(() => cluster.api.quorate(`vm start ${vm}`), { ...WAIT, description: `${vm} to start` });
};

/** Waits until all voters respond and all nodes are ready. */
export const waitForNodes = async ({ api, members }: StorageCluster): Promise<void> => {
  await waitForVoters(members[0].host, members.length);
  for (const { name } of members)
    await expect.poll(() => api.query('nodes.get', { name }), POLL).toMatchObject({ status: { state: 'ready' } });
};

/** Gives each member its own two guests, and `focus` also the UEFI guest. */
export const placeGuests = async (cluster: StorageCluster, focus: Member): Promise<void> => {
  await cluster.waitUntilHealthy();
  // A node that has just booted can need a moment to report its pool.
  const place = (vm: string, member: Member) =>
    waitFor(() => placeVm(cluster, vm, member).then(() => true), { ...WAIT, description: `${vm} to migrate` });
  for (const member of cluster.members) for (const vm of [getTinyVm(member), member.writer]) await place(vm, member);
  if (cluster.hasFirmware) await place(UEFI_VM, focus);
  await cluster.waitForWrites();
};

/** Returns the member whose monitor leads Ceph's quorum. */
export const findCephLeader = async ({ members }: StorageCluster): Promise<Member> => {
  const output = await members[0].host.runOrThrow('ceph --conf /var/lib/quorate-ceph/ceph.conf quorum_status', WAIT);
  const { quorum_leader_name: name } = JSON.parse(output);
  const leader = members.find((member) => member.name === name);
  if (leader === undefined) throw new Error(`the leader of Ceph's monitors is unknown: ${output}`);
  return leader;
};
