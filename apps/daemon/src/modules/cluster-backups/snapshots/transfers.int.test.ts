// Tests copying snapshots between replicas and transferring snapshot files, with a real etcd and temporary directories.

import { createHash, randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { formatSnapshotName, manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { inspectStoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { ENCODINGS, encodeToBuffer, fileKey, keys } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { listClusterSnapshots } from './backups';
import { type PullDeps, pullCopies } from './pull-copies';
import { temporaryFileName } from './snapshot-dir';
import { createBackupsStore } from './store';
import { makeCatalogRecord, makeManifest } from './testing/backup-fixtures';
import { createTransfers, openForPeer } from './transfers';

let server: TestEtcd;
let root: string;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.83.3' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-transfers-'));
  for (const name of ['here', 'there']) await mkdir(join(root, name));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const signal = new AbortController().signal;
const SECRET = randomBytes(32);
const sha256 = (content: Uint8Array): Buffer => createHash('sha256').update(content).digest();
/** Returns random content in etcd's snapshot format, which ends with the SHA-256 of the preceding bytes. */
const makeSnapshotBytes = (): Buffer => {
  const content = randomBytes(3_000_000);
  return Buffer.concat([content, sha256(content)]);
};
async function* toChunks(content: Buffer, size = 65_536): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < content.length; offset += size) yield content.subarray(offset, offset + size);
}
const readAllBytes = async (stream: Readable): Promise<Buffer> => Buffer.concat(await stream.toArray());
let tests = 0;
/** Uses new replica names for each test, so that etcd does not have to be cleared. */
const setUp = () => {
  tests += 1;
  const local = `here${tests}`;
  const remote = `there${tests}`;
  const name = formatSnapshotName(Date.UTC(2026, 0, 1) + tests * 1_000);
  return {
    local,
    remote,
    name,
    store: createBackupsStore(server.client),
    dir: join(root, 'here'),
    remoteDir: join(root, 'there'),
  };
};

