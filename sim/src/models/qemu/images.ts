/**
 * Disk images. A qcow2 file has a real header, because the product reads it, and then JSON instead of clusters. The
 * only data of a disk is the counter that its guest writes.
 */
import { closeSync, fsyncSync, ftruncateSync, openSync, writeSync } from 'node:fs';
import { getOpenFile } from '../../kernel/files';
import { getCurrentProcess, type Process } from '../../kernel/host';
import type { Inode } from '../../kernel/volume';
import { unmodeled } from '../../node/unmodeled';

/** An error that the real program would report too. */
export class QemuError extends Error {}

type Content = { readonly sizeBytes: number; readonly counter: number };
type Snapshot = Content & { readonly name: string; readonly createdAtMs: number };
export type DiskData = Content & { readonly snapshots: readonly Snapshot[] };

const MAGIC = 0x514649fb;
const DATA_OFFSET = 512;
const FILE_BYTES = 4_096;

const lockHolders = new WeakMap<Inode, Set<Process>>();

/** Returns the text that a program prints for an error. Throws the error again if it is a bug of a model. */
export const describeFailure = (error: unknown): string => {
  const { code, message } = error as NodeJS.ErrnoException;
  if (!(error instanceof QemuError) && code === undefined) throw error;
  return code === 'ENOSPC' ? 'No space left on device' : message;
};

/** An open file or RBD image. */
export abstract class Disk {
  abstract readonly isDeleted: boolean;
  abstract readonly isHung: boolean;
  /** True if a write fails once another host has taken over the disk. */
  readonly rejectsOldWriters: boolean = true;
  abstract read(): DiskData;
  abstract write(data: DiskData): void;
  abstract requireSpace(): void;
  abstract requireUnlocked(lock?: string): this;
  abstract lock(): this;
  abstract unlock(): void;
  abstract close(): void;
  /** Waits for as long as a flushed write takes. */
  abstract waitForFlush(): Promise<void>;

  /** Returns QEMU's `ImageInfo`. */
  describe() {
    const { sizeBytes, snapshots } = this.read();
    const describeSnapshot = ({ name, createdAtMs }: Snapshot) => ({
      name,
      'date-sec': Math.floor(createdAtMs / 1_000),
      'vm-state-size': 0,
    });
    return { 'virtual-size': sizeBytes, snapshots: snapshots.map(describeSnapshot) };
  }

  resize(sizeBytes: number): void {
    this.write({ ...this.read(), sizeBytes });
  }

  findSnapshot(name: string): Snapshot | undefined {
    return this.read().snapshots.find((snapshot) => snapshot.name === name);
  }

  createSnapshot(name: string): void {
    this.requireSpace();
    const { snapshots, ...content } = this.read();
    this.write({ ...content, snapshots: [...snapshots, { ...content, name, createdAtMs: Date.now() }] });
  }

  deleteSnapshot(name: string): void {
    const data = this.read();
    const index = data.snapshots.findIndex((snapshot) => snapshot.name === name);
    if (index < 0) throw new QemuError(`Could not delete snapshot '${name}': snapshot not found`);
    this.write({ ...data, snapshots: data.snapshots.filter((_, position) => position !== index) });
  }

  revert(name: string): void {
    const snapshot = this.findSnapshot(name);
    if (snapshot === undefined) throw new QemuError(`Could not apply snapshot '${name}': Failed to load snapshot`);
    this.write({ ...this.read(), sizeBytes: snapshot.sizeBytes, counter: snapshot.counter });
  }
}

/**
 * An open file. A guest's lock is visible only on the same host, so that the storage never hides a second start of a VM.
 * On NFS, other hosts see the lock of `qemu-io`, with which Quorate tests a pool.
 */
export class Image extends Disk {
  readonly inode: Inode;
  override readonly rejectsOldWriters: boolean;
  readonly #path: string;
  readonly #isRaw: boolean;
  readonly #fd: number;
  readonly #holders: Set<Process>;

