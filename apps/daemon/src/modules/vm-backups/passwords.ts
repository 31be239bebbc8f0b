/** Changes the password of a repository, and finds a password that has changed. See "Passwords" in DESIGN.md. */
import { randomBytes } from 'node:crypto';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { REPOSITORY_PAGE_SIZE, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { CommittingRun } from '../jobs/job-kind';
import type { RepositoryRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { claimLocation } from './locations';
import { decryptPassword, encryptPassword, PASSWORD_PREFIX } from './manifest';
import {
  getPassword,
  getProjectKey,
  getRepository,
  isWritable,
  openRepository,
  readSideFiles,
  storePasswordFile,
  updateRepository,
} from './repositories';
import { openRetainedRepository } from './retained-bucket';

/**
 * Returns the password that opens a repository, or null. If the record is outdated, as after a cluster restore, the
 * password is taken from the side files and written to the record.
 */
export const findCurrentPassword = async (deps: BackupsDeps, id: string, signal: AbortSignal) => {
  const repository = await openRetainedRepository(deps, { id }, signal);
  const { node, access } = repository;
  const isValid = (password: string): Promise<boolean> =>
    deps.links
      .call({ node, call: repositoryCalls.testPassword }, { repository: { ...access, password } }, { signal })
      .then(
        (response) => response.isValid,
        (error: unknown) => (isAppError(error, 'REPOSITORY_MISSING') ? false : Promise.reject(error)),
      );
  if (await isValid(access.password)) return access.password;
  const key = getProjectKey(deps, repository);
  const decode = ({ text }: { readonly text: string }) => decryptPassword(text, key);
  for (const password of new Set(await readSideFiles(deps, repository, { prefix: PASSWORD_PREFIX, decode, signal }))) {
    if (password === null || !(await isValid(password))) continue;
    const change = (current: RepositoryRecord) =>
      getPassword(deps, current) === access.password
        ? { password: encryptPassword(password, getProjectKey(deps, current)) }
        : {};
    await updateRepository(deps, { id, change }, signal);
    return password;
  }
  return null;
};

/** Returns the record of a repository whose password this cluster may change. Throws `NOT_FOUND` or `CONFLICT`. */
export const requireChangeablePassword = async (deps: BackupsDeps, id: string, signal: AbortSignal) => {
  const record = await getRepository(deps, id, signal);
  if (await isWritable(deps, record, signal)) return record;
  throw new AppError('CONFLICT', {
    message: `the password of backup repository ${id} cannot be changed, because the repository is read-only`,
    hint: "Copy the backups that you need, and then delete the repository's directory or bucket prefix.",
  });
};

/** Runs the job `vm.backup-change-password`. After every step, the record's password opens the repository. */
export const runChangePasswordJob = async (deps: BackupsDeps, id: string, run: CommittingRun) => {
  const { signal } = run;
  const record = await requireChangeablePassword(deps, id, signal);
  await claimLocation(deps, record.place, signal);
  const repository = await openRepository(deps, { id }, signal);
  const { node, destination } = repository;
  // A job that waits for the repository's node stays cancelable.
  const oldFiles = await readSideFiles(deps, repository, {
    prefix: PASSWORD_PREFIX,
    decode: ({ name }) => name,
    signal,
  });
  await run.commit();
  const key = getProjectKey(deps, record);
  const generated = encryptPassword(randomBytes(32).toString('hex'), key);
  await updateRepository(deps, { id, change: ({ nextPassword = generated }) => ({ nextPassword }) }, signal);
  const { nextPassword } = await getRepository(deps, id, signal);
  // Another attempt has finished the change.
  if (nextPassword === undefined) return { id };
  const password = getPassword(deps, { ...record, password: nextPassword });
  const access = { ...repository.access, password };
  /**
   * An attempt that has lost its lease must not disturb a later change. The passwords are compared in plain text,
   * because a cluster key rotation replaces the ciphertext.
   */
  const update = (getFields: (pending: string) => Partial<RepositoryRecord>): Promise<void> => {
    const change = ({ nextPassword: pending }: RepositoryRecord) =>
      pending !== undefined && getPassword(deps, { ...record, password: pending }) === password
        ? getFields(pending)
        : {};
    return updateRepository(deps, { id, change }, signal);
  };

  const addition = { repository: repository.access, password };
  await deps.links.call({ node, call: repositoryCalls.addPassword }, addition, { signal });
  deps.failpoint('vm-backup.password-added');
  const newFile = await storePasswordFile(deps, { ...repository, access }, signal);
  await update((pending) => ({ password: pending }));
  deps.failpoint('vm-backup.password-recorded');
  run.progress({ percent: null, message: 'removing the old password' });
  await deps.links.call({ node, call: repositoryCalls.removeOtherPasswords }, { repository: access }, { signal });
  deps.failpoint('vm-backup.password-removed');
  const names = oldFiles.filter((name) => name !== newFile).slice(0, REPOSITORY_PAGE_SIZE);
  await deps.links.call({ node, call: repositoryCalls.removeSideFiles }, { destination, names }, { signal });
  await update(() => ({ nextPassword: undefined }));
  return { id };
};
