/**
 * The job `vm.backup-scan`, which updates the records to match the backups in all pools and in the object store, for
 * example after a cluster restore. It needs only the cluster key.
 */

import {
  describeReplacedProject,
  describeUnsupportedBackups,
  ScanVmBackupsInputSchema,
  type VmBackupScanResult,
} from '@quorate/core/api/vm-backups';
import { getLocationLineage } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { ProjectNameSchema } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import * as z from 'zod';
import { commit } from '../../platform/store/txn';
import type { JobRun } from '../jobs/job-kind';
import { readDeletionTime } from '../projects/deletions';
import { provideProject } from '../projects/lost-projects';
import { type BackupLocation, hasSnapshot, type VmBackupRecord } from '../resources/definitions/vm-backup';
import { readDeletions, scheduleExpiry } from './deletion-markers';
import type { BackupsDeps } from './deps';
import { describeLocation, locationExists } from './locations';
import { cleanUpBackups, updateBackupRecord } from './maintenance';
import { decryptManifest, MANIFEST_PREFIX } from './manifest';
import {
  discoverRepository,
  getProjectKey,
  listSnapshots,
  locateRepository,
  openRepository,
  type RepositoryAddress,
  readSideFiles,
  updateRepository,
} from './repositories';

/** An automatic scan has `nodes`. It is retried until it has read the object store and the pools of those nodes. */
export const ScanPayloadSchema = ScanVmBackupsInputSchema.extend({ nodes: z.array(z.string()).optional() });

type Scan = {
  readonly acceptProject: string | undefined;
  readonly replacedProjects: Set<string>;
  /** Read before any location is listed, so that a backup that is created or deleted meanwhile is left alone. */
  readonly records: ReadonlyMap<string, { readonly value: VmBackupRecord; readonly modRevision: bigint }>;
  readonly result: VmBackupScanResult;
  readonly signal: AbortSignal;
};
type ScannedLocation = {
  readonly place: BackupLocation;
  readonly lineages: readonly string[];
  readonly isSame: (other: BackupLocation) => boolean;
};

/** A record whose location no longer exists is replaced, because a repository can be moved to another location. */
const canReplace = async (deps: BackupsDeps, known: VmBackupRecord, signal: AbortSignal): Promise<boolean> =>
  known.work === null && !(await locationExists(deps, known.place, signal));

/** Returns false for a backup of a deleted project, or of a project whose name another project has now. */
export const belongsToProject = async (
  deps: BackupsDeps,
  { vm, takenAtMs }: VmBackupRecord,
  scan: Pick<Scan, 'acceptProject' | 'signal'>,
): Promise<boolean> => {
  const { signal } = scan;
  const { project: name, projectId: id = null } = vm;
  const isAccepted = name === scan.acceptProject;
  const wasDeleted = takenAtMs < (await readDeletionTime(deps.etcd, name, signal));
  if ((isAccepted || !wasDeleted) && (await provideProject(deps, { name, id }, signal))) return true;
  // An administrator may have adopted the VM into the current project.
  return isAccepted || (await deps.vms.read(signal)).find('id', vm.id)[0]?.value.spec.project === name;
};

const addRecord = async (deps: BackupsDeps, record: VmBackupRecord, scan: Scan): Promise<boolean> => {
  const { records, signal } = scan;
  const known = records.get(record.id);
  if (known !== undefined && !(await canReplace(deps, known.value, signal))) return false;
  if (known === undefined && !(await belongsToProject(deps, record, scan))) {
    scan.replacedProjects.add(record.vm.project);
    return false;
  }
  const compares = [deps.store.unchanged(record.id, known?.modRevision ?? 0n)];
  return (await commit(deps, { compares, then: [deps.store.put(record.id, record)] }, { signal })).ok;
};

const removeRecords = async (deps: BackupsDeps, missing: readonly VmBackupRecord[], { result, signal }: Scan) => {
  for (const record of missing.filter(({ phase }) => phase === 'kept')) {
    const change = (current: VmBackupRecord) => (current.work === null ? null : undefined);
    if ((await updateBackupRecord(deps, { record, change }, signal)) === null) result.missing += 1;
  }
};

const scanRepository = async (deps: BackupsDeps, address: RepositoryAddress, scan: Scan): Promise<void> => {
  const { records, result, signal } = scan;
  const found = await discoverRepository(deps, await locateRepository(deps, address, signal), signal);
  if (found === null) return;
  const { id, place } = found;
  const repository = await openRepository(deps, { id }, signal);
  const key = getProjectKey(deps, address);
  const known = [...records.values()].flatMap(({ value }) =>
    hasSnapshot(value) && value.repository === id ? value : [],
  );
  const manifests = await readSideFiles(deps, repository, {
    prefix: MANIFEST_PREFIX,
    decode: ({ name, text }) => ({ name, manifest: decryptManifest(text, key) }),
    signal,
  });
  if (known.length === 0 && manifests.length === 0) return;
  const treeIds = new Map(
    (await listSnapshots(deps, repository, signal)).map((snapshot) => [snapshot.id, snapshot.treeId]),
  );
  const valid = manifests
    .flatMap(({ manifest }) => (manifest === null || manifest === 'unsupported' ? [] : [manifest]))
    .filter(({ content }) => treeIds.get(content.snapshotId) === content.treeId);
  const state = { phase: 'kept', place, repository: id, verification: null, work: null } as const;
  const deletions = await readDeletions(deps, { repository }, signal);
  for (const manifest of valid) {
    const marker = deletions.get(manifest.content.snapshotId);
    // An unreadable marker starts a new period. The marker of an earlier copy with the same snapshot does not apply.
    const isDeleted = marker === null || marker?.id === manifest.id;
    const untilMs = marker?.untilMs ?? deps.clock.now() + deps.policy.recoveryPeriodMs;
    const deleted = isDeleted ? ({ phase: 'deleted', recoverableUntilMs: untilMs } as const) : null;
    if (!(await addRecord(deps, { ...manifest, ...state, ...deleted }, scan))) continue;
    if (isDeleted) await scheduleExpiry(deps, { repository: id, untilMs }, signal);
    else result.found += 1;
  }
  await removeRecords(
    deps,
    known.filter(({ content }) => !treeIds.has(content.snapshotId)),
    scan,
  );
  const trusted = new Set([...valid, ...known].map(({ content }) => content.snapshotId));
  const unsupported = new Set(manifests.filter(({ manifest }) => manifest === 'unsupported').map(({ name }) => name));
  for (const snapshotId of treeIds.keys()) {
    if (trusted.has(snapshotId)) continue;
    if (unsupported.has(MANIFEST_PREFIX + snapshotId)) result.unsupported += 1;
    else result.ignored += 1;
  }
  const sizeBytes = valid.reduce((sum, { content }) => sum + content.storedBytes, 0);
  if (found.sizeBytes === 0) await updateRepository(deps, { id, change: () => ({ sizeBytes }) }, signal);
};

