/**
 * A disk that holds nothing yet. `qemu-img create` makes the same, and takes a quarter of the time in which a machine starts; the test holds the two side by side.
 * The layout is that of "Qcow2 Image File Format" in QEMU's documentation (interop/qcow2): version 3, clusters of 64 KiB, reference counts of 16 bits.
 */
import { open } from 'node:fs/promises';

type Wish = {
  readonly path: string;
  readonly format: 'qcow2' | 'raw';
  readonly sizeBytes: number;
  /** `name`: of a file beside the one that reads from it, so that the two may lie at another path on another host. It is not opened. */
  readonly base: { readonly name: string; readonly format: string } | null;
};

const [SECTOR, CLUSTER_BITS, HEADER_BYTES] = [512, 16, 112];
const CLUSTER = 2 ** CLUSTER_BITS;
/** Behind the header, a cluster each; the last may take several. */
const [COUNTS_TABLE, COUNTS, L1_TABLE] = [CLUSTER, 2 * CLUSTER, 3 * CLUSTER];
const BYTES_PER_L1_ENTRY = (CLUSTER / 8) * CLUSTER;
const [MAGIC, BACKING_FORMAT] = [0x514649fb, 0xe2792aca];

/** Overwrites what is there, and has it on disk at the end. The size is rounded up to whole sectors. Throws what the file system does. */
export const writeEmptyDisk = async ({ path, format, sizeBytes, base }: Wish): Promise<void> => {
  const size = Math.ceil(sizeBytes / SECTOR) * SECTOR;
  const { length, pieces } = format === 'raw' ? { length: size, pieces: [] } : qcow2Of(size, base);
  const file = await open(path, 'w', 0o600);
  try {
    await Promise.all([file.truncate(length), ...pieces.map(({ at, bytes }) => file.write(bytes, 0, bytes.length, at))]);
    await file.sync();
  } finally {
    await file.close();
  }
};

/** The parts of the file that are written. The rest is zero. */
const qcow2Of = (size: number, base: Wish['base']) => {
  const entries = Math.ceil(size / BYTES_PER_L1_ENTRY);
  const length = L1_TABLE + 8 * entries;
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(MAGIC, 0);
  header.writeUInt32BE(3, 4);
  header.writeUInt32BE(CLUSTER_BITS, 20);
  header.writeBigUInt64BE(BigInt(size), 24);
  header.writeUInt32BE(entries, 36);
  header.writeBigUInt64BE(BigInt(L1_TABLE), 40);
  header.writeBigUInt64BE(BigInt(COUNTS_TABLE), 48);
  header.writeUInt32BE(1, 56);
  header.writeUInt32BE(4, 96);
  header.writeUInt32BE(HEADER_BYTES, 100);
  const [extensions, name] = [Buffer.alloc(24), Buffer.from(base?.name ?? '')];
  if (base !== null) {
    // One extension of up to eight bytes, then the zeros that end them.
    extensions.writeUInt32BE(BACKING_FORMAT, 0);
    extensions.writeUInt32BE(extensions.write(base.format, 8, 8), 4);
    header.writeBigUInt64BE(BigInt(HEADER_BYTES + extensions.length), 8);
    header.writeUInt32BE(name.length, 16);
  }
  const table = Buffer.alloc(8);
  table.writeBigUInt64BE(BigInt(COUNTS));
  // QEMU rewrites this cluster as a whole. If part of it were a hole, QEMU could not flush the disk in a full pool.
  const usedOnce = Buffer.alloc(CLUSTER).fill(Buffer.of(0, 1), 0, 2 * Math.ceil(length / CLUSTER));
  const pieces = [
    { at: 0, bytes: Buffer.concat([header, extensions, name]) },
    { at: COUNTS_TABLE, bytes: table },
    { at: COUNTS, bytes: usedOnce },
  ];
  return { length, pieces };
};
