/** The trusted host's side of the relay. The node may be hostile, so every limit of its task is enforced here. */
import { type Duplex, duplexPair } from 'node:stream';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { type RelayTask, type RepositoryAccess, repositoryStreams } from '@quorate/core/vm-backups/repository-calls';
import { MAX_DISKS } from '@quorate/core/vms/vm';
import { untilAborted } from '@quorate/kit/abort';
import { createFairQueue } from '@quorate/kit/fair-queue';
import { createMutex } from '@quorate/kit/mutex';
import { CHUNK_BYTES } from '@quorate/restic/disk-chunks';
import type { SnapshotReader, StoredDisk } from '@quorate/restic/snapshot-reader';
import type { Extent, SnapshotWriter } from '@quorate/restic/snapshot-writer';
import type { AgentContext } from '../../context';
import type { SnapshotIo } from '../snapshot-io';
import {
  invalidDataError,
  openRelayPeer,
  type RelayPeer,
  receiveRange,
  sendRange,
  toNode,
  toStream,
  toTrustedHost,
} from './protocol';

type Session<Kind> = {
  readonly peer: RelayPeer;
  readonly repository: RepositoryAccess;
  readonly task: Extract<RelayTask, { readonly kind: Kind }>;
};

/** Each connection holds an index and buffers. An instant restore opens a second one after a failed read. */
const MAX_TASK_CONNECTIONS = 4;
const MAX_CONCURRENT_READS = 8;
/** The disks, the seed, two firmware volumes and `vm.json`. */
const MAX_FILES = MAX_DISKS + 4;
const EXTENTS_PER_YIELD = 4_096;

/** Registers the stream `repository.relay`. */
export const registerRelay = ({ serve }: Pick<AgentContext, 'serve'>, repositories: SnapshotIo): void => {
  const connections = new Set<{ readonly id: string }>();
  serve(repositoryStreams.relay, async ({ id, repository, task }, signal) => {
    if ([...connections].filter((other) => other.id === id).length >= MAX_TASK_CONNECTIONS)
      throw new AppError('RATE_LIMITED', { message: 'the task has too many connections to the backup repository' });
    const connection = { id };
    connections.add(connection);
    const [near, far] = duplexPair();
    for (const end of [near, far]) end.on('error', () => undefined);
    near.once('close', () => far.destroy());
    far.once('close', () => near.destroy());
    const peer = openRelayPeer(near, 'trusted-host', signal);
    const serving =
      task.kind === 'read'
        ? serveReader(repositories, { peer, repository, task })
        : serveWriter(repositories, { peer, repository, task });
    // The node gets each error as the response to a request.
    void serving.catch(() => undefined).finally(() => connections.delete(connection));
    return far;
  });
};

/** Serves the files of the task's snapshot until the connection closes. */
const serveReader = async (repositories: SnapshotIo, { peer, repository, task }: Session<'read'>): Promise<void> => {
  const opening: Promise<SnapshotReader> = repositories.openSnapshot(repository, task.snapshot, peer.signal);
  const disks = new Map<string, StoredDisk>();
  const serialize = createMutex();
  const queue = createFairQueue(MAX_CONCURRENT_READS);
  /** A response occupies memory until the node has read it, so it keeps its slot for that long. */
  const respond = async (signal: AbortSignal, create: () => Promise<Duplex>): Promise<Duplex> => {
    const release = await queue.acquire('', { signal });
    try {
      return (await create()).once('close', release);
    } catch (error) {
      release();
      throw error;
    }
  };
  peer.handle(toTrustedHost.openReader, () => opening.then(() => ({})));
  peer.serve(toTrustedHost.openDisk, (file, signal) =>
    respond(signal, async () => {
      const disk = await serialize(async () => (await opening).openDisk(file), signal);
      disks.set(file.name, disk);
      return toStream(Buffer.from(JSON.stringify(disk.extents)));
    }),
  );
  peer.serve(toTrustedHost.read, async ({ name, offset, length }, signal) => {
    const disk = disks.get(name);
    if (disk === undefined || offset + length > disk.sizeBytes) throw invalidDataError();
    return respond(signal, () => sendRange(length, (target) => disk.read(target, offset)));
  });
  peer.handle(toTrustedHost.readBack, async (_input, { signal }) => {
    const onProgress = (readBytes: number) => ignoreFailure(peer.call(toNode.progress, { readBytes, totalBytes: 0 }));
    const readBack = async () => (await opening).readBack({ verified: task.verified, onProgress });
    return { readBytes: await serialize(readBack, signal) };
  });
  const reader = await opening;
  await untilAborted(peer.signal);
  await reader.close();
};

