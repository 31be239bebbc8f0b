/**
 * The data change places: all within the directory of etcd, so that it is renames alone, also where that directory is a mount of its own. Each
 * step may be repeated after a crash: every set of data is in exactly one place, and the place tells how far it was.
 */
import { readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { RestoreOperation } from '@quorate/core/restore/operation';
import { trialOf } from '@quorate/etcd/private-etcd';
import { plainBeside } from '@quorate/etcd/stored-snapshot';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';

type Operation = Pick<RestoreOperation, 'id' | 'kind' | 'undoes'>;

const ASIDE = 'member.before-';
const RESTORED = 'restored-';

/** What etcd runs on. */
const memberOf = (etcdDir: string): string => join(etcdDir, 'member');
/** Where an operation keeps what it replaced. */
export const asideOf = (etcdDir: string, id: string): string => join(etcdDir, `${ASIDE}${id}`);
/** Where the data of a restore are made. */
export const restoredOf = (etcdDir: string, id: string): string => join(etcdDir, `${RESTORED}${id}`);
/** Where the snapshot lies while they are made. */
export const receivedOf = (etcdDir: string, id: string): string => join(etcdDir, `${RESTORED}${id}.db`);
/** What an operation puts in place. */
export const sourceOf = (etcdDir: string, { id, kind, undoes }: Operation): string =>
  kind === 'undo' && undoes !== null ? asideOf(etcdDir, undoes) : join(restoredOf(etcdDir, id), 'member');

/** Puts the new data in the place of the present ones. Throws DATA_DIR_CORRUPT when neither lie where they should. */
export const swapForward = async (etcdDir: string, operation: Operation, failpoint: Failpoint): Promise<void> => {
  const member = memberOf(etcdDir);
  const source = sourceOf(etcdDir, operation);
  const aside = asideOf(etcdDir, operation.id);
  if (await exists(source)) {
    if (await exists(member)) await rename(member, aside);
    await syncDirectory(etcdDir);
    failpoint('restore:aside');
    await rename(source, member);
    await syncDirectory(etcdDir);
  }
  if (!(await exists(member))) throw lost(etcdDir, operation.id);
  failpoint('restore:moved');
};

/** The other way round; what was put in place is kept where it came from. */
export const swapBack = async (etcdDir: string, operation: Operation): Promise<void> => {
  const member = memberOf(etcdDir);
  const source = sourceOf(etcdDir, operation);
  const aside = asideOf(etcdDir, operation.id);
  if (await exists(aside)) {
    if (await exists(member)) await rename(member, source);
    await rename(aside, member);
    await syncDirectory(etcdDir);
  }
  if (!(await exists(member))) throw lost(etcdDir, operation.id);
};

/** Removes what the preparation made; never what was served once. */
export const discardPrepared = async (etcdDir: string, id: string): Promise<void> => {
  await rm(receivedOf(etcdDir, id), { force: true });
  await rm(plainBeside(restoredOf(etcdDir, id)), { force: true });
  for (const directory of [trialOf(restoredOf(etcdDir, id)), restoredOf(etcdDir, id)])
    await rm(directory, { recursive: true, force: true });
};

/** Removes what earlier operations left; what this one set aside stays, so that it can be taken back. */
export const discardEarlier = async (etcdDir: string, id: string): Promise<void> => {
  const found = await readdir(etcdDir);
  const old = found.filter((name) => name.startsWith(RESTORED) || (name.startsWith(ASIDE) && name !== `${ASIDE}${id}`));
  for (const name of old) await rm(join(etcdDir, name), { recursive: true, force: true });
};

/** Whether what an operation replaced is still there. */
export const hasAside = (etcdDir: string, id: string): Promise<boolean> => exists(asideOf(etcdDir, id));

const exists = (path: string): Promise<boolean> =>
  stat(path).then(
    () => true,
    () => false,
  );

const lost = (etcdDir: string, id: string): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `${etcdDir} contains neither the previous data nor the data of restore ${id}`,
    hint: `The directories "member", "${ASIDE}${id}" and "${RESTORED}${id}/member" were moved or deleted. Find one of them and move it back to the etcd data directory as "member".`,
    data: { etcdDir, id },
  });
