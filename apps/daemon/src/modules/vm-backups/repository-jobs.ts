/** The jobs that prune (`vm.backup-prune`) and check (`vm.backup-check`) a repository with restic on a trusted host. */

import type { CheckBackupRepositoryInput } from '@quorate/core/api/vm-backups';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { PACK_GROUP_COUNT, REPOSITORY_PAGE_SIZE, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { JobRun } from '../jobs/job-kind';
import { recordFailedCheck } from './corruption';
import { removeExpiredBackups } from './deleted-backups';
import type { BackupsDeps } from './deps';
import { describeCorruptBackups, inspectManifests, inspectRepository, readPackSteps } from './inspection';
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
import { describeHost } from './trusted-hosts/choose-host';

const MAX_STORED_PROBLEMS = 10;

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

const listCorruptSnapshots = async ({ index }: BackupsDeps, id: string, signal: AbortSignal) =>
  (await index.listInRepository(id, signal)).flatMap(({ isCorrupt, snapshotId, phase }) =>
    isCorrupt && snapshotId ? [{ snapshotId, phase }] : [],
  );

/** Prunes with restic. If restic fails because of corruption, the repository is repaired and pruned again. */
const prune = async (deps: BackupsDeps, repository: OpenRepository, run: JobRun) => {
  const { id, node, access } = repository;
  const { signal, progress: onProgress } = run;
  const call = (corruptSnapshotIds: string[]) => {
    const request = { repository: access, corruptSnapshotIds };
    return deps.links.call({ node, call: repositoryCalls.prune }, request, { signal, onProgress });
  };
  try {
    return await call([]);
  } catch (error) {
    if (!isAppError(error, 'RESTIC_FAILED') && !isAppError(error, 'REPOSITORY_CORRUPT')) throw error;
    // The marks must be current, because the data below a marked backup's unreadable tree counts as unused.
    const { problems, isReadable } = await inspectRepository(deps, { repository }, run);
    if (problems.length > 0) await recordFailedCheck(deps, { id, lines: problems }, signal);
    const corrupt = await listCorruptSnapshots(deps, id, signal);
    if (!isReadable || problems.length + corrupt.length === 0) throw error;
    for (const line of await describeCorruptBackups(deps, { id, includesDeleted: true }, signal))
      run.log(`only completely unused packs are removed while the repository has ${line}`, 'note');
    return call(corrupt.map(({ snapshotId }) => snapshotId));
  }
};

/** Frees the space of deleted and interrupted backups. Throws `REPOSITORY_LOCKED` while the repository is in use. */
export const runPruneJob = async (deps: BackupsDeps, id: string, run: JobRun) => {
  const { signal, progress: onProgress } = run;
  const record = await getRepository(deps, id, signal);
  await removeExpiredBackups(deps, id, run);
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
  onProgress({ percent: null, message: `pruning the repository on ${describeHost(repository.node)}` });
  const { freedBytes, sizeBytes } = await prune(deps, repository, run);
  deps.failpoint('vm-backup.pruned');
  const prunedAt = new Date(deps.clock.now()).toISOString();
  await updateRepository(deps, { id, change: () => ({ sizeBytes, prunedAt }) }, signal);
  return { id, freedBytes, sizeBytes };
};

/** Reads all packs, so that the backups that need a corrupt pack are marked. Returns the problems. */
const findCorruptPacks = async (deps: BackupsDeps, repository: OpenRepository, run: JobRun): Promise<string[]> => {
  const problems: string[] = [];
  for (let firstStep = 0; firstStep < PACK_GROUP_COUNT;) {
    const batch = await readPackSteps(deps, { repository, firstStep, count: PACK_GROUP_COUNT - firstStep }, run);
    problems.push(...batch.problems);
    firstStep += batch.count;
  }
  return problems;
};

/**
 * Inspects and repairs a repository as the daily job does, runs `restic check`, and records the result.
 *
 * @throws AppError `REPOSITORY_CORRUPT` if the check finds an error, or if a backup is corrupt.
 */
export const runCheckJob = async (deps: BackupsDeps, input: CheckBackupRepositoryInput, run: JobRun) => {
  const { id } = input;
  const { signal, progress: onProgress } = run;
  const { lastCheck: previous } = await getRepository(deps, id, signal);
  // A check of the structure alone must not clear a failure that only reading the data reveals.
  const readData = input.readData || (previous?.isIntact === false && previous.readData);
  const repository = await openRepository(deps, { id }, signal);
  const { node, access, place } = repository;
  onProgress({ percent: null, message: `checking the repository on ${describeHost(node)}` });
  const { problems, isReadable } = await inspectRepository(deps, { repository, rereads: readData }, run);
  if (isReadable) problems.push(...(await inspectManifests(deps, repository, run)));
  // restic may have to wait for its lock, and the next attempt would not find what was repaired now.
  if (problems.length > 0) await recordFailedCheck(deps, { id, lines: problems }, signal);
  // A user cannot do more about a corrupt backup than to delete it.
  const deleted = (await listCorruptSnapshots(deps, id, signal)).filter(({ phase }) => phase === 'deleted');
  const request = { repository: access, readData, ignoredSnapshotIds: deleted.map(({ snapshotId }) => snapshotId) };
  const report = isReadable
    ? await deps.links.call({ node, call: repositoryCalls.check }, request, { signal, onProgress })
    : { isIntact: false, output: '' };
  if (isReadable && readData && !report.isIntact) problems.push(...(await findCorruptPacks(deps, repository, run)));
  problems.push(...(await describeCorruptBackups(deps, { id }, signal)));
  const isIntact = report.isIntact && problems.length === 0;
  const output = [...problems.slice(-MAX_STORED_PROBLEMS), report.output].join('\n').trim();
  const lastCheck = { isIntact, output, readData, at: new Date(deps.clock.now()).toISOString() };
  await updateRepository(deps, { id, change: () => ({ lastCheck }) }, signal);
  for (const line of [...problems, ...report.output.split('\n')]) run.log(line);
  if (isIntact) return { id, readData };
  throw new AppError('REPOSITORY_CORRUPT', {
    message: [`backup repository ${id} in ${describeLocation(place)} failed its check`, ...problems.slice(-1)].join(
      ': ',
    ),
    hint: advice`Run ${step('show-job-logs', run.id)} to see the report. Check the storage, and back up the VMs again.`,
  });
};
