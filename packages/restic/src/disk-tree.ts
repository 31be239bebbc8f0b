/**
 * Defines the directories and files of a snapshot.
 *
 * restic stores the chunk lists of all files of a directory in one tree blob, which changes with every chunk. A disk of
 * more than 64 GiB is therefore split into parts, each in a directory of its own: `NAME.parts/GROUP/PART/data`. These
 * directories have constant timestamps, so snapshots share the trees of unchanged parts, and all holes share one tree.
 */
import { ResticIdSchema } from '@quorate/core/vm-backups/repository-calls';
import * as z from 'zod';
import { parseJson } from './repository';

const TreeNodeSchema = z.object({
  name: z.string(),
  /** A file has a size and the IDs of its data blobs. */
  size: z.number().optional(),
  content: z.array(ResticIdSchema).nullish(),
  /** A directory has the ID of its tree. */
  subtree: ResticIdSchema.optional(),
});
const TreeSchema = z.object({ nodes: z.array(TreeNodeSchema) });
export type TreeNode = z.infer<typeof TreeNodeSchema>;

export type DiskFile = { readonly name: string; readonly sizeBytes: number };
/** `loadTree` returns null or throws if the tree is missing or corrupt. */
type TreeSource = { readonly loadTree: (id: string) => Promise<Buffer | null> };
type TreeSink = { readonly saveTree: (tree: Buffer) => Promise<string> };
/** A range of a disk that is stored as one file. */
export type Part = { readonly offset: number; readonly sizeBytes: number };
/** `treeId` identifies the content of a part. It is null for a disk that is a single file. */
export type StoredPart = Part & {
  readonly treeId: string | null;
  /** Returns the IDs of the part's data blobs, or null if they are unreadable. */
  readonly loadContent: () => Promise<readonly string[] | null>;
};

/** Existing snapshots depend on these values. A part's tree has about 35 KiB when compressed. */
const MAX_FILE_DISK_BYTES = 64 * 2 ** 30;
const PART_BYTES = 256 * 2 ** 20;
export const PARTS_PER_GROUP = 64;
const PART_FILE = 'data';
const PART_TIME = '1970-01-01T00:00:00Z';
/** The bit that marks a directory in Go's `os.FileMode`. */
const DIRECTORY_MODE = 2 ** 31;

/** Returns true if a disk of this size is stored as a directory of parts, and not as one file. */
export const isSplit = (sizeBytes: number): boolean => sizeBytes > MAX_FILE_DISK_BYTES;

/** Returns the parts of a disk in order. A disk that is not split has one part. */
export const planParts = (sizeBytes: number): Part[] => {
  if (!isSplit(sizeBytes)) return [{ offset: 0, sizeBytes }];
  return Array.from({ length: Math.ceil(sizeBytes / PART_BYTES) }, (_, index) => ({
    offset: index * PART_BYTES,
    sizeBytes: Math.min(PART_BYTES, sizeBytes - index * PART_BYTES),
  }));
};

/** Encodes a directory. restic requires the nodes of a tree to be sorted by name. */
export const encodeTree = (entries: readonly TreeNode[], time: string): Buffer => {
  const attributes = { mtime: time, atime: time, ctime: time, uid: 0, gid: 0 };
  const getType = ({ subtree }: TreeNode) =>
    subtree === undefined ? { type: 'file', mode: 0o600 } : { type: 'dir', mode: DIRECTORY_MODE + 0o700 };
  const nodes = entries
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map((entry) => ({ ...getType(entry), ...attributes, ...entry }));
  return Buffer.from(`${JSON.stringify({ nodes })}\n`);
};

/** Stores the directory of one part, and returns the ID of its tree. */
export const savePartTree = (blobs: TreeSink, { sizeBytes }: Part, content: string[]): Promise<string> =>
  blobs.saveTree(encodeTree([{ name: PART_FILE, size: sizeBytes, content }], PART_TIME));

