/** Creates RAID 1 arrays with mdadm, and reads the state of all arrays from sysfs. See the kernel's admin-guide/md.rst. */
import { readdir, readFile } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import type { Mirror } from '@quorate/core/hosts/disks';
import type { BlockDisk } from './block-devices';
import { run } from './programs';

type Member = {
  readonly path: string;
  readonly state: Exclude<Mirror['members'][number]['state'], 'stale'>;
  /** True while the kernel copies this member to its replacement. */
  readonly isBeingReplaced: boolean;
};
export type MdArray = Omit<Mirror, 'members'> & {
  readonly path: string;
  readonly uuid: string;
  /** The kernel's name, such as `raid5`. It is empty for an array that has not started. */
  readonly level: string;
  /** True for a level that survives the loss of a disk, and for an array that has not started. */
  readonly isRedundant: boolean;
  /** The container of a firmware RAID only holds the metadata of other arrays, and never starts. */
  readonly isContainer: boolean;
  readonly members: readonly Member[];
  /** The size that a new member needs. */
  readonly memberBytes: number;
};

export const REDUNDANT_LEVEL = /^raid(1|4|5|6|10)$/;
/** mdadm puts its metadata in front of the data. A fixed size makes the required size of a replacement predictable. */
const DATA_OFFSET_BYTES = 128 * 2 ** 20;
/** This much of the smaller disk stays unused, because disks of the same nominal size differ slightly. */
const SLACK_BYTES = 128 * 2 ** 20;

/** Lists the host's MD arrays, including those that are not running. */
export const listArrays = async (sysBlock = '/sys/block'): Promise<MdArray[]> => {
  const names = (await readdir(sysBlock)).filter((name) => /^md/.test(name)).sort();
  return Promise.all(names.map((name) => readArray(`${sysBlock}/${name}/md`, `/dev/${name}`)));
};

const readArray = async (directory: string, path: string): Promise<MdArray> => {
  // An array or a member can disappear between two reads.
  const read = async (name: string) => (await readFile(`${directory}/${name}`, 'utf8').catch(() => '')).trim();
  const entries = (await readdir(directory).catch(() => [])).filter((name) => name.startsWith('dev-')).sort();
  const action = await read('sync_action');
  const members: Member[] = [];
  for (const entry of entries) {
    const flags = (await read(`${entry}/state`)).split(',');
    // A journal has no copy of the data.
    if (flags.includes('journal') && !flags.includes('faulty')) continue;
    members.push({
      path: `/dev/${entry.slice('dev-'.length)}`,
      state: toMemberState(flags, action),
      isBeingReplaced: flags.includes('want_replacement'),
    });
  }
  // An array that was reduced to one disk has no redundancy. During a reshape, the file has the new and the old number.
  const slots = Math.max(2, ...((await read('raid_disks')).match(/\d+/g) ?? []).map(Number));
  const state = toState({ arrayState: await read('array_state'), action, members, slots });
  const level = await read('level');
  const metadata = await read('metadata_version');
  const [, done, total] = /^(\d+) \/ (\d+)$/.exec(await read('sync_completed')) ?? [];
  const isCopying = (state === 'syncing' || state === 'rebuilding') && Number(total) > 0;
  return {
    path,
    uuid: await read('uuid'),
    level,
    isRedundant: REDUNDANT_LEVEL.test(level) || (level === '' && /^\d/.test(metadata)),
    isContainer: /^external:\w/.test(metadata),
    state,
    members,
    syncPercent: isCopying ? Math.floor((100 * Number(done)) / Number(total)) : null,
    memberBytes: Number(await read('component_size')) * 1_024 + DATA_OFFSET_BYTES,
  };
};

/** The kernel has one flag for a hot spare and for a disk that it is filling. */
const toMemberState = (flags: readonly string[], action: string): Member['state'] => {
  if (flags.includes('faulty')) return 'failed';
  if (flags.includes('in_sync')) return 'active';
  return ['idle', 'frozen', 'check', 'repair'].includes(action) ? 'spare' : 'rebuilding';
};

const toState = (array: { arrayState: string; action: string; members: readonly Member[]; slots: number }) => {
  const count = (state: Member['state']) => array.members.filter((member) => member.state === state).length;
  if (['', 'clear', 'inactive', 'broken'].includes(array.arrayState) || count('active') === 0) return 'inactive';
  if (count('active') + count('rebuilding') < array.slots) return 'degraded';
  if (count('active') < array.slots) return 'rebuilding';
  return ['resync', 'recover', 'reshape'].includes(array.action) ? 'syncing' : 'healthy';
};

/**
 * Checks that an array can take a new member.
 *
 * @param old - The disk that the new one replaces, with the state of its member.
 * @throws AppError `CONFLICT` or `INVALID_INPUT`.
 */
export const requireReplaceable = (
  array: MdArray,
  old: { readonly id: string; readonly state: Member['state'] | undefined } | undefined,
): void => {
  if (array.state !== 'healthy' && array.members.some(({ state }) => state === 'rebuilding'))
    throw new AppError('CONFLICT', {
      message: 'the mirror is already being copied to another disk',
      hint: 'Wait until the copy is complete.',
    });
  const isRedundant = array.members.filter(({ state }) => state === 'active').length > 1;
  if (isRedundant && old?.state !== 'active')
    throw new AppError('INVALID_INPUT', {
      message: 'both disks of the mirror work, so the request must name the one to replace',
      hint: 'Pass the ID of an active disk of the mirror with --old.',
    });
  if (!isRedundant && old?.state === 'active')
    throw new AppError('INVALID_INPUT', {
      message: `disk ${old.id} has the only complete copy of the mirror`,
      hint: 'Replace the failed or missing disk first, without --old.',
    });
};

/** Creates a mirror on blank disks, and returns its device path. The first copy continues in the background. */
export const createMirror = async (uuid: string, disks: readonly BlockDisk[]): Promise<string> => {
  const path = `/dev/md/quorate-${uuid.slice(0, 8)}`;
  const dataBytes = Math.min(...disks.map(({ size }) => size ?? 0)) - DATA_OFFSET_BYTES - SLACK_BYTES;
  await run('mdadm', [
    ...['--create', path, '--run', '--level=1', '--raid-devices=2', '--metadata=1.2', '--bitmap=internal'],
    // With this home host, udev starts the array under any host name, also with one disk, and without mdadm.conf.
    ...['--homehost=any', `--uuid=${uuid}`],
    ...[`--data-offset=${DATA_OFFSET_BYTES / 2 ** 20}M`, `--size=${Math.floor(dataBytes / 2 ** 20)}M`],
    ...disks.map(({ kname }) => kname),
  ]);
  return path;
};