/** Stores one snapshot from the disks that the node serves, and returns when its lock is released. */
const serveWriter = async (repositories: SnapshotIo, { peer, repository, task }: Session<'write'>): Promise<void> => {
  const opened = Promise.withResolvers<SnapshotWriter>();
  const ended = new AbortController();
  const signal = AbortSignal.any([peer.signal, ended.signal]);
  const serialize = createMutex();
  let fileCount = 0;
  const onOutage = (error: AppError | null) =>
    ignoreFailure(peer.call(toNode.outage, { message: error?.message ?? null }));
  const writing = repositories.write({ ...repository, onOutage }, peer.signal, async (writer) => {
    opened.resolve(writer);
    await untilAborted(signal);
    // The writer must stay open until its current step has ended.
    await serialize(async () => undefined, signal).catch(() => undefined);
  });
  writing.catch(opened.reject);
  ignoreFailure(opened.promise);
  const run = <T>(step: (writer: SnapshotWriter) => Promise<T>): Promise<T> =>
    serialize(async () => step(await opened.promise), signal);

  peer.handle(toTrustedHost.openWriter, () => opened.promise.then(() => ({})));
  peer.handle(toTrustedHost.addDisk, async ({ name, sizeBytes, isSparse, parentId }) => {
    fileCount += 1;
    if (fileCount > MAX_FILES) throw invalidDataError();
    if (sizeBytes > task.maxFileBytes)
      throw new AppError('CONFLICT', { message: `${name} is larger than the disks in the VM's record` });
    // A parent provides data that the node does not send, so it must be a backup of the same VM.
    const snapshotId = task.parentIds.find((id) => id === parentId);
    return run((writer) =>
      writer.addDisk({
        name,
        sizeBytes,
        read: async (target, offset) =>
          receiveRange(await peer.open(toNode.read, { offset, length: target.length }), target),
        allocated: isSparse ? receiveExtents(peer, 'allocated', sizeBytes) : undefined,
        parent:
          snapshotId === undefined ? undefined : { snapshotId, changed: receiveExtents(peer, 'changed', sizeBytes) },
        onProgress: (progress) => ignoreFailure(peer.call(toNode.progress, progress)),
      }),
    );
  });
  peer.handle(toTrustedHost.commit, async () => {
    const written = await run((writer) => writer.commit(task.metadata).finally(() => ended.abort()));
    await writing;
    return written;
  });
  await writing;
};

const ignoreFailure = (promise: Promise<unknown>): void => void promise.catch(() => undefined);

/** Requests the marks of a disk. Unlike a list of extents, they bound the work by the size of the disk. */
async function* receiveExtents(
  peer: RelayPeer,
  kind: 'allocated' | 'changed',
  sizeBytes: number,
): AsyncGenerator<Extent> {
  const chunkCount = Math.ceil(sizeBytes / CHUNK_BYTES);
  let receivedCount = 0;
  let extentCount = 0;
  for await (const marks of await peer.open(toNode.marks, { kind })) {
    if (receivedCount + marks.length > chunkCount) throw invalidDataError();
    for (let start = marks.indexOf(1); start >= 0;) {
      const next = marks.indexOf(0, start);
      const end = next < 0 ? marks.length : next;
      yield { offset: (receivedCount + start) * CHUNK_BYTES, length: (end - start) * CHUNK_BYTES };
      extentCount += 1;
      if (extentCount % EXTENTS_PER_YIELD === 0) await yieldToEventLoop();
      start = marks.indexOf(1, end);
    }
    receivedCount += marks.length;
  }
  if (receivedCount < chunkCount) throw invalidDataError();
}
