/** Handles the calls that find and repair corruption in a repository. All of them continue through an outage. */
import { type RepositoryAccess, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { type OutageListener, withOutageRetries } from '@quorate/restic/outage-retry';
import { repairIndex } from '@quorate/restic/repair-index';
import type { Repository } from '@quorate/restic/repository';
import { readPackGroups, surveySnapshots } from '@quorate/restic/survey';
import type { AgentContext, CallContext } from '../context';

type UseRepository<T> = (repository: Repository) => Promise<T>;
type WithRepository = <T>(access: RepositoryAccess, signal: AbortSignal, use: UseRepository<T>) => Promise<T>;

/** Returns the listener that shows an outage of the repository in the progress of a call. */
export const reportOutages =
  (progress: CallContext['progress']): OutageListener =>
  (error) =>
    progress({
      percent: null,
      message:
        error === null
          ? 'the backup repository is reachable again'
          : `waiting for the backup repository: ${error.message}`,
    });

/** Registers `repository.repairIndex`, `repository.readPacks` and `repository.survey`. */
export const registerRepairCalls = ({ handle }: Pick<AgentContext, 'handle'>, withRepository: WithRepository): void => {
  const run = <T>(access: RepositoryAccess, { signal, progress }: CallContext, use: UseRepository<T>) =>
    withRepository(access, signal, (repository) => withOutageRetries(repository, reportOutages(progress), use));
  handle(repositoryCalls.repairIndex, ({ repository: access, packIds }, call) =>
    run(access, call, (repository) => repairIndex(repository, packIds)),
  );
  handle(repositoryCalls.readPacks, ({ repository: access, ...groups }, call) =>
    run(access, call, (repository) => readPackGroups(repository, groups)),
  );
  handle(repositoryCalls.survey, ({ repository: access, ...survey }, call) =>
    run(access, call, (repository) => surveySnapshots(repository, survey)),
  );
};
