/**
 * Saves the memory of a paused guest for a snapshot without running the guest. After a migration, as in
 * `save-guest.ts`, QEMU needs `cont` before it can migrate again. The job `snapshot-save` keeps the run state and
 * produces the same stream, but writes only into a qcow2 image. That image is therefore created in the rear part of
 * the volume, and the stream is then copied to the start of the volume.
 */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { joinStreams } from '@quorate/kit/wire-stream';
import type { NbdClient } from './backup/nbd-client';
import { finishJob, toDiskError } from './disks';
import { outgoingSocketName } from './migration';
import type { Qmp } from './qmp';
import { connectSocket, listenSocket } from './sockets';

/** A running QEMU process. `dir` is the VM's directory. */
type Process = { readonly qmp: Qmp; readonly dir: string; readonly signal: AbortSignal };
type SaveOptions = {
  readonly volume: NbdClient;
  /** The socket of the volume's NBD server, which must accept a second client. */
  readonly socketPath: string;
  /** Where the temporary image starts in the volume. The rest of the volume must fit the whole stream. */
  readonly imageOffset: number;
  readonly onProgress: (percent: number) => void;
};

const JOB = 'save-memory';
const IMAGE_NODE = 'saved-memory';
const VOLUME_NODE = 'saved-memory-volume';
const CLUSTER_BYTES = 2 ** 20;
const SECTOR_BYTES = 512;
/** The positions of fields in a qcow2 image. See `docs/interop/qcow2.rst` in QEMU. */
const QCOW2 = { snapshotTable: 64, snapshotL1Table: 0, snapshotStateSize: 40, entryBytes: 8 };
const OFFSET_MASK = 0x00ff_ffff_ffff_fe00n;

/**
 * Saves the state of a paused guest. QEMU responds to no command while it writes. After a failure, call
 * `removeSaveImage`.
 *
 * @returns The size of the stream in bytes, padded to whole sectors. The volume is not flushed yet.
 * @throws AppError `QEMU_FAILED` or `POOL_FULL`.
 */
export const savePausedGuest = async (process: Process, options: SaveOptions): Promise<number> => {
  const { volume, onProgress } = options;
  onProgress(0);
  await writeImage(process, options);
  const { sizeBytes, offsets } = await locateStream(options);
  const buffer = Buffer.alloc(CLUSTER_BYTES);
  for (const [index, offset] of offsets.entries()) {
    process.signal.throwIfAborted();
    if (index % 64 === 0) onProgress(50 + Math.floor((50 * index) / offsets.length));
    await volume.read(buffer, offset);
    await volume.write(buffer, index * CLUSTER_BYTES);
  }
  return Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES;
};

/** Removes the job and the block nodes of `savePausedGuest`, also those of a previous agent. */
export const removeSaveImage = async (qmp: Qmp, signal: AbortSignal): Promise<void> => {
  await finishJob(qmp, JOB, signal);
  // The nodes may not exist. QEMU cannot list its nodes while it has an image whose connection was lost.
  for (const name of [IMAGE_NODE, VOLUME_NODE])
    await qmp.run('blockdev-del', { 'node-name': name }, { signal, timeoutMs: null }).catch(() => undefined);
  signal.throwIfAborted();
};

/**
 * Describes the part of the volume that holds the image. QEMU can never delete a node on which `snapshot-save` has
 * failed to write. A second child that discards all data therefore lets every write succeed, and QEMU reports a failed
 * write to the volume as the event `QUORUM_REPORT_BAD`.
 */
const describeVolumeNode = (path: string, childName: string, { volume, imageOffset }: SaveOptions) => ({
  'node-name': VOLUME_NODE,
  driver: 'quorum',
  'vote-threshold': 1,
  'read-pattern': 'fifo',
  children: [
    {
      'node-name': childName,
      driver: 'raw',
      offset: imageOffset,
      file: { driver: 'nbd', server: { type: 'unix', path } },
    },
    { driver: 'null-co', size: volume.sizeBytes - imageOffset, 'read-zeroes': true },
  ],
});

