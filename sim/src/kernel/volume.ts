/**
 * A simulated file system in memory. A power cut loses what ext4 can lose with its default options: changes of
 * directories since the last journal commit, and file data that was neither flushed nor written back.
 */
import { systemError } from './system-error';
import { schedule, world } from './world';

/** The default `commit` interval of ext4. Any fsync also commits the journal. */
const JOURNAL_COMMIT_MS = 5_000;
/** The default of `vm.dirty_expire_centisecs`. */
const WRITEBACK_MS = 30_000;
const EMPTY: Buffer = Buffer.alloc(0);

type Content = { readonly data: Buffer; readonly size: number };

/** Computes a file's content when it is read. etcd uses this for files that change far more often than they are read. */
export type FileSource = {
  /** Returns the content. With `end`, the result may stop anywhere after that position. */
  readonly read: (end?: number) => Buffer;
  readonly size: () => number;
  readonly mtimeMs: () => number;
};

export class Inode {
  readonly volume: Volume;
  readonly kind: 'file' | 'directory' | 'symlink' | 'socket' | 'device';
  readonly number: number;
  mode: number;
  uid = 0;
  gid = 0;
  linkCount = 0;
  mtimeMs = Date.now();
  readonly entries = new Map<string, Inode>();
  /** Called with the name of a changed entry of this directory. */
  readonly watchers = new Set<(name: string) => void>();
  /** The target of a symbolic link. */
  target = '';
  source: FileSource | null = null;
  /** The file's bytes. The file is sparse if `size` is larger. Buffers are replaced and never modified. */
  content: Content = { data: EMPTY, size: 0 };

  constructor(volume: Volume, kind: Inode['kind'], mode: number) {
    this.volume = volume;
    this.kind = kind;
    this.mode = mode;
    this.number = volume.nextInode++;
  }

  get size(): number {
    return this.source?.size() ?? this.content.size;
  }

  /** Returns a copy of the bytes in a range. The result is shorter at the end of the file. */
  read(position = 0, length = Number.POSITIVE_INFINITY): Buffer {
    const { data, size } = this.#load(position + length);
    const bytes = Buffer.alloc(Math.max(0, Math.min(length, size - position)));
    if (position < data.length) data.copy(bytes, 0, position);
    return bytes;
  }

  write(bytes: Uint8Array, position: number): void {
    const { data, size } = this.#load();
    const end = position + bytes.length;
    if (end > data.length && this.volume.isFull) throw systemError('ENOSPC', 'write');
    const changed = Buffer.concat([data], Math.max(data.length, end));
    changed.set(bytes, position);
    this.#store({ data: changed, size: Math.max(size, end) });
  }

  truncate(size: number): void {
    this.#store({ data: size === 0 ? EMPTY : this.#load().data.subarray(0, size), size });
  }

  #load(end?: number): Content {
    const data = this.source?.read(end);
    return data === undefined ? this.content : { data, size: data.length };
  }

  #store(content: Content): void {
    this.volume.markDirty(this, () => this.#load());
    this.source = null;
    this.content = content;
    this.mtimeMs = Date.now();
  }
}

export class Volume {
  nextInode = 2;
  readonly root: Inode = new Inode(this, 'directory', 0o755);
  /** The file system's type, as in /proc/self/mountinfo. */
  readonly type: string;
  sizeBytes = 2 ** 40;
  /** A full volume accepts new empty files, but no new data. */
  isFull = false;
  /** The calls that wait for a hung volume, or null if it works. As with `fsfreeze`, only changes and flushes hang. */
  #waiting: (() => void)[] | null = null;
  #uncommitted: { readonly atMs: number; readonly undo: () => void }[] = [];
  readonly #dirty = new Map<Inode, { readonly sinceMs: number; readonly durable: Content }>();

  constructor(type = 'ext4') {
    this.type = type;
  }

  get isHung(): boolean {
    return this.#waiting !== null;
  }

  /** Makes writes and flushes wait until the returned function is called. */
  hang(): () => void {
    const waiting: (() => void)[] = [];
    this.#waiting = waiting;
    return () => {
      this.#waiting = null;
      for (const resume of waiting) resume();
    };
  }

  /** Calls `resume` when the volume works, in the context of the process that ends the hang. */
  whenWorking(resume: () => void): void {
    if (this.#waiting === null) resume();
    else this.#waiting.push(resume);
  }

  /** Waits for as long as a flush takes. */
  async waitForFlush(): Promise<void> {
    const process = world.current;
    await new Promise<void>((resolve) =>
      this.whenWorking(() => schedule(world.random.between(0.3, 3), resolve, process)),
    );
  }

  /** Adds, replaces or removes an entry of a directory. */
  setEntry(directory: Inode, name: string, inode: Inode | undefined): void {
    const previous = directory.entries.get(name);
    const replace = (from: Inode | undefined, to: Inode | undefined): void => {
      if (from !== undefined) from.linkCount -= 1;
      if (to === undefined) directory.entries.delete(name);
      else directory.entries.set(name, Object.assign(to, { linkCount: to.linkCount + 1 }));
    };
    replace(previous, inode);
    directory.mtimeMs = Date.now();
    this.#commitIfDue();
    this.#uncommitted.push({ atMs: world.nowMs, undo: () => replace(inode, previous) });
    for (const watcher of directory.watchers) watcher(name);
  }

  markDirty(inode: Inode, readDurable: () => Content): void {
    const sinceMs = this.#dirty.get(inode)?.sinceMs ?? Number.NEGATIVE_INFINITY;
    if (world.nowMs - sinceMs > WRITEBACK_MS) this.#dirty.set(inode, { sinceMs: world.nowMs, durable: readDurable() });
  }

  /** Makes all changes of directories durable, and the data of one file or of all files. */
  flush(inode?: Inode): void {
    this.#uncommitted = [];
    if (inode === undefined) this.#dirty.clear();
    else this.#dirty.delete(inode);
  }

  /** Discards everything that is not durable. */
  losePower(): void {
    this.#commitIfDue();
    for (const { undo } of this.#uncommitted.reverse()) undo();
    for (const [inode, { sinceMs, durable }] of this.#dirty)
      if (world.nowMs - sinceMs <= WRITEBACK_MS) inode.content = durable;
    this.flush();
  }

  #commitIfDue(): void {
    if (world.nowMs - (this.#uncommitted[0]?.atMs ?? world.nowMs) > JOURNAL_COMMIT_MS) this.#uncommitted = [];
  }
}
