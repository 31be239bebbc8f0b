/** The jobs that prune (`vm.backup-prune`) and check (`vm.backup-check`) a repository with restic on a node. */
import type { CheckBackupRepositoryInput } from '@quorate/core/api/vm-backups';
import { REPOSITORY_PAGE_SIZE, repositoryCalls } from '@quorate/core/compute/repository-calls';
import { AppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import type { BackupsDeps } from './deps';
import { claimLocation, describeLocation } from './locations';
import { cleanUpBackups } from './maintenance';
import { MANIFEST_PREFIX } from './manifest';
import {
  getRepository,
  isWritable,
  listSnapshots,
  type OpenRepository,
  openRepository,
  readSideFiles,
  updateRepository,
} from './repositories';

/** Returns the tag that distinguishes Quorate's snapshots in a repository from snapshots that a user added. */
export const getOwnerTag = (repositoryId: string): string => `quorate-repository=${repositoryId}`;

/** Removes the snapshots of attempts that were interrupted before the replica learned the snapshot's ID. */
const forgetAbandonedSnapshots = async (deps: BackupsDeps, repository: OpenRepository, { log, signal }: JobRun) => {
  const { id, node, access } = repository;
  // The order of the reads matters, because a backup has a record before it has a snapshot.
  const snapshots = await listSnapshots(deps, repository, signal);
  const backups = await deps.index.listInRepository(id, signal);
  if (backups.some(({ phase }) => phase === 'creating')) return;
  const recorded = new Set(backups.map(({ snapshotId }) => snapshotId));
  const unknown = snapshots.filter((snapshot) => snapshot.tags.includes(getOwnerTag(id)) && !recorded.has(snapshot.id));
  if (unknown.length === 0) return;
  // A snapshot with a manifest is a backup whose record was lost, even if this replica cannot decrypt the manifest.
  const manifests = new Set(
    await readSideFiles(deps, repository, { prefix: MANIFEST_PREFIX, decode: ({ name }) => name, signal }),
  );
  const snapshotIds = unknown
    .map((snapshot) => snapshot.id)
    .filter((snapshotId) => !manifests.has(MANIFEST_PREFIX + snapshotId))
    .slice(0, REPOSITORY_PAGE_SIZE);
  await deps.links.call({ node, call: repositoryCalls.forget }, { repository: access, snapshotIds }, { signal });
  for (const snapshotId of snapshotIds)
    log(`removed snapshot ${snapshotId.slice(0, 8)} of an interrupted backup`, 'note');
};

/** Frees the space of deleted and interrupted backups. Throws `REPOSITORY_LOCKED` while the repository is in use. */
export const runPruneJob = async (deps: BackupsDeps, id: string, run: JobRun) => {
  const { signal, progress: onProgress } = run;
  const record = await getRepository(deps, id, signal);
  // A cluster restore can bring back a prune job that the previous lineage had scheduled.
  if (!(await isWritable(deps, record, signal))) {
    run.log(`backup repository ${id} was not pruned, because it is read-only`, 'note');
    return { id, freedBytes: 0, sizeBytes: record.sizeBytes };
  }
  await claimLocation(deps, record.place, signal);
  await cleanUpBackups(deps, run);
  const repository = await openRepository(deps, { id }, signal);
  await forgetAbandonedSnapshots(deps, repository, run);
  deps.failpoint('vm-backup.pruning');
  onProgress({ percent: null, message: `pruning the repository on node ${repository.node}` });
  const { freedBytes, sizeBytes } = await deps.links.call(
    { node: repository.node, call: repositoryCalls.prune },
    { repository: repository.access },
    { signal, onProgress },
  );
  deps.failpoint('vm-backup.pruned');
  const prunedAt = new Date(deps.clock.now()).toISOString();
  await updateRepository(deps, { id, change: () => ({ sizeBytes, prunedAt }) }, signal);
  return { id, freedBytes, sizeBytes };
};

const DAMAGE_CODES = ['REPOSITORY_CORRUPT', 'REPOSITORY_MISSING', 'REPOSITORY_PASSWORD_INVALID'];

/** Runs `restic check` and records the result. Throws `REPOSITORY_CORRUPT` if the check finds an error. */
export const runCheckJob = async (deps: BackupsDeps, input: CheckBackupRepositoryInput, run: JobRun) => {
  const { id } = input;
  const { signal, progress: onProgress } = run;
  const { lastCheck: previous } = await getRepository(deps, id, signal);
  // A check of the structure alone must not clear a failure that only reading the data reveals.
  const readData = input.readData || (previous?.isIntact === false && previous.readData);
  const { node, access, place } = await openRepository(deps, { id }, signal);
  onProgress({ percent: null, message: `checking the repository on node ${node}` });
  const result = await deps.links
    .call({ node, call: repositoryCalls.check }, { repository: access, readData }, { signal, onProgress })
    .catch((error: unknown) => {
      if (error instanceof AppError && DAMAGE_CODES.includes(error.code))
        return { isIntact: false, output: error.message };
      throw error;
    });
  const lastCheck = { ...result, readData, at: new Date(deps.clock.now()).toISOString() };
  await updateRepository(deps, { id, change: () => ({ lastCheck }) }, signal);
  for (const line of result.output.split('\n')) run.log(line);
  if (result.isIntact) return { id, readData };
  throw new AppError('REPOSITORY_CORRUPT', {
    message: `backup repository ${id} in ${describeLocation(place)} failed its check`,
    hint: `Run "quorate job logs ${run.id}" to see the report of restic. Create new backups at another destination.`,
  });
};