/** Stores the directories above the parts of a disk, and returns the disk's node for the root directory. */
export const saveGroupTrees = async (
  blobs: TreeSink,
  name: string,
  partTreeIds: readonly string[],
): Promise<TreeNode> => {
  // The names have a fixed width, so that their alphabetical order is the order on the disk.
  const saveDirectory = (treeIds: readonly string[], digits: number): Promise<string> => {
    const nodes = treeIds.map((subtree, index) => ({ name: String(index).padStart(digits, '0'), subtree }));
    return blobs.saveTree(encodeTree(nodes, PART_TIME));
  };
  const groupTreeIds: string[] = [];
  for (let start = 0; start < partTreeIds.length; start += PARTS_PER_GROUP)
    groupTreeIds.push(await saveDirectory(partTreeIds.slice(start, start + PARTS_PER_GROUP), 2));
  return { name: toDirectoryName(name), subtree: await saveDirectory(groupTreeIds, 5) };
};

/** Returns the entries of a directory, or null if its tree is unreadable. */
export const loadNodes = async (blobs: TreeSource, treeId: string): Promise<TreeNode[] | null> =>
  parseJson(await blobs.loadTree(treeId), TreeSchema)?.nodes ?? null;

/** Returns the parts of a disk, or null if the root directory has no readable disk of this name and size. */
export const findParts = async (
  blobs: TreeSource,
  rootNodes: readonly TreeNode[],
  disk: DiskFile,
): Promise<StoredPart[] | null> => {
  const findContent = (nodes: readonly TreeNode[] | null, file: DiskFile) =>
    nodes?.find(({ name, size }) => name === file.name && size === file.sizeBytes)?.content ?? null;
  if (!isSplit(disk.sizeBytes)) {
    const content = findContent(rootNodes, disk);
    return content && [{ offset: 0, sizeBytes: disk.sizeBytes, treeId: null, loadContent: async () => content }];
  }
  const directory = rootNodes.find(({ name }) => name === toDirectoryName(disk.name))?.subtree;
  const treeIds = directory === undefined ? null : await listPartTrees(blobs, directory);
  const planned = planParts(disk.sizeBytes);
  if (treeIds?.length !== planned.length) return null;
  const parts = planned.map((part, index) => {
    const treeId = treeIds[index] ?? '';
    const file = { name: PART_FILE, sizeBytes: part.sizeBytes };
    return { ...part, treeId, loadContent: async () => findContent(await loadNodes(blobs, treeId), file) };
  });
  // Only the last part shows the exact size of the disk.
  return (await parts.at(-1)?.loadContent()) ? parts : null;
};

/**
 * Calls `visit` with the ID of a tree, and of every tree and data blob below it. A data blob can be visited repeatedly.
 *
 * @returns False if a tree is unreadable. The blobs below all other trees have then still been visited.
 */
export const forEachBlobId = async (
  blobs: TreeSource,
  treeId: string,
  visit: (id: string, type: 'data' | 'tree') => void,
): Promise<boolean> => {
  // Iterating over a set also yields the entries that are added during the iteration.
  const treeIds = new Set([treeId]);
  let isComplete = true;
  for (const id of treeIds) {
    visit(id, 'tree');
    const nodes = await loadNodes(blobs, id);
    if (nodes === null) isComplete = false;
    for (const { content, subtree } of nodes ?? []) {
      if (subtree !== undefined) treeIds.add(subtree);
      for (const dataId of content ?? []) visit(dataId, 'data');
    }
  }
  return isComplete;
};

const toDirectoryName = (name: string): string => `${name}.parts`;

/** Returns the tree of each part below a disk's directory, or null if a directory is unreadable. */
const listPartTrees = async (blobs: TreeSource, directory: string): Promise<string[] | null> => {
  const listSubtrees = async (id: string) =>
    (await loadNodes(blobs, id))?.flatMap(({ subtree }) => subtree ?? []) ?? null;
  const groupIds = await listSubtrees(directory);
  if (groupIds === null) return null;
  const groups = new Map<string, string[] | null>();
  const distinctIds = [...new Set(groupIds)];
  for (let start = 0; start < distinctIds.length; start += PARTS_PER_GROUP) {
    const batch = distinctIds.slice(start, start + PARTS_PER_GROUP);
    await Promise.all(batch.map(async (id) => groups.set(id, await listSubtrees(id))));
  }
  return [...groups.values()].includes(null) ? null : groupIds.flatMap((id) => groups.get(id) ?? []);
};
