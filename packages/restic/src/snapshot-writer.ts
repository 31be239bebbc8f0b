/** The interface through which the agent adds one snapshot to a repository. `write-snapshot.ts` implements it. */

/** A range of a disk, in bytes. Ranges need no alignment or order, and may overlap. */
export type Extent = { readonly offset: number; readonly length: number };

export type DiskSource = {
  /** The file name in the snapshot, such as `disk0.raw`. */
  readonly name: string;
  readonly sizeBytes: number;
  /**
   * Fills `target` (at most 16 MiB) with the disk's content at `offset`. A few reads can be in progress concurrently.
   * The writer reuses its buffers, so zeros must be written too.
   */
  readonly read: (target: Buffer, offset: number) => Promise<void>;
  /** The ranges that may contain data. Everything else must be zero, and is not read. Default: the whole disk. */
  readonly allocated?: Iterable<Extent> | AsyncIterable<Extent> | undefined;
  /**
   * An earlier snapshot of this disk, and all ranges that were written or discarded since. The writer reads the whole
   * disk if that snapshot is gone, or has no file of the same name and size.
   */
  readonly parent?:
    | { readonly snapshotId: string; readonly changed: Iterable<Extent> | AsyncIterable<Extent> }
    | undefined;
  /** Called once for each percent. `totalBytes` is the amount that has to be read. */
  readonly onProgress?: ((progress: { readonly readBytes: number; readonly totalBytes: number }) => void) | undefined;
};

export type SnapshotMetadata = {
  /** What restic shows as the host. Use the VM's name. */
  readonly hostname: string;
  readonly tags: readonly string[];
  /** The time of the backup, in Unix milliseconds. */
  readonly timeMs: number;
  /** Reads every pack that the snapshot uses, and throws `REPOSITORY_CORRUPT` if one is corrupt. */
  readonly readData?: boolean | undefined;
};

export type WrittenSnapshot = {
  readonly snapshotId: string;
  /** The hash of the root directory, which covers the names and content of all files. */
  readonly treeId: string;
  /** The bytes that this snapshot added to the repository, after deduplication and compression. */
  readonly addedBytes: number;
};

/** Call one method at a time. The snapshot exists only after `commit`. */
export type SnapshotWriter = {
  /** Adds a disk. `isIncremental` is true if the parent snapshot was used. */
  readonly addDisk: (disk: DiskSource) => Promise<{ readonly readBytes: number; readonly isIncremental: boolean }>;
  readonly addFile: (name: string, content: Uint8Array) => Promise<void>;
  /** Makes the data durable, verifies that the lock was never lost, and then writes the snapshot. */
  readonly commit: (metadata: SnapshotMetadata) => Promise<WrittenSnapshot>;
};
