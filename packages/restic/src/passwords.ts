/** Adds and removes a repository's passwords, as `restic key` does. The master key and the data stay the same. */
import { listIds } from './backend';
import { withLock } from './lock';
import { openKeyFile, type Repository, saveKeyFile, wrongPasswordError } from './repository';

/** Lists the key files from which the repository's password does not yield its master key, and counts the others. */
const examineKeyFiles = async (repository: Repository) => {
  const names = await listIds(repository.backend, 'keys', repository.signal);
  const otherNames: string[] = [];
  for (const name of names)
    if (!(await openKeyFile(repository, name))?.encrypt.equals(repository.key.encrypt)) otherNames.push(name);
  return { otherNames, hasPassword: otherNames.length < names.length };
};

/** Makes a further password open the repository. The call can be repeated. */
export const addPassword = async (repository: Repository, password: string): Promise<void> => {
  const withNewPassword = { ...repository, password };
  if (!(await examineKeyFiles(withNewPassword)).hasPassword) await saveKeyFile(withNewPassword, repository.key);
};

/**
 * Removes every password except the one with which the repository was opened. The exclusive lock keeps two calls from
 * removing each other's password.
 *
 * @throws AppError `REPOSITORY_LOCKED`, or `REPOSITORY_PASSWORD_INVALID` if that password has been removed.
 */
export const removeOtherPasswords = (unlocked: Repository): Promise<void> =>
  withLock(unlocked, 'exclusive', async (lock) => {
    const repository = { ...unlocked, signal: lock.signal };
    const { otherNames, hasPassword } = await examineKeyFiles(repository);
    if (!hasPassword) throw wrongPasswordError(repository.backend);
    for (const name of otherNames) {
      await lock.verify();
      await repository.backend.remove({ type: 'keys', name }, lock.signal);
    }
  });
