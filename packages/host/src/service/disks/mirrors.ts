/** Creates RAID 1 arrays with mdadm, and reads their state from sysfs. See the kernel's admin-guide/md.rst. */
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
  /** True for RAID 1, and for an array that has no level because it has not started. */
  readonly mayBeMirror: boolean;
  readonly members: readonly Member[];
  /** The size that a new member needs. */
  readonly memberBytes: number;
};

/** mdadm puts its metadata in front of the data. A fixed size makes the required size of a replacement predictable. */
const DATA_OFFSET_BYTES = 128 * 2 ** 20;
/** This much of the smaller disk stays unused, because disks of the same nominal size differ slightly. */
const SLACK_BYTES = 128 * 2 ** 20;

/** Lists the host's MD arrays, including those that are not running. */
export const listArrays = async (sysBlock = '/sys/block'): Promise<MdArray[]> => {
  const names = (await readdir(sysBlock)).filter((name) => /^md/.test(name));
  return Promise.all(names.map((name) => readArray(`${sysBlock}/${name}/md`, `/dev/${name}`)));
};

const readArray = async (directory: string, path: string): Promise<MdArray> => {
  // An array or a member can disappear between two reads.
  const read = async (name: string) => (await readFile(`${directory}/${name}`, 'utf8').catch(() => '')).trim();
  const entries = (await readdir(directory).catch(() => [])).filter((name) => name.startsWith('dev-')).sort();
  const members = await Promise.all(
    entries.map(async (entry): Promise<Member> => {
      const flags = (await read(`${entry}/state`)).split(',');
      const workingState = flags.includes('in_sync') ? 'active' : 'rebuilding';
      return {
        path: `/dev/${entry.slice('dev-'.length)}`,
        state: flags.includes('faulty') ? 'failed' : workingState,
        isBeingReplaced: flags.includes('want_replacement'),
      };
    }),
  );
  const state = toState({
    arrayState: await read('array_state'),
    action: await read('sync_action'),
    members,
    copies: Number.parseInt(await read('raid_disks'), 10) || 2,
  });
  const level = await read('level');
  // The container of a firmware RAID has external metadata, and never starts.
  const isWaiting = level === '' && /^\d/.test(await read('metadata_version'));
  const [, done, total] = /^(\d+) \/ (\d+)$/.exec(await read('sync_completed')) ?? [];
  const isCopying = (state === 'syncing' || state === 'rebuilding') && Number(total) > 0;
  return {
    path,
    uuid: await read('uuid'),
    mayBeMirror: level === 'raid1' || isWaiting,
    state,
    members,
    syncPercent: isCopying ? Math.floor((100 * Number(done)) / Number(total)) : null,
    memberBytes: Number(await read('component_size')) * 1_024 + DATA_OFFSET_BYTES,
  };
};

const toState = (array: { arrayState: string; action: string; members: readonly Member[]; copies: number }) => {
  const count = (state: Member['state']) => array.members.filter((member) => member.state === state).length;
  if (['', 'clear', 'inactive', 'broken'].includes(array.arrayState) || count('active') === 0) return 'inactive';
  if (count('active') < array.copies) return count('rebuilding') > 0 ? 'rebuilding' : 'degraded';
  return array.action === 'resync' || array.action === 'recover' ? 'syncing' : 'healthy';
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
  // An interrupted replacement leaves an idle spare in a healthy mirror, which must not block another attempt.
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
