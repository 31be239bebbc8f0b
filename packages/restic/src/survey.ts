/** Finds corrupt packs, and the snapshots that can no longer be restored. Nothing is changed, and backups continue. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import {
  PACK_GROUP_COUNT,
  REPOSITORY_PAGE_SIZE,
  type SnapshotLoss,
  type SurveyedSnapshot,
} from '@quorate/core/vm-backups/repository-calls';
import { listIds } from './backend';
import { type BlobIndex, listIndexFiles, loadIndex } from './blob-index';
import { decodeBlob } from './blob-store';
import { computeId } from './crypto';
import { loadNodes } from './disk-tree';
import { lockLostError, withLock } from './lock';
import { createSizeCheck } from './pack-index';
import { type Repository, requireRepository } from './repository';
import { openSnapshotReader } from './snapshot-reader';
import { findSnapshots } from './snapshots';

type PackGroups = { readonly firstGroup: number; readonly groupCount: number; readonly maxBytes: number };
type Survey = {
  readonly snapshots: readonly SurveyedSnapshot[];
  /** Packs that the index still lists, and that count as lost. */
  readonly corruptPackIds: readonly string[];
};

const BLOBS_PER_YIELD = 8_192;
const READ_BYTES = 4 * 2 ** 20;

/**
 * Compares the packs of consecutive groups with their hashes. A pack's group is the first byte of its ID, and the first
 * group follows the last. No lock is needed, because a pack that a prune has removed is skipped.
 *
 * @param groups - The call ends early after the group in which it reaches `maxBytes`.
 * @returns `groupCount` is the number of groups that were read, which is at least 1.
 * @throws AppError `REPOSITORY_MISSING`, or an error of the backend.
 */
export const readPackGroups = async ({ backend, signal }: Repository, groups: PackGroups) => {
  const ids = await listIds(backend, 'data', signal);
  const corruptPackIds: string[] = [];
  let readBytes = 0;
  let groupCount = 0;
  do {
    const prefix = ((groups.firstGroup + groupCount) % PACK_GROUP_COUNT).toString(16).padStart(2, '0');
    for (const name of ids.filter((id) => id.startsWith(prefix))) {
      const content = await backend.load({ type: 'data', name }, signal);
      readBytes += content?.length ?? 0;
      if (content !== null && computeId(content) !== name) corruptPackIds.push(name);
    }
    groupCount += 1;
    await yieldToEventLoop();
  } while (
    groupCount < groups.groupCount &&
    readBytes < groups.maxBytes &&
    corruptPackIds.length < REPOSITORY_PAGE_SIZE / 2
  );
  // An unmounted destination looks like a repository without packs.
  await requireRepository(backend, signal);
  return { groupCount, readBytes, corruptPackIds: corruptPackIds.slice(0, REPOSITORY_PAGE_SIZE) };
};

/**
 * Reads the index without the cache, lists the packs, and reads the trees of `snapshots`.
 *
 * @returns `losses` omits the complete snapshots. `hasFaults` is true if an index file is corrupt or lists a pack that
 *   is missing, truncated or has a corrupt tree. `suspectPackIds` lists the packs with such a tree.
 * @throws AppError `REPOSITORY_LOCKED` if the index was replaced during the call, or an error of the backend.
 */
