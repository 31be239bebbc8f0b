/** Recognizes the disks of the host's replicated storage, so that no one wipes the disk of an OSD that is only stopped. */
import { readdir } from 'node:fs/promises';
import { ignoreMissing, pathExists } from '@quorate/kit/atomic-file';
import { listBlockDisks } from './block-devices';
import { run } from './programs';

/** Holds the configuration and the daemons' directories. Purging Quorate's package keeps it. */
export const CEPH_DIR = '/var/lib/quorate-ceph';

/** Returns the UUID of the OSD on a device or in a file, or null. BlueStore starts its label with two lines of text. */
export const readOsdLabel = async (path: string): Promise<string | null> => {
  const text = await run('head', ['--bytes=60', path], { timeoutMs: 15_000 });
  return /^bluestore block device\n([0-9a-f-]{36})\n/.exec(text)?.[1] ?? null;
};

/** Returns the paths of the disks that have one of this host's OSDs. A disk that cannot be read cannot be erased either. */
export const listOsdDevices = async (): Promise<string[]> => {
  if (!(await readdir(CEPH_DIR).catch(ignoreMissing))?.some((name) => name.startsWith('osd-'))) return [];
  const isOwn = async (path: string): Promise<boolean> => {
    const uuid = await readOsdLabel(path).catch(() => null);
    // Ceph writes this file last when it creates an OSD.
    return uuid !== null && pathExists(`${CEPH_DIR}/osd-${uuid}/ready`);
  };
  const paths = (await listBlockDisks()).map(({ kname }) => kname);
  const results = await Promise.all(paths.map(isOwn));
  return paths.filter((_, index) => results[index]);
};
