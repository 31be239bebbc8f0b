/** Operations on a running Debian guest, with their checks. None of them may reboot the guest. */

import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { MIB } from '@quorate/core/units';
import { expect } from 'vitest';
import { type GuestCluster, LAN_PREFIX, STEP_MS } from './guest-cluster';
import { connectToVm, type SshGuest } from './ssh-guest';

/** State in the guest that must follow the VM. Each function takes or returns a word of four letters. */
export type GuestState = {
  readonly write: (guest: SshGuest, word: string) => Promise<unknown>;
  readonly expectWord: (guest: SshGuest, word: string) => Promise<void>;
};

const POLL = { timeout: STEP_MS, interval: 1_000 };

const getDataDisk = async (cluster: GuestCluster, vm: string): Promise<string> =>
  `/dev/disk/by-id/virtio-${(await cluster.getVmStatus(vm)).disks[1]?.serial}`;

/** Adds and resizes disk 1, and mounts a file system on it at /data. */
export const hotPlugDisk = async (cluster: GuestCluster, vm: string): Promise<void> => {
  const guest = await connectToVm(cluster, vm);
  await cluster.quorate(`vm disk create ${vm} 32M`);
  const disk = await getDataDisk(cluster, vm);
  expect(await guest.waitUntil(`blockdev --getsize64 ${disk}`)).toBe(String(32 * MIB));
  await cluster.quorate(`vm resize ${vm} 64M --disk 1`);
  await guest.waitUntil(`[ "$(blockdev --getsize64 ${disk})" = ${64 * MIB} ]`);
  await guest.run(`mkfs.ext4 -q -L data ${disk}; mkdir /data; mount ${disk} /data`);
  expect(await cluster.getVmStatus(vm)).toMatchObject({ isRestartNeeded: false });
};

/** Detaches disk 1, which the guest must release, and attaches it again with its data. */
export const replugDisk = async (cluster: GuestCluster, vm: string): Promise<void> => {
  const guest = await connectToVm(cluster, vm);
  const disk = await getDataDisk(cluster, vm);
  await guest.run('echo kept >/data/replugged; umount /data');
  await cluster.quorate(`vm disk detach ${vm} 1`);
  await guest.waitUntil(`[ ! -e ${disk} ]`);
  await cluster.quorate(`vm disk attach ${vm} 1`);
  expect(await guest.waitUntil(`mount ${disk} /data; cat /data/replugged`)).toBe('kept');
};

/** Adds a NIC in the network `lan`. The guest agent must report its address. */
export const hotPlugNic = async (cluster: GuestCluster, vm: string, address: string): Promise<void> => {
  const guest = await connectToVm(cluster, vm);
  await cluster.quorate(`vm nic add ${vm} lan`);
  const { nics, isRestartNeeded } = await cluster.getVmStatus(vm);
  expect(isRestartNeeded).toBe(false);
  // The name of the interface is final once udev has processed it.
  const name = await guest.waitUntil(`udevadm settle; ip -brief link | grep ${nics[1]?.mac}`);
  const [device] = name.split(' ');
  await guest.run(`ip link set ${device} up; ip address add ${address}/24 dev ${device}`);
  await guest.waitUntil(`ping -c 1 ${LAN_PREFIX}.1`);
  await expect.poll(async () => (await cluster.getVmStatus(vm)).nics[1]?.guestAddresses, POLL).toContain(address);
};

/** Reverts to a snapshot with memory. The guest must get the current time and a new generation ID. */
export const revertToSnapshot = async (cluster: GuestCluster, vm: string, state: GuestState): Promise<void> => {
  const guest = await connectToVm(cluster, vm);
  const bootId = await guest.readBootId();
  await state.write(guest, 'snap');
  // A snapshot with a wrong clock stands in for an old snapshot.
  await guest.run('sync; date --set=2020-01-01; dmesg --clear');
  await cluster.quorate(`vm snapshot create ${vm} before --memory`);
  await state.write(guest, 'lost');
  const revertedAt = Math.floor(Date.now() / 1_000);
  await cluster.quorate(`vm snapshot revert ${vm} before --yes`);
  expect(await guest.readBootId()).toBe(bootId);
  await state.expectWord(guest, 'snap');
  await guest.waitUntil(`[ "$(date +%s)" -ge ${revertedAt} ]`);
  await guest.waitUntil('dmesg | grep "crng reseeded due to virtual machine fork"');
};

/** Migrates the VM to the other node. */
export const migrateLive = async (cluster: GuestCluster, vm: string, state: GuestState): Promise<void> => {
  const source = await connectToVm(cluster, vm);
  const bootId = await source.readBootId();
  const { node } = await cluster.getVmStatus(vm);
  await state.write(source, 'move');
  // Without KVM, an old QEMU pauses a guest with Secure Boot. The boot ID shows that the guest was not restarted.
  await cluster.quorate(`vm migrate ${vm} --allow-downtime`);
  expect((await cluster.getVmStatus(vm)).node).not.toBe(node);
  const target = await connectToVm(cluster, vm);
  expect(await target.readBootId()).toBe(bootId);
  await state.expectWord(target, 'move');
  await target.waitUntil(`ping -c 1 ${LAN_PREFIX}.1`);
  await expect.poll(() => cluster.getVmStatus(vm), POLL).toMatchObject({ hasGuestAgent: true });
};

/** Backs up a VM without the boot test, and returns the backup. */
export const backUp = async (cluster: GuestCluster, vm: string) => {
  await cluster.quorate(`backup create ${vm} --no-verify`);
  const [backup] = ListVmBackupsOutputSchema.parse(await cluster.query('vmBackups.list', { vm })).backups;
  if (backup === undefined) throw new Error(`VM ${vm} has no backup`);
  return backup;
};

/** Backs up a running VM while its state is "kept", and returns the backup's ID. The guest must be thawed again. */
export const backUpFrozen = async (
  cluster: GuestCluster,
  { vm, guest }: { readonly vm: string; readonly guest: SshGuest },
  state: GuestState,
): Promise<string> => {
  await expect.poll(() => cluster.getVmStatus(vm), POLL).toMatchObject({ hasGuestAgent: true });
  // With periodic writeback disabled, only the freeze writes the new files to the disks.
  await guest.run('echo 0 >/proc/sys/vm/dirty_writeback_centisecs');
  await state.write(guest, 'kept');
  const backup = await backUp(cluster, vm);
  expect(backup).toMatchObject({ wasRunning: true, wasFrozen: true });
  await state.write(guest, 'late');
  await guest.run('sync');
  return backup.id;
};