describe('pullCopies', () => {
  const arrange = async (part: Partial<PullDeps> = {}) => {
    const at = setUp();
    const content = makeSnapshotBytes();
    const cluster = { clusterId: `c${tests}`, generation: 1, caFingerprint: 'ff', replica: at.remote, memberId: 'a' };
    const manifest = makeManifest({
      name: at.name,
      sizeBytes: content.length,
      sha256: sha256(content).toString('hex'),
      cluster,
    });
    await writeFile(join(at.remoteDir, at.name), content);
    await at.store.change(
      { replica: at.remote, name: at.name },
      () => makeCatalogRecord(manifest, { currentAtMs: 1e15 }),
      { signal },
    );
    const verified: string[] = [];
    const deps: PullDeps = {
      requireMounted: async () => undefined,
      store: at.store,
      snapshots: (readSignal) =>
        listClusterSnapshots(
          {
            store: at.store,
            getLineage: () => cluster,
            replicas: () =>
              [at.local, at.remote].map((replica) => ({ name: replica, isReachable: true, isLeader: false })),
          },
          readSignal,
        ),
      fetch: async function* (_from, name) {
        yield* (await openForPeer(at.remoteDir, name)).stream;
      },
      verify: async (name) => verified.push(name),
      dir: at.dir,
      replica: at.local,
      retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
      bytesPerSecond: 0,
      clock: systemClock,
      logger: silentLogger,
      ...part,
    };
    return { ...at, content, manifest, deps, verified };
  };

  it('copies the file and its manifest, adds a catalog record and enqueues a verification', async () => {
    const { deps, dir, name, content, manifest, store, local, remote, verified } = await arrange();
    await pullCopies(deps, signal);
    expect((await readdir(dir)).sort()).toEqual([name, manifestFileName(name)]);
    expect((await readFile(join(dir, name))).equals(content)).toBe(true);
    expect(JSON.parse(await readFile(join(dir, manifestFileName(name)), 'utf8'))).toEqual(manifest);
    expect((await store.find(local, name, signal))?.record).toMatchObject({
      copiedFrom: remote,
      verification: null,
      currentAtMs: 1e15,
    });
    await pullCopies(deps, signal);
    expect(verified).toEqual([name]);
  });

  it('enqueues the verification later if the catalog write failed after the copy', async () => {
    const { deps, name, store, verified } = await arrange({ pendingVerifications: new Set() });
    const change = () => Promise.reject(new AppError('NO_QUORUM', { message: 'too few voters' }));
    await expect(pullCopies({ ...deps, store: { ...store, change } }, signal)).rejects.toMatchObject({
      code: 'NO_QUORUM',
    });
    await pullCopies(deps, signal);
    await pullCopies(deps, signal);
    expect(verified).toEqual([name]);
  });

  it('leaves no files if the transfer is truncated, has different content or is interrupted', async () => {
    const { deps, dir, content, store, local } = await arrange();
    const other = makeSnapshotBytes();
    const bad: PullDeps['fetch'][] = [
      () => toChunks(content.subarray(0, -1_000)),
      () => toChunks(other),
      async function* () {
        yield content.subarray(0, 100_000);
        throw new AppError('DAEMON_UNREACHABLE', { message: 'broken off' });
      },
    ];
    const codes: unknown[] = [];
    for (const fetch of bad)
      await pullCopies({ ...deps, fetch }, signal).catch((error: AppError) => codes.push(error.code));
    expect([codes, await readdir(dir), await store.listByReplica(local, signal)]).toEqual([
      ['SNAPSHOT_CORRUPT', 'SNAPSHOT_CORRUPT', 'DAEMON_UNREACHABLE'],
      [],
      [],
    ]);
  });

  it('keeps the temporary file of a concurrent transfer of the same snapshot', async () => {
    const { deps, dir, name, local } = await arrange();
    const temporary = join(dir, temporaryFileName(name, local));
    await writeFile(temporary, 'first half');
    const error = await pullCopies(deps, signal).catch((thrown: unknown) => thrown);
    expect(await readFile(temporary, 'utf8')).toBe('first half');
    expect(error).toMatchObject({ code: 'CONFLICT' });
  });

  it('discards a copy whose snapshot is deleted during the transfer', async () => {
    const { deps, dir, name, content, store, remote, verified } = await arrange();
    const fetch: PullDeps['fetch'] = async function* () {
      yield* toChunks(content);
      await store.requestDeletion({ replica: remote, name }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    };
    await pullCopies({ ...deps, fetch }, signal);
    expect([await readdir(dir), verified]).toEqual([[], []]);
    await store.removeRecord({ replica: remote, name }, { signal });
  });
});

describe('uploads and downloads', () => {
  const arrange = (isRemoteReachable = () => true) => {
    const at = { ...setUp(), isRemoteReachable };
    const imported: string[] = [];
    const tickets = createTransferTickets({ clock: systemClock, secret: () => SECRET });
    const transfers = createTransfers({
      requireMounted: async () => undefined,
      store: at.store,
      tickets,
      dir: at.dir,
      replica: at.local,
      replicas: () => [{ name: at.remote, isReachable: at.isRemoteReachable() }],
      fetch: async function* (_from, name) {
        yield* (await openForPeer(at.remoteDir, name)).stream;
      },
      inspect: (file, at) => inspectStoredSnapshot(file, keys, at),
      onImported: async (name) => imported.push(name),
      logger: silentLogger,
    });
    const extractTicket = (path: string): string => new URL(path, 'http://x').searchParams.get('ticket') ?? '';
    return { ...at, imported, transfers, extractTicket };
  };

  it('import an uploaded file, which can then be downloaded completely or by range', async () => {
    const { transfers, name, dir, store, local, imported, extractTicket } = arrange();
    const content = makeSnapshotBytes();
    const { file } = await transfers.upload(name);
    const result = await transfers.receive(
      { name, ticket: extractTicket(file), sizeBytes: content.length },
      toChunks(content, 10_000),
      signal,
    );
    expect(result).toEqual({
      name,
      sizeBytes: content.length,
      sha256: sha256(content).toString('hex'),
      replica: local,
    });
    expect([await readdir(dir), imported]).toEqual([[name], [name]]);
    expect((await store.find(local, name, signal))?.record?.manifest).toMatchObject({
      origin: 'imported',
      cluster: null,
      sha256: result.sha256,
    });
    const download = await transfers.download(name, signal);
    expect(download).toMatchObject({ sizeBytes: content.length, sha256: result.sha256 });
    const ticket = extractTicket(download.file);
    expect((await readAllBytes((await transfers.openFile({ name, ticket, range: null })).stream)).equals(content)).toBe(
      true,
    );
    const part = await transfers.openFile({ name, ticket, range: { first: 10, last: 19 } });
    expect((await readAllBytes(part.stream)).equals(content.subarray(10, 20))).toBe(true);
    await expect(
      transfers.openFile({ name, ticket, range: { first: content.length, last: 9e15 } }),
    ).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    expect(await transfers.openManifest({ name, ticket })).toMatchObject({ name, origin: 'imported' });
    await expect(transfers.upload(name)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it.each(ENCODINGS.slice(1))('store an encoded upload unchanged and record its encoding: $name', async (encoding) => {
    const { transfers, name, dir, store, local, extractTicket } = arrange();
    const content = makeSnapshotBytes();
    const stored = await encodeToBuffer(content, encoding);
    const { file } = await transfers.upload(name);
    const result = await transfers.receive(
      { name, ticket: extractTicket(file), sizeBytes: stored.length },
      toChunks(stored, 10_000),
      signal,
    );
    expect([result.sha256, (await readFile(join(dir, name))).equals(stored)]).toEqual([
      sha256(stored).toString('hex'),
      true,
    ]);
    expect((await store.find(local, name, signal))?.record?.manifest.encoding).toEqual({
      compression: encoding.compression,
      encryption: encoding.key === null ? 'none' : 'cluster-key',
      keyId: encoding.key?.keyId ?? null,
      plainSizeBytes: content.length,
      plainSha256: sha256(content).toString('hex'),
    });
  });

  it('leave no files if an upload uses an unknown key or cannot be decoded', async () => {
    const { transfers, name, dir, store, local, extractTicket } = arrange();
    const content = makeSnapshotBytes();
    const send = async (stored: Buffer): Promise<unknown> => {
      const { file } = await transfers.upload(name);
      const sending = transfers.receive(
        { name, ticket: extractTicket(file), sizeBytes: stored.length },
        toChunks(stored),
        signal,
      );
      return sending.catch((error: AppError) => error.code);
    };
    const encrypted = await encodeToBuffer(content, { compression: 'gzip', key: fileKey });
    const withUnknownKey = await encodeToBuffer(content, {
      compression: 'none',
      key: { ...fileKey, keyId: 'f'.repeat(16) },
    });
    const truncated = await encodeToBuffer(content.subarray(0, -40), { compression: 'gzip', key: null });
    expect([await send(encrypted.subarray(0, -1)), await send(withUnknownKey), await send(truncated)]).toEqual([
      'SNAPSHOT_CORRUPT',
      'SNAPSHOT_KEY_UNKNOWN',
      'SNAPSHOT_CORRUPT',
    ]);
    expect([await readdir(dir), await store.listByReplica(local, signal)]).toEqual([[], []]);
  });

  it('leave no files if an upload is incomplete or larger than the free space', async () => {
    const { transfers, name, dir, store, local, extractTicket } = arrange();
    const content = makeSnapshotBytes();
    const send = async (from: Buffer, sizeBytes: number | null) =>
      transfers
        .receive(
          { name, ticket: extractTicket((await transfers.upload(name)).file), sizeBytes },
          toChunks(from),
          signal,
        )
        .catch(({ code }: AppError) => code);
    expect(await send(content.subarray(0, -1), null)).toBe('SNAPSHOT_CORRUPT');
    expect(await send(Buffer.alloc(0), 0)).toBe('SNAPSHOT_CORRUPT');
    expect(await send(content, 1e15)).toBe('DISK_FULL');
    expect([await readdir(dir), await store.listByReplica(local, signal)]).toEqual([[], []]);
  });

  it('require a ticket for the same file and direction', async () => {
    const { transfers, name, extractTicket } = arrange();
    const ticket = extractTicket((await transfers.upload(name)).file);
    const other = formatSnapshotName(0);
    await expect(
      transfers.receive({ name: other, ticket, sizeBytes: null }, toChunks(makeSnapshotBytes()), signal),
    ).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(transfers.openFile({ name, ticket, range: null })).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(transfers.openFile({ name, ticket: '', range: null })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  it('proxy a download from another replica, and name that replica if it is unreachable', async () => {
    let isRemoteReachable = true;
    const { transfers, name, store, remote, remoteDir, extractTicket } = arrange(() => isRemoteReachable);
    await expect(transfers.download(name, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const content = makeSnapshotBytes();
    await writeFile(join(remoteDir, name), content);
    const manifest = makeManifest({ name, sizeBytes: content.length, sha256: sha256(content).toString('hex') });
    await store.change({ replica: remote, name }, () => ({ ...makeCatalogRecord({ name }), manifest }), { signal });
    const { file, sizeBytes } = await transfers.download(name, signal);
    expect(sizeBytes).toBe(content.length);
    const ticket = extractTicket(file);
    expect((await readAllBytes((await transfers.openFile({ name, ticket, range: null })).stream)).equals(content)).toBe(
      true,
    );
    const part = await transfers.openFile({ name, ticket, range: { first: 70_000, last: 1_999_999 } });
    expect((await readAllBytes(part.stream)).equals(content.subarray(70_000, 2_000_000))).toBe(true);
    expect(await transfers.openManifest({ name, ticket })).toEqual(manifest);
    isRemoteReachable = false;
    await expect(transfers.download(name, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_NOT_LOCAL',
      data: { replicas: [remote] },
    });
  });
});

describe('transfer tickets', () => {
  it('expire', () => {
    let now = 0;
    const tickets = createTransferTickets({ clock: { now: () => now }, secret: () => SECRET });
    const { ticket, expiresAt } = tickets.issue('download', 'a');
    now = Date.parse(expiresAt) - 1;
    tickets.verify('download', 'a', ticket);
    now += 1;
    expect(() => tickets.verify('download', 'a', ticket)).toThrow('invalid or has expired');
  });

  it('are valid only on replicas with the same secret', () => {
    const { ticket } = createTransferTickets({ clock: systemClock, secret: () => SECRET }).issue('upload', 'a');
    createTransferTickets({ clock: systemClock, secret: () => SECRET }).verify('upload', 'a', ticket);
    const otherCluster = createTransferTickets({ clock: systemClock, secret: () => randomBytes(32) });
    expect(() => otherCluster.verify('upload', 'a', ticket)).toThrow('invalid or has expired');
  });
});
