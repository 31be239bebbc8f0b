/** Whether an etcd can serve what a snapshot holds: an older minor version cannot read the data of a newer one, and only says so when it is started. */
import { basename } from 'node:path';
import { minorOf } from '@quorate/core/cluster/etcd-change';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { AppError } from '@quorate/core/errors/app-error';
import { readBuckets } from './database-file';
import { databaseFileOf } from './etcd-data';
import { etcdVersion } from './version';

/** The minor version whose form a snapshot has that lies as etcd wrote it, as "3.7"; null: 3.5, or it is compressed or encrypted. */
export const formOfSnapshot = async (file: string): Promise<string | null> => {
  const meta = (await readBuckets(file, ['meta']).catch(() => null))?.get('meta');
  const version = meta?.get('storageVersion')?.toString('utf8');
  return version === undefined ? null : minorOf(version);
};

export const isTooNew = (form: string | null, version: string): boolean =>
  form !== null && inNaturalOrder(form, minorOf(version)) > 0;

type Made = {
  readonly dataDir: string;
  readonly file: string /** The etcd that is to serve it. */;
  readonly binary: string;
};

/** Has `make` make `dataDir` from `file`. Throws ETCD_CHANGE_REFUSED when that etcd cannot serve it, and what `make` throws. */
export const makeServable = async ({ dataDir, file, binary }: Made, make: () => Promise<void>): Promise<void> => {
  const version = etcdVersion(binary);
  // Told below; what is made must not go on behind whoever was told.
  version.catch(() => undefined);
  await make();
  const { text } = await version;
  const form = await formOfSnapshot(databaseFileOf(dataDir));
  if (!isTooNew(form, text)) return;
  throw new AppError('ETCD_CHANGE_REFUSED', {
    message: `${basename(file)} was created by etcd ${form}, and etcd ${text} cannot read it`,
    hint: `Install etcd ${form} on every replica before you use this backup, or use a backup from before the upgrade to that version.`,
    data: { file, form, version: text, isFinal: true },
  });
};
