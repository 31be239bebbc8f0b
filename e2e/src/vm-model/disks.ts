/** Writes to the disks of running guests, and compares the volumes in the pools with the model. */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import path from 'node:path';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { runDiskCommand, sendQmpCommand, withSpareMonitor } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { BLOCK_BYTES, type Blocks, BOOT_BLOCK, type Disk, type ModelVm } from './model';
import type { Picker } from './plan';
import { compareFields, listDisks, type Settled } from './records';
import { getPoolDir, listQemus, type Testbed, WAIT } from './testbed';

/** Few blocks are written, so that most writes replace data that a snapshot or a backup contains. */
const WRITTEN_BLOCKS = [1, 2, 33, 200];
const BYTE_VALUES = Array.from({ length: 255 }, (_, index) => index + 1);
/** The offset of `nb_snapshots` in the header of a qcow2 file. */
const SNAPSHOT_COUNT_OFFSET = 60;

/** Compares every byte of the disks of these VMs with the model. Throws an error that names the differences. */
export const verifyDisks = async ({ cluster }: Testbed, { listed }: Settled, vms: readonly ModelVm[]) => {
  const rawFile = path.join(cluster.dir, 'disk.raw');
  const problems: string[] = [];
  for (const vm of vms)
    for (const { slot, pool, volume } of listed.filter(({ metadata }) => metadata.id === vm.id).flatMap(listDisks)) {
      const file = path.join(getPoolDir(cluster, vm.node, pool), volume);
      const command = ['qemu-img', 'convert', '-U', '-f', 'qcow2', '-O', 'raw', file, rawFile];
      expectSuccess(`reading disk ${slot} of VM ${vm.name}`, await runCommand(command, { env: childEnv() }));
      const raw = readFileSync(rawFile);
      const actual = { sizeBytes: raw.length, blocks: toBlocks(raw), snapshotCount: readSnapshotCount(file) };
      const { sizeBytes, blocks } = vm.disks.find((disk) => disk.slot === slot) ?? {};
      // Only the system disk is part of every snapshot.
      const expected = { sizeBytes, blocks, ...(slot === 0 && { snapshotCount: vm.snapshots.length }) };
      problems.push(...compareFields(`disk ${slot} of VM ${vm.name} (${file})`, actual, expected));
    }
  if (problems.length > 0) throw new Error(problems.join('\n'));
};

/**
 * Writes and flushes one block of each attached disk, after QEMU has confirmed that the guest runs.
 *
 * @returns The VM's disks with those blocks.
 */
export const writeToDisks = async (testbed: Testbed, vm: ModelVm, pick: Picker): Promise<Disk[]> => {
  const findRunning = async (): Promise<string> => {
    const qemu = listQemus(testbed).find(({ vmId }) => vmId === vm.id);
    if (qemu === undefined) throw new Error('the VM has no process');
    const state = await sendQmpCommand(qemu.dir);
    if (state !== 'running') throw new Error(`QEMU reports the state ${state}`);
    return qemu.dir;
  };
  const dir = await waitFor(findRunning, { ...WAIT, description: `the guest of the running VM ${vm.name} to run` });
  return withSpareMonitor(dir, async (run) => {
    const write = async (disk: Disk): Promise<Disk> => {
      const block = pick([...WRITTEN_BLOCKS, disk.sizeBytes / BLOCK_BYTES - 1]);
      const value = pick(BYTE_VALUES);
      await runDiskCommand(run, disk.slot, `write -q -P ${value} ${block * BLOCK_BYTES} ${BLOCK_BYTES}`);
      await runDiskCommand(run, disk.slot, 'flush');
      return { ...disk, blocks: { ...disk.blocks, [block]: value } };
    };
    const disks: Disk[] = [];
    for (const disk of vm.disks) disks.push(disk.isAttached ? await write(disk) : disk);
    return disks;
  });
};

const toBlocks = (raw: Buffer): Blocks => {
  const blocks: Record<number, number | string> = {};
  const bootBlock = tinyGuestImage().subarray(0, BLOCK_BYTES);
  for (let index = 0; index * BLOCK_BYTES < raw.length; index += 1) {
    const block = raw.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES);
    const isUniform = block.subarray(1).equals(block.subarray(0, -1));
    if (!isUniform) blocks[index] = block.equals(bootBlock) ? BOOT_BLOCK : 'mixed bytes';
    else if (block.readUInt8(0) !== 0) blocks[index] = block.readUInt8(0);
  }
  return blocks;
};

const readSnapshotCount = (file: string): number => {
  const field = Buffer.alloc(4);
  const fd = openSync(file, 'r');
  try {
    readSync(fd, field, 0, field.length, SNAPSHOT_COUNT_OFFSET);
    return field.readUInt32BE();
  } finally {
    closeSync(fd);
  }
};
