/**
 * Finds out which backups of a repository can be restored, repairs what can be repaired, and stores the result in the
 * backups' records. The daily job and the manual check share these steps. See "Corrupt repositories" in DESIGN.md.
 */
import { BACKUP_DAMAGE_TEXTS, type BackupDamage } from '@quorate/core/api/vm-backups';
import { isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { describeFirst } from '@quorate/core/health/format-list';
import { pluralize } from '@quorate/core/text/format';
import { PACK_GROUP_COUNT, REPOSITORY_PAGE_SIZE, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { JobRun } from '../jobs/job-kind';
import { hasSnapshot, type StoredVmBackup, type VmBackupRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { describeLocation } from './locations';
import { updateBackupRecord } from './maintenance';
import { decryptManifest, encryptManifest, MANIFEST_PREFIX } from './manifest';
import { getProjectKey, isWritable, type OpenRepository, readSideFiles } from './repositories';
import { decideDamage } from './scrub-plan';

type Run = Pick<JobRun, 'log' | 'progress' | 'signal'>;
type Losses = Map<string, BackupDamage['reason']>;
type Inspection = {
  readonly repository: OpenRepository;
  /** Packs that a reader could not read. The node verifies them before it removes them from the index. */
  readonly suspectPackIds?: readonly string[];
  /** Packs that do not match their hashes. */
  readonly corruptPackIds?: readonly string[];
  /** Reads the backups that a reader has failed to read, if their data seems to be complete. */
  readonly rereads?: boolean;
};

/** The codes that show that a repository cannot be opened although its destination responds. */
const UNOPENABLE_CODES = ['REPOSITORY_CORRUPT', 'REPOSITORY_MISSING', 'REPOSITORY_PASSWORD_INVALID'] as const;
/** A run stores its position after about this much data. */
const BYTES_PER_CALL = 8 * 2 ** 30;

/** Returns true for a backup whose snapshot must exist. That ends when the removal of a deleted backup starts. */
const isStored = (backup: Pick<VmBackupRecord, 'phase'> & { readonly recoverableUntilMs?: unknown }): boolean =>
  backup.phase === 'kept' || (backup.phase === 'deleted' && backup.recoverableUntilMs !== 0);

const readBackups = async ({ index }: BackupsDeps, id: string, signal: AbortSignal): Promise<StoredVmBackup[]> =>
  (await index.readMatching((entry) => entry.repository === id && isStored(entry), signal)).filter(hasSnapshot);

/**
 * Repairs a repository's index on a trusted host.
 *
 * @returns A description of the corruption that was removed, or null if there was none.
 */
export const repairRepositoryIndex = async (
  { links }: BackupsDeps,
  { repository, packIds }: { readonly repository: OpenRepository; readonly packIds: readonly string[] },
  { log, progress: onProgress, signal }: Run,
): Promise<string | null> => {
  const { droppedPacks, corruptIndexFiles, addedPacks } = await links.call(
    { node: repository.node, call: repositoryCalls.repairIndex },
    { repository: repository.access, packIds: packIds.slice(0, REPOSITORY_PAGE_SIZE) },
    { signal, onProgress },
  );
  if (addedPacks > 0) log(`added ${pluralize(addedPacks, 'stored pack')} to the repository's index`, 'note');
  const removed = [
    ...(droppedPacks > 0 ? [pluralize(droppedPacks, 'missing or corrupt pack')] : []),
    ...(corruptIndexFiles > 0 ? [pluralize(corruptIndexFiles, 'corrupt index file')] : []),
  ];
  return removed.length === 0 ? null : `removed ${removed.join(' and ')} from the repository's index`;
};

/** Records one event for each VM. */
export const recordCorruptBackups = ({ events }: BackupsDeps, records: readonly VmBackupRecord[]): void => {
  for (const { vm, place } of new Map(records.map((record) => [record.vm.id, record])).values()) {
    const backups = describeFirst(
      records.filter((record) => record.vm.id === vm.id),
      ({ id, damage }) => (damage ? `${id} (${BACKUP_DAMAGE_TEXTS[damage.reason]})` : id),
    );
    const detail = `Found corrupt VM backups in ${describeLocation(place)}: ${backups}`;
    events.record({ type: 'vm.backup-corrupt', ...toVmSubject(vm), detail });
  }
};

const survey = async (
  { links }: BackupsDeps,
  request: Pick<Inspection, 'corruptPackIds' | 'repository'> & {
    readonly backups: readonly StoredVmBackup[];
    readonly readIds?: ReadonlySet<string>;
  },
  { progress: onProgress, signal }: Run,
) => {
  const { repository, backups, corruptPackIds = [], readIds } = request;
  const snapshots = backups.map(({ id, content: { snapshotId, treeId, files } }) => ({
    snapshotId,
    treeId,
    readFiles: readIds?.has(id) ? files : [],
  }));
  const losses: Losses = new Map();
  const suspectPackIds: string[] = [];
  let hasFaults = false;
  for (let start = 0; start === 0 || start < snapshots.length; start += REPOSITORY_PAGE_SIZE) {
    const page = await links.call(
      { node: repository.node, call: repositoryCalls.survey },
      {
        repository: repository.access,
        snapshots: snapshots.slice(start, start + REPOSITORY_PAGE_SIZE),
        corruptPackIds: [...corruptPackIds],
      },
      { signal, onProgress },
    );
    // The index still lists the corrupt packs, so the next survey will not see this loss.
    for (const { snapshotId, reason } of page.losses)
      losses.set(snapshotId, reason === 'missing-data' && corruptPackIds.length > 0 ? 'unreadable-data' : reason);
    suspectPackIds.push(...page.suspectPackIds);
    hasFaults ||= page.hasFaults;
  }
  return { losses, suspectPackIds, hasFaults };
};

type Verdict = {
  readonly backups: readonly StoredVmBackup[];
  readonly losses: Losses;
  readonly readIds: ReadonlySet<string>;
};

const storeDamage = async (deps: BackupsDeps, { backups, losses, readIds }: Verdict, run: Run): Promise<void> => {
  const marked: VmBackupRecord[] = [];
  const at = new Date(deps.clock.now()).toISOString();
  for (const record of backups) {
    const result = { loss: losses.get(record.content.snapshotId) ?? null, wasRead: readIds.has(record.id) };
    if (result.loss === null && !record.damage) continue;
    const change = (current: VmBackupRecord) => {
      const before = current.damage?.reason ?? null;
      const reason = decideDamage(before, result);
      // A removal changes the record before it removes the snapshot.
      if (reason === before || !isStored(current)) return undefined;
      return { ...current, damage: reason === null ? null : { at: current.damage?.at ?? at, reason } };
    };
    const changed = await updateBackupRecord(deps, { record, change }, run.signal);
    if (changed?.damage === null) run.log(`VM backup ${record.id} is complete again`, 'note');
    else if (changed?.damage.at === at) marked.push(changed);
  }
  recordCorruptBackups(deps, marked);
};

/**
 * Surveys a repository, repairs its index unless it is read-only, and marks or unmarks its backups.
 *
 * @returns `problems` describes the corruption that was not known before. `isReadable` is false if the repository is
 *   missing or cannot be opened.
 * @throws AppError The errors of an outage, which change no record.
 */
export const inspectRepository = async (deps: BackupsDeps, inspection: Inspection, run: Run) => {
  const { repository, suspectPackIds = [], corruptPackIds = [], rereads = false } = inspection;
  // The records are read first, so that each snapshot is older than the index that the node reads.
  const backups = await readBackups(deps, repository.id, run.signal);
  const unreadable = rereads ? backups.filter(({ damage }) => damage?.reason === 'unreadable-data') : [];
  const readIds = new Set(unreadable.map(({ id }) => id));
  const problems: string[] = [];
  const findLosses = async (): Promise<Losses> => {
    if (!(await isWritable(deps, repository, run.signal)))
      return (await survey(deps, { repository, backups, corruptPackIds, readIds }, run)).losses;
    const first = await survey(deps, { repository, backups }, run);
    const packIds = [...corruptPackIds, ...suspectPackIds, ...first.suspectPackIds];
    const needsRepair = first.hasFaults || first.losses.size > 0 || packIds.length > 0;
    const repair = needsRepair ? await repairRepositoryIndex(deps, { repository, packIds }, run) : null;
    if (repair !== null) problems.push(repair);
    if (!needsRepair && readIds.size === 0) return first.losses;
    const { losses } = await survey(deps, { repository, backups, readIds }, run);
    const isHealed = ({ content: { snapshotId }, damage }: StoredVmBackup): boolean =>
      !damage && first.losses.has(snapshotId) && !losses.has(snapshotId);
    if (repair === null && backups.some(isHealed)) problems.push("recreated a lost part of the repository's index");
    return losses;
  };
  let isReadable = true;
  const losses = await findLosses().catch((error: unknown): Losses => {
    if (!isAppError(error) || !UNOPENABLE_CODES.some((code) => code === error.code)) throw error;
    isReadable = false;
    problems.push(error.message);
    return new Map(backups.map(({ content }) => [content.snapshotId, 'unreadable-repository']));
  });
  await storeDamage(deps, { backups, losses, readIds }, run);
  return { problems, isReadable };
};

/**
 * Reads the packs of some steps, and inspects the repository if a pack is corrupt.
 *
 * @returns `count` is the number of steps that were read. It is at least 1, and can be less than requested.
 */
export const readPackSteps = async (
  deps: BackupsDeps,
  request: { readonly repository: OpenRepository; readonly firstStep: number; readonly count: number },
  run: Run,
) => {
  const { repository, firstStep, count } = request;
  const groups = { firstGroup: firstStep % PACK_GROUP_COUNT, groupCount: count, maxBytes: BYTES_PER_CALL };
  const { groupCount, readBytes, corruptPackIds } = await deps.links.call(
    { node: repository.node, call: repositoryCalls.readPacks },
    { repository: repository.access, ...groups },
    { signal: run.signal, onProgress: run.progress },
  );
  const problems =
    corruptPackIds.length === 0 ? [] : (await inspectRepository(deps, { repository, corruptPackIds }, run)).problems;
  return { count: Math.min(count, groupCount), readBytes, problems };
};

/** Writes each missing or corrupt manifest again from its record, unless the repository is read-only. */
export const inspectManifests = async (deps: BackupsDeps, repository: OpenRepository, { signal }: Run) => {
  const { id, node, destination } = repository;
  const key = getProjectKey(deps, repository);
  const backups = await readBackups(deps, id, signal);
  const decode = ({ name, text }: { name: string; text: string }) => (decryptManifest(text, key) === null ? '' : name);
  const intact = new Set(await readSideFiles(deps, repository, { prefix: MANIFEST_PREFIX, decode, signal }));
  const canWrite = await isWritable(deps, repository, signal);
  const problems: string[] = [];
  for (const backup of backups) {
    const name = MANIFEST_PREFIX + backup.content.snapshotId;
    const record = intact.has(name) ? undefined : (await deps.store.get(backup.id, signal))?.value;
    // A deleted backup can be removed at any moment, and a new manifest would outlive it.
    if (record?.phase !== 'kept' || !hasSnapshot(record)) continue;
    const file = { destination, name, text: encryptManifest(record, key) };
    if (canWrite) await deps.links.call({ node, call: repositoryCalls.writeSideFile }, file, { signal });
    problems.push(`the manifest of VM backup ${record.id} ${canWrite ? 'was lost, and was written again' : 'is lost'}`);
  }
  return problems;
};

/**
 * Returns a line that names the corrupt backups of a repository, or no line if there are none.
 *
 * @param selection - Deleted backups that are still recoverable count only with `includesDeleted`.
 */
export const describeCorruptBackups = async (
  { index }: BackupsDeps,
  { id, includesDeleted = false }: { readonly id: string; readonly includesDeleted?: boolean },
  signal: AbortSignal,
): Promise<string[]> => {
  const corrupt = (await index.listInRepository(id, signal)).filter(
    (entry) => entry.isCorrupt && (includesDeleted ? isStored(entry) : entry.phase === 'kept'),
  );
  if (corrupt.length === 0) return [];
  return [`corrupt VM backups: ${describeFirst(corrupt, ({ name, vmName }) => `${name} of VM ${vmName}`)}`];
};
