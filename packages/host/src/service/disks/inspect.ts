/** Decides whether a disk may be erased, and computes its fingerprint. The list and the erase use the same checks. */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open, readdir, readFile, readlink, realpath } from 'node:fs/promises';
import type { DiskUse, OldStorageKind } from '@quorate/core/hosts/disks';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { type BlockDisk, findListedUse, findMemberUse, getDevicePaths } from './block-devices';
import { listOsdDevices } from './osd-disks';
import { run } from './programs';
import type { ReservedDisks } from './reserved-disks';

const SignatureSchema = z.object({
  device: z.string(),
  type: z.string(),
  uuid: z.string().nullable(),
  usage: z.string().nullable(),
});
export type Signature = z.infer<typeof SignatureSchema>;

/** The file systems and mirrors that the host service has created. */
export type OwnedStorage = readonly {
  readonly pool: string;
  /** The UUID of the file system, which is also that of its mirror. */
  readonly uuid: string;
  readonly isMirrorRunning: boolean;
}[];

/** An available disk. No one can mount it, or add it to an array, until `claim` is closed. */
export type ClaimedDisk = {
  readonly disk: BlockDisk;
  readonly claim: FileHandle;
  readonly signatures: readonly Signature[];
  readonly fingerprint: string;
};

const SAMPLE_BYTES = 2 ** 20;
export const READ_TIMEOUT_MS = 15_000;
/** These programs open every disk for a moment. */
const PROBING_PROGRAM = /^(\(udev-worker\)|systemd-udevd|smartd|smartctl|lsblk|blkid)$/;

const DEVICE_TAG = /^(PART)?(UUID|LABEL)=/;
/** The paths of block devices, except for drives with removable media. */
const DEVICE_PATH = /^\/dev\/(?!cdrom|dvd|sr\d|fd\d|shm)/;

/**
 * Claims a disk, or returns its use. A disk that cannot be read is `unusable`. The caller must close the claim.
 *
 * @param destroy - The kinds of storage whose signatures do not count as a use.
 */
export const claimDisk = async (
  disk: BlockDisk,
  owned: OwnedStorage,
  { otherUses, destroy = [] }: { otherUses: ReadonlyMap<string, DiskUse>; destroy?: readonly OldStorageKind[] },
): Promise<ClaimedDisk | DiskUse> => {
  const listedUse = findListedUse(disk);
  if (listedUse !== null) return listedUse;
  const [otherUse = null] = getDevicePaths(disk).flatMap((path) => otherUses.get(path) ?? []);
  let claim: FileHandle | undefined;
  try {
    // The kernel rejects O_EXCL while the disk or a partition is in use, also in another mount namespace.
    claim = await open(disk.kname, constants.O_RDONLY | constants.O_EXCL);
    const signatures = await readSignatures(getDevicePaths(disk));
    const use = (await findSignatureUse(disk, signatures, { owned, destroy })) ?? otherUse;
    if (use === null) return { disk, claim, signatures, fingerprint: await readFingerprint(disk, signatures) };
    await claim.close();
    return use;
  } catch (error) {
    await claim?.close();
    const use = toUnreadableUse(error);
    // The kernel does not say who holds the disk.
    return use.kind === 'open' ? (otherUse ?? use) : use;
  }
};

/** Converts the error of opening or reading a device. */
export const toUnreadableUse = (error: unknown): DiskUse => {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'EBUSY') return { kind: 'open', message: 'is opened exclusively by the kernel or a program' };
  return { kind: 'unusable', message: `cannot be read (${message.slice(0, 200)})` };
};

/** Reads the signatures from the devices, because `lsblk` reports udev's cached values. */
export const readSignatures = async (paths: readonly string[]): Promise<Signature[]> => {
  const args = ['--no-act', '--json', '--output', 'DEVICE,TYPE,UUID,USAGE', ...paths];
  const output = await run('wipefs', args, { timeoutMs: READ_TIMEOUT_MS });
  if (output.trim() === '') return [];
  const { signatures } = z.object({ signatures: z.array(SignatureSchema) }).parse(JSON.parse(output));
  return signatures.map((signature) => ({ ...signature, device: `/dev/${signature.device}` }));
};

const findSignatureUse = async (
  disk: BlockDisk,
  signatures: readonly Signature[],
  { owned, destroy }: { owned: OwnedStorage; destroy: readonly OldStorageKind[] },
) => {
  const owner = owned.find(({ uuid }) => signatures.some((signature) => signature.uuid === uuid));
  if (owner === undefined)
    return findMemberUse(
      signatures.map(({ type }) => type),
      destroy,
    );
  const examine = () => run('mdadm', ['--examine', disk.kname], { timeoutMs: READ_TIMEOUT_MS });
  if (owner.isMirrorRunning && hasSeenCompleteMirror(await examine())) return null;
  return { kind: 'pool', message: `belongs to storage pool ${owner.pool}` } as const;
};