/** The agent relays QEMU's connection, so the writes stop when the save is canceled or the agent dies. */
const writeImage = async ({ qmp, dir, signal }: Process, options: SaveOptions): Promise<void> => {
  let failure: string | null = null;
  const requireSuccess = (): void => {
    if (failure !== null) throw toDiskError(`failed to save the memory of the VM: ${failure}`);
  };
  const run = (command: string, args: Record<string, unknown>) => qmp.run(command, args, { signal, timeoutMs: null });
  const runJob = async (command: string, args: Record<string, unknown>): Promise<void> => {
    await run(command, { 'job-id': JOB, ...args });
    const error = await finishJob(qmp, JOB, signal);
    failure ??= error;
    requireSuccess();
  };
  const path = outgoingSocketName(null);
  const toServer = await connectSocket(options.socketPath);
  // QEMU delays repeated events for a node, so those of an earlier attempt can still arrive.
  const childName = `${IMAGE_NODE}-${randomBytes(4).toString('hex')}`;
  const unsubscribe = qmp.listen((event, data) => {
    if (event === 'QUORUM_REPORT_BAD' && data['node-name'] === childName) failure ??= String(data.error);
  });
  let stopListening = (): void => undefined;
  const relay = (fromQemu: Socket): void => {
    stopListening();
    joinStreams(fromQemu, toServer);
  };
  try {
    stopListening = await listenSocket(join(dir, path), relay);
    // A process keeps the capabilities of a failed migration, and the bitmaps would be invalid after a revert.
    await run('migrate-set-capabilities', { capabilities: [{ capability: 'dirty-bitmaps', state: false }] });
    await run('blockdev-add', describeVolumeNode(path, childName, options));
    const image = { driver: 'qcow2', file: VOLUME_NODE };
    await runJob('blockdev-create', { options: { ...image, size: 0, 'cluster-size': CLUSTER_BYTES } });
    await run('blockdev-add', { 'node-name': IMAGE_NODE, ...image });
    await runJob('snapshot-save', { tag: 'memory', vmstate: IMAGE_NODE, devices: [IMAGE_NODE] });
    await removeSaveImage(qmp, signal);
    requireSuccess();
  } finally {
    unsubscribe();
    stopListening();
    toServer.destroy();
  }
};

/**
 * Returns the size of the stream, and the position of each of its clusters in the volume. The stream follows the
 * image's disk content, which is empty. No tool of QEMU can export it.
 */
const locateStream = async ({ volume, imageOffset }: SaveOptions) => {
  const invalid = () => new AppError('QEMU_FAILED', { message: 'QEMU has written an invalid image of the memory' });
  const readCluster = async (offset: number): Promise<Buffer> => {
    if (imageOffset + offset + CLUSTER_BYTES > volume.sizeBytes) throw invalid();
    const cluster = Buffer.alloc(CLUSTER_BYTES);
    await volume.read(cluster, imageOffset + offset);
    return cluster;
  };
  const readOffset = (table: Buffer, position: number): number => {
    const offset = Number(table.readBigUInt64BE(position) & OFFSET_MASK);
    if (offset === 0) throw invalid();
    return offset;
  };
  const snapshot = await readCluster(readOffset(await readCluster(0), QCOW2.snapshotTable));
  const sizeBytes = Number(snapshot.readBigUInt64BE(QCOW2.snapshotStateSize));
  if (sizeBytes === 0 || sizeBytes > volume.sizeBytes - imageOffset) throw invalid();
  const l1Table = await readCluster(readOffset(snapshot, QCOW2.snapshotL1Table));
  const count = Math.ceil(sizeBytes / CLUSTER_BYTES);
  const offsets: number[] = [];
  for (let l1Position = 0; offsets.length < count; l1Position += QCOW2.entryBytes) {
    const l2Table = await readCluster(readOffset(l1Table, l1Position));
    for (let position = 0; position < CLUSTER_BYTES && offsets.length < count; position += QCOW2.entryBytes)
      offsets.push(imageOffset + readOffset(l2Table, position));
  }
  // The copy must not overwrite a cluster that it has not read yet.
  if (offsets.some((offset, index) => offset < index * CLUSTER_BYTES)) throw invalid();
  return { sizeBytes, offsets };
};
