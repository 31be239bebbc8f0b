/** Takes the snapshots of this replica along when their directory changes. Each has its name in one of the two at any moment; what fails stays where it was. */
import { createReadStream } from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { manifestNameOf, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { errorChain } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { listSnapshots, readSnapshot, removeSnapshot, roomIn, temporaryNameOf } from './snapshot-dir';
import { placeSnapshot, writeSnapshotFile } from './write-snapshot';

type Moving = {
  readonly from: string;
  readonly to: string;
  readonly replica: string;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** Newest first. Throws DISK_FULL, BACKUP_DIR_UNUSABLE, and the signal's reason: then the rest is moved by the next call. */
export const moveSnapshots = async ({ from, to, replica, logger }: Moving, signal: AbortSignal): Promise<void> => {
  const names = await listSnapshots(from);
  for (const name of names.toReversed()) {
    signal.throwIfAborted();
    await roomIn(to, (await stat(join(from, name))).size);
    try {
      if (await moveOne({ from, to, name, temporary: join(to, temporaryNameOf(name, replica)) }))
        await removeSnapshot(from, name);
    } catch (error) {
      logger.warn({ name, from, to, chain: errorChain(error) }, 'failed to move a backup to the new backup directory');
    }
  }
  if (names.length > 0) logger.info({ from, to, snapshots: names.length }, 'moved backups to the new backup directory');
};

type One = { readonly from: string; readonly to: string; readonly name: string; readonly temporary: string };

/** False: another file has this name there. */
const moveOne = async ({ from, to, name, temporary }: One): Promise<boolean> => {
  try {
    await writeSnapshotFile(temporary, createReadStream(join(from, name)), async () => undefined);
    if ((await readSnapshot(to, name)) !== null) return false;
    // Before the file has its name: one without its manifest would be taken for a foreign one.
    for (const beside of [manifestNameOf(name), verificationNameOf(name)]) {
      const text = await readFileIfExists(join(from, beside));
      if (text !== null) await writeFileAtomic(join(to, beside), text);
    }
    return await placeSnapshot(temporary, { dir: to, name });
  } finally {
    await rm(temporary, { force: true });
  }
};