/**
 * Lists the projects that may have a repository at a location. The location is asked, because a cluster restore can
 * lose the records of both a project and its repository.
 */
const listProjects = async (deps: BackupsDeps, { place, lineages, isSame }: ScannedLocation, signal: AbortSignal) => {
  const address = { place, lineage: lineages[0] ?? '', project: DEFAULT_PROJECT };
  const { node, destination } = await locateRepository(deps, address, signal);
  const { names } = await deps.links.call({ node, call: repositoryCalls.listSiblings }, { destination }, { signal });
  const recorded = (await deps.repositories.all(signal)).flatMap(({ value }) =>
    isSame(value.place) ? value.project : [],
  );
  // The name of a repository is that of its project, which in a pool is followed by a dot and the cluster's ID.
  const listed = names.flatMap((name) => ProjectNameSchema.safeParse(name.split('.')[0]).data ?? []);
  return new Set([...recorded, ...listed]);
};

const listLocations = async (deps: BackupsDeps, signal: AbortSignal): Promise<ScannedLocation[]> => {
  const { lineage: current, former } = await deps.suspension.lineage(signal);
  const pools = (await deps.pools.known(signal)).filter(({ place }) => getPoolCapabilities(place).storesFiles);
  const inPools = pools.flatMap(({ place: pool, isShared, nodes }) =>
    (isShared ? nodes.slice(0, 1) : nodes).map(
      (node): ScannedLocation => ({
        place: { kind: 'node', node, pool },
        lineages: [current, ...former],
        isSame: (other) => other.kind === 'node' && other.pool.name === pool.name && (isShared || other.node === node),
      }),
    ),
  );
  const bucket = await deps.policy.bucket(signal);
  const inBucket = (bucket === null ? [] : [bucket.current, ...bucket.former]).map(
    ({ place }): ScannedLocation => ({
      place: { kind: 'object-store', bucket: place },
      lineages: [getLocationLineage(place)],
      isSame: (other) => other.kind === 'object-store' && other.bucket === place,
    }),
  );
  return [...inBucket, ...inPools];
};

/** Scans the repositories of this lineage and of its ancestors. */
export const scanBackups = async (
  deps: BackupsDeps,
  { acceptProject, nodes }: z.output<typeof ScanPayloadSchema>,
  run: JobRun,
): Promise<VmBackupScanResult> => {
  const { signal } = run;
  await cleanUpBackups(deps, run);
  const records = new Map((await deps.store.all(signal)).map((stored) => [stored.value.id, stored]));
  const scan: Scan = {
    acceptProject,
    replacedProjects: new Set(),
    records,
    signal,
    result: { found: 0, unsupported: 0, ignored: 0, missing: 0, errors: [], objectStoreError: null },
  };
  const failures = new Set<string>();
  let isIncomplete = false;
  const attempt = (place: BackupLocation, step: Promise<void>): Promise<unknown> => {
    run.progress({ percent: null, message: `scanning ${describeLocation(place)}` });
    return step.catch((error: unknown) => {
      signal.throwIfAborted();
      if (place.kind === 'object-store') scan.result.objectStoreError = toAppError(error).message;
      isIncomplete ||= nodes !== undefined && (place.kind === 'object-store' || nodes.includes(place.node));
      failures.add(`${describeLocation(place)}: ${toAppError(error).message}`);
    });
  };
  const locations = await listLocations(deps, signal);
  const scanRepositories = async (location: ScannedLocation): Promise<void> => {
    const { place, lineages } = location;
    for (const project of await listProjects(deps, location, signal))
      for (const lineage of lineages) await attempt(place, scanRepository(deps, { place, lineage, project }, scan));
  };
  for (const location of locations) await attempt(location.place, scanRepositories(location));
  const { unsupported } = scan.result;
  if (unsupported > 0) run.log(describeUnsupportedBackups(unsupported), 'note');
  const replacedProjects = [...scan.replacedProjects];
  for (const name of replacedProjects) run.log(describeReplacedProject(name), 'note');
  if (isIncomplete)
    throw new AppError('POOL_UNUSABLE', {
      message: `the scan for VM backups is incomplete: ${[...failures].join('; ')}`,
      hint: advice`Fix the cause, and run ${step('scan-backups')}.`,
      data: { isFinal: false },
    });
  return { ...scan.result, errors: [...failures], ...(replacedProjects.length > 0 && { replacedProjects }) };
};
