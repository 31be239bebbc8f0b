/** Serves repositories to other hosts, and handles the calls that change who can open a repository. */
import { PassThrough } from 'node:stream';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type RepositoryAccess, repositoryCalls, repositoryStreams } from '@quorate/core/vm-backups/repository-calls';
import { untilAborted } from '@quorate/kit/abort';
import { createGrant, type Grant } from '@quorate/restic/grant';
import { removeStaleLocks } from '@quorate/restic/lock';
import { addPassword, removeOtherPasswords } from '@quorate/restic/passwords';
import type { Repository } from '@quorate/restic/repository';
import type { AgentContext } from '../context';
import { type DestinationDeps, openDestination } from './destinations';

export type WithRepository = <T>(
  access: RepositoryAccess,
  signal: AbortSignal,
  use: (repository: Repository) => Promise<T>,
) => Promise<T>;

/** Registers the streams `repository.grant` and `repository.rest`. */
export const registerGrants = (deps: DestinationDeps & Pick<AgentContext, 'serve'>): void => {
  const grants = new Map<string, Grant>();
  deps.serve(repositoryStreams.grant, async ({ id, destination, permission }, signal) => {
    const backend = await openDestination(deps, destination, signal);
    const grant = createGrant(backend, permission);
    grants.set(id, grant);
    const stream = new PassThrough();
    // The signal aborts when the replica closes the stream or loses its link.
    void untilAborted(signal).then(async () => {
      if (grants.get(id) === grant) grants.delete(id);
      grant.revoke();
      // After a lost link, the replica may renew the grant, and the client then still needs its lock.
      if (stream.writableEnded) await grant.removeLocks();
      backend.close?.();
    });
    return stream;
  });
  deps.serve(repositoryStreams.rest, async ({ id }) => {
    const grant = grants.get(id);
    if (grant !== undefined) return grant.connect();
    throw new AppError('NODE_UNREACHABLE', { message: 'the access to the backup repository has ended' });
  });
};

/** Registers the calls for passwords and stale locks. */
export const registerAccessCalls = ({ handle }: Pick<AgentContext, 'handle'>, withRepository: WithRepository): void => {
  handle(repositoryCalls.testPassword, async ({ repository: access }, { signal }) => ({
    isValid: await withRepository(access, signal, async () => true).catch((error: unknown) =>
      isAppError(error, 'REPOSITORY_PASSWORD_INVALID') ? false : Promise.reject(error),
    ),
  }));
  handle(repositoryCalls.addPassword, async ({ repository: access, password }, { signal }) => {
    await withRepository(access, signal, (repository) => addPassword(repository, password));
    return {};
  });
  handle(repositoryCalls.removeOtherPasswords, async ({ repository: access }, { signal }) => {
    await withRepository(access, signal, (repository) => removeOtherPasswords(repository));
    return {};
  });
  handle(repositoryCalls.removeStaleLocks, async ({ repository: access }, { signal }) => {
    await withRepository(access, signal, (repository) => removeStaleLocks(repository));
    return {};
  });
};