  constructor(path: string, format: string | undefined, flag = 'r+') {
    super();
    if (!['qcow2', 'raw'].includes(format ?? '') || path.startsWith('json:'))
      throw unmodeled(`the image ${path} with the format ${format}`);
    this.#path = path;
    this.#isRaw = format === 'raw';
    this.#fd = openSync(path, flag);
    this.inode = getOpenFile(this.#fd, 'open').inode;
    this.rejectsOldWriters = this.inode.volume.type === 'nfs4';
    this.#holders = lockHolders.get(this.inode) ?? new Set();
    lockHolders.set(this.inode, this.#holders);
  }

  get isDeleted(): boolean {
    return this.inode.linkCount === 0;
  }

  get isHung(): boolean {
    return this.inode.volume.isHung;
  }

  waitForFlush(): Promise<void> {
    return this.inode.volume.waitForFlush();
  }

  requireUnlocked(lock = '"write"'): this {
    const current = getCurrentProcess();
    const isVisible = ({ host, name }: Process) =>
      host === current.host || (this.rejectsOldWriters && name === 'qemu-io');
    if ([...this.#holders].some((other) => other !== current && other.exit === null && isVisible(other)))
      throw new QemuError(`Could not open '${this.#path}': Failed to get ${lock} lock`);
    return this;
  }

  lock(): this {
    this.requireUnlocked().#holders.add(getCurrentProcess());
    return this;
  }

  unlock(): void {
    this.#holders.delete(getCurrentProcess());
  }

  close(): void {
    this.unlock();
    closeSync(this.#fd);
  }

  read(): DiskData {
    const bytes = Buffer.concat([this.inode.read(0, FILE_BYTES)], FILE_BYTES);
    if (this.#isRaw) return { sizeBytes: this.inode.size, counter: bytes.readUInt32LE(DATA_OFFSET), snapshots: [] };
    if (bytes.readUInt32BE() !== MAGIC)
      throw new QemuError(`Could not open '${this.#path}': Image is not in qcow2 format`);
    return JSON.parse(bytes.toString('utf8', DATA_OFFSET, bytes.indexOf(0, DATA_OFFSET)));
  }

  /** Replaces the image's data, and flushes it. */
  write(data: DiskData): void {
    if (this.#isRaw) {
      ftruncateSync(this.#fd, data.sizeBytes);
      writeSync(this.#fd, Buffer.from(Uint32Array.of(data.counter).buffer), 0, 4, DATA_OFFSET);
    } else writeSync(this.#fd, encodeQcow2(data), 0, FILE_BYTES, 0);
    fsyncSync(this.#fd);
  }

  requireSpace(): void {
    if (this.inode.volume.isFull) throw new QemuError('No space left on device');
  }

  override resize(sizeBytes: number): void {
    if (sizeBytes < this.read().sizeBytes && !this.#isRaw) throw unmodeled('shrinking a qcow2 image');
    super.resize(sizeBytes);
  }

  override createSnapshot(name: string): void {
    if (this.#isRaw) throw unmodeled('a snapshot of a raw image');
    super.createSnapshot(name);
  }
}

/** The header's fields are described in QEMU's docs/interop/qcow2. */
const encodeQcow2 = (data: DiskData): Buffer => {
  const bytes = Buffer.alloc(FILE_BYTES);
  const fields = { magic: [0, MAGIC], version: [4, 3], clusterBits: [20, 16], headerBytes: [100, 104] } as const;
  for (const [offset, value] of Object.values(fields)) bytes.writeUInt32BE(value, offset);
  bytes.writeBigUInt64BE(BigInt(data.sizeBytes), 24);
  bytes.writeUInt32BE(data.snapshots.length, 60);
  if (bytes.write(JSON.stringify(data), DATA_OFFSET) === FILE_BYTES - DATA_OFFSET) throw unmodeled('so many snapshots');
  return bytes;
};