/**
 * Returns true if the output of `mdadm --examine` shows that a former member last saw its mirror complete. Otherwise the
 * disk has run alone, and may have data that the mirror lacks.
 */
export const hasSeenCompleteMirror = (superblock: string): boolean => /^\s*Array State : [AR]{2} /m.test(superblock);

/** Returns a clause such as "is opened by qemu (process 7)" for each file in /dev that another process has open. */
export const findOpenFiles = async (): Promise<ReadonlyMap<string, string>> => {
  const uses = new Map<string, string>();
  for (const pid of (await readdir('/proc')).filter((entry) => /^\d+$/.test(entry) && entry !== `${process.pid}`)) {
    const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
    const files = await Promise.all(descriptors.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => '')));
    const devices = files.filter((file) => file.startsWith('/dev/'));
    const program = devices.length === 0 ? '' : (await readFile(`/proc/${pid}/comm`, 'utf8').catch(() => '')).trim();
    if (program === '' || PROBING_PROGRAM.test(program)) continue;
    for (const path of devices) uses.set(path, `is opened by ${program} (process ${pid})`);
  }
  return uses;
};

/** Finds the uses of devices that need no exclusive claim, by device path. QEMU, for example, opens a disk without one. */
export const findOtherUses = async (reserved: ReservedDisks): Promise<ReadonlyMap<string, DiskUse>> => {
  const uses = new Map(reserved);
  for (const [path, message] of await findOpenFiles()) uses.set(path, { kind: 'open', message });
  for (const name of (await readdir('/sys/block')).filter((entry) => entry.startsWith('loop'))) {
    const backingFile = await readFile(`/sys/block/${name}/loop/backing_file`, 'utf8').catch(() => '');
    uses.set(backingFile.trim(), { kind: 'member', message: `is part of /dev/${name} (loop)` });
  }
  for (const { file, path } of await listConfiguredDevices())
    if (path !== null) uses.set(path, { kind: 'system', message: `is listed in ${file}` });
  for (const path of await listOsdDevices())
    uses.set(path, { kind: 'pool', message: 'belongs to the replicated storage' });
  return uses;
};

/** Lists the block devices in fstab and crypttab. `path` is the kernel's path, or null if the device does not exist. */
export const listConfiguredDevices = async (directory = '/etc') => {
  const entries: { file: string; source: string; path: string | null }[] = [];
  for (const [name, column] of Object.entries({ fstab: 0, crypttab: 1 })) {
    const file = `${directory}/${name}`;
    const lines = ((await readFileIfExists(file)) ?? '').split('\n').filter((line) => !/^\s*#/.test(line));
    for (const line of lines) {
      const source = (line.trim().split(/\s+/)[column] ?? '').replaceAll('\\040', ' ');
      if (DEVICE_TAG.test(source) || DEVICE_PATH.test(source))
        entries.push({ file, source, path: await resolveDevice(source).catch(() => null) });
    }
  }
  return entries;
};

const resolveDevice = async (source: string): Promise<string> =>
  realpath(DEVICE_TAG.test(source) ? (await run('findfs', [source], { timeoutMs: READ_TIMEOUT_MS })).trim() : source);

/**
 * Hashes the disk's identity, its signatures, the start of the disk and of each partition, and the end of the disk.
 * These areas have the partition tables and the superblocks. The UUID of a RAID member replaces its areas, because the
 * kernel rewrites its superblock, at the start or the end, while the array runs and when it stops.
 */
export const readFingerprint = async (disk: BlockDisk, signatures: readonly Signature[]): Promise<string> => {
  const { id, serial, wwn, model, size } = disk;
  const hash = createHash('sha256');
  hash.update(JSON.stringify([id, serial, wwn, model, size, signatures.map(({ type, uuid }) => [type, uuid])]));
  const raidPaths = signatures.flatMap(({ device, type }) => (type.endsWith('_raid_member') ? [device] : []));
  const samples = [
    ...getDevicePaths(disk).flatMap((path) => (raidPaths.includes(path) ? [] : [{ path, offset: 0 }])),
    ...(raidPaths.length > 0 ? [] : [{ path: disk.kname, offset: (size ?? SAMPLE_BYTES) - SAMPLE_BYTES }]),
  ];
  // A child process does the reads, because a failing disk can block them for minutes.
  for (const { path, offset } of samples)
    await run('dd', [`if=${path}`, `bs=${SAMPLE_BYTES}`, 'count=1', `skip=${offset}`, 'iflag=direct,skip_bytes'], {
      timeoutMs: READ_TIMEOUT_MS,
      maxBytes: 1_024,
      onOutput: (stream, chunk) => void (stream === 'out' && hash.update(chunk)),
    });
  return hash.digest('hex').slice(0, 32);
};
