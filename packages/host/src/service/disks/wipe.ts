/** Wipes disks that have old LVM, RAID, ZFS, Ceph or LUKS storage, so that they become available. See DESIGN.md. */
import { AppError } from '@quorate/core/errors/app-error';
import { type DiskCallInput, describeOldStorage } from '@quorate/core/hosts/disks';
import { requireNoBackupsOn } from './backups';
import { type BlockDisk, type Device, flatten } from './block-devices';
import { changedError, findDisk, inUseError, withErasedDisks } from './erase';
import type { OwnedStorage } from './inspect';
import { inspectOldStorage, isArray, planDeactivation, readStorageFacts, type WipeableDisk } from './old-storage';
import { refreshUdev, run } from './programs';
import type { ReservedDisks } from './reserved-disks';
import type { UsedStorage } from './used-storage';

type WipeInput = Omit<DiskCallInput<'wipeDisks'>, 'reserved'>;
type Host = {
  readonly listDisks: () => Promise<readonly BlockDisk[]>;
  readonly owned: OwnedStorage;
  readonly reserved: ReservedDisks;
  readonly usedStorage: UsedStorage;
};

/** The name that `createMirror` gives to an array, as `blkid` reports it. */
const MIRROR_LABEL = /(^|:)quorate-[0-9a-f]{8}$/;
const isMirrorMember = ({ fstype, label }: Device): boolean =>
  fstype === 'linux_raid_member' && MIRROR_LABEL.test(label ?? '');

/**
 * Implements `wipeDisks`. Skips the disks that have no signature, so a repeated call changes nothing.
 *
 * @throws AppError `CONFIRMATION_REQUIRED`, `INVALID_INPUT`, and the errors of `withErasedDisks`.
 */
export const wipeDisks = async (host: Host, input: WipeInput): Promise<void> => {
  const { wipeable, commands } = await checkRequest(host, input);
  if (wipeable.length === 0) return;
  await host.usedStorage.requireUnused(
    wipeable.map(({ disk }) => disk),
    isMirrorMember,
  );
  // The volumes can be searched only while they run. `withErasedDisks` searches the disks themselves.
  requireRunningMirrors(wipeable);
  if (commands.length > 0) {
    await requireNoBackupsOn(listSearchable(wipeable));
    // The search takes time, so the disks are checked again.
    for (const [file = '', ...args] of (await checkRequest(host, input)).commands) await run(file, args);
    await run('udevadm', ['settle']).catch(() => undefined);
  }
  await withErasedDisks({
    ...host,
    selections: wipeable.map(({ disk, fingerprint }) => ({ id: disk.id, fingerprint })),
    destroy: input.destroy,
    beforeErase: async () => undefined,
    // The list of disks shows udev's cached values.
    use: (disks) => refreshUdev(disks.map(({ kname }) => kname)).catch(() => undefined),
  });
};

const checkRequest = async ({ listDisks, owned, reserved }: Host, { disks: selections, destroy }: WipeInput) => {
  const facts = await readStorageFacts(await listDisks(), owned, reserved);
  const wipeable: WipeableDisk[] = [];
  for (const { id, fingerprint } of selections) {
    const disk = findDisk(facts.disks, id);
    const result = await inspectOldStorage(disk, facts);
    if ('kind' in result) throw inUseError(disk, result);
    if (result.signatures.length === 0) continue;
    if (result.fingerprint !== fingerprint) throw changedError(id);
    const unselected = result.otherDisks.filter((other) => !selections.some((selection) => selection.id === other));
    if (unselected.length > 0)
      throw new AppError('INVALID_INPUT', {
        message: `disk ${id} shares its storage with ${unselected.join(', ')}, whose data would also be lost`,
        hint: 'Wipe all of these disks in one request.',
      });
    if (result.kinds.some((kind) => !destroy.includes(kind)))
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `disk ${id} has ${describeOldStorage(result.kinds)}, which the request does not confirm`,
        hint: `If you no longer need that data, pass --destroy ${result.kinds.join(',')}.`,
      });
    wipeable.push(result);
  }
  const disks = wipeable.map(({ disk }) => disk);
  return { wipeable, commands: planDeactivation(disks, facts) };
};

/** A mirror that Quorate created, also on another host, is likely to contain backups. */
const requireRunningMirrors = (wipeable: readonly WipeableDisk[]): void => {
  const members = wipeable.flatMap(({ disk }) => flatten(disk)).filter(isMirrorMember);
  const running = members.filter(({ children }) => children?.some((child) => isArray(child) && child.size));
  const stopped = members.find(({ uuid }) => !running.some((member) => member.uuid === uuid));
  if (stopped === undefined) return;
  throw new AppError('DISK_HAS_BACKUPS', {
    message: `${stopped.kname} may contain backups, because it belongs to a mirror of Quorate that is not running`,
    hint: 'Restart the host, which starts the mirror, so that it can be searched. Then wipe the disk again.',
  });
};

/** Returns the signatures of the devices that can be mounted, once each. The disks of an array share its devices. */
const listSearchable = (wipeable: readonly WipeableDisk[]) => {
  const held = wipeable.flatMap(({ disk }) => flatten(disk)).filter(({ children }) => children?.length);
  const signatures = wipeable
    .flatMap((entry) => entry.signatures)
    .filter(({ device }) => !held.some(({ kname }) => kname === device));
  return [...new Map(signatures.map((signature) => [`${signature.device} ${signature.type}`, signature])).values()];
};