export const surveySnapshots = (unlocked: Repository, { snapshots, corruptPackIds }: Survey) =>
  withLock(unlocked, 'optional', async (lock) => {
    const repository = { ...unlocked, indexCache: undefined, signal: lock.signal };
    const { backend, signal } = repository;
    // The index is listed first, because a concurrent backup stores its packs before their index.
    const files = await listIndexFiles(repository);
    const isIncomplete = await createSizeCheck(repository);
    const index = await loadIndex(repository, files, 'skip');
    const incomplete = [...index.listPacks()].filter(isIncomplete);
    const lostPackIds = new Set([...corruptPackIds, ...incomplete.map(({ id }) => id)]);
    const { isComplete, suspectPackIds } = createTreeCheck(repository, index, lostPackIds);
    const findLoss = async (snapshot: SurveyedSnapshot): Promise<SnapshotLoss['reason'] | null> => {
      const [stored] = await findSnapshots(repository, [snapshot.snapshotId]);
      if (stored?.treeId !== snapshot.treeId) return 'missing-snapshot';
      if (!(await isComplete(snapshot.treeId))) return 'missing-data';
      return (await canReadFiles(repository, snapshot)) ? null : 'unreadable-data';
    };
    const losses: SnapshotLoss[] = [];
    for (const snapshot of snapshots) {
      const reason = await findLoss(snapshot);
      if (reason !== null) losses.push({ snapshotId: snapshot.snapshotId, reason });
    }
    // A concurrent repair or an unmounted destination makes intact snapshots appear incomplete.
    const currentNames = new Set(await listIds(backend, 'index', signal));
    if (files.some(({ name }) => !currentNames.has(name)) || (await backend.list('keys', signal)).length === 0)
      throw lockLostError(repository);
    return {
      losses,
      hasFaults: index.loadedFiles.length < files.length || incomplete.length > 0 || suspectPackIds.size > 0,
      suspectPackIds: [...suspectPackIds].slice(0, REPOSITORY_PAGE_SIZE),
    };
  });

/** Creates the function that tells whether all blobs below a tree exist. A tree that snapshots share is read once. */
const createTreeCheck = (repository: Repository, index: BlobIndex, lostPackIds: ReadonlySet<string>) => {
  const suspectPackIds = new Set<string>();
  const results = new Map<string, boolean>();
  /** Reads every copy, because a prune may keep any of them. */
  const loadTree = async (id: string): Promise<Buffer | null> => {
    let intact: Buffer | null = null;
    for (const copy of index.find(id, 'tree').filter(({ pack }) => !lostPackIds.has(pack))) {
      const stored = await repository.backend.load({ type: 'data', name: copy.pack }, repository.signal, copy);
      const tree = stored && (await decodeBlob(repository, copy, stored));
      if (tree === null) suspectPackIds.add(copy.pack);
      intact ??= tree;
    }
    return intact;
  };
  const hasData = (id: string): boolean =>
    lostPackIds.size === 0 ? index.has(id, 'data') : index.find(id, 'data').some(({ pack }) => !lostPackIds.has(pack));
  const examine = async (treeId: string): Promise<boolean> => {
    const nodes = await loadNodes({ loadTree }, treeId);
    for (const { content, subtree } of nodes ?? []) {
      if (subtree !== undefined && !(await isComplete(subtree))) return false;
      for (const [position, id] of (content ?? []).entries()) {
        if (position % BLOBS_PER_YIELD === 0) await yieldToEventLoop();
        if (!hasData(id)) return false;
      }
    }
    return nodes !== null;
  };
  const isComplete = async (treeId: string): Promise<boolean> => {
    const result = results.get(treeId) ?? (await examine(treeId));
    results.set(treeId, result);
    return result;
  };
  return { isComplete, suspectPackIds };
};

/** Reads `readFiles` as a restore does. */
const canReadFiles = async (repository: Repository, snapshot: SurveyedSnapshot): Promise<boolean> => {
  if (snapshot.readFiles.length === 0) return true;
  const buffer = Buffer.alloc(READ_BYTES);
  try {
    const reader = await openSnapshotReader(repository, snapshot);
    try {
      for (const file of snapshot.readFiles) {
        const disk = await reader.openDisk(file);
        for (const { offset, length } of disk.extents)
          for (let done = 0; done < length; done += READ_BYTES)
            await disk.read(buffer.subarray(0, Math.min(READ_BYTES, length - done)), offset + done);
      }
    } finally {
      await reader.close();
    }
    return true;
  } catch (error) {
    if (isAppError(error, 'REPOSITORY_CORRUPT') || isAppError(error, 'NOT_FOUND')) return false;
    throw error;
  }
};
