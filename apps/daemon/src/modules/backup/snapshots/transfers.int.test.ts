import { createHash, randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { manifestNameOf, snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { inspectStored } from '@quorate/etcd/stored-snapshot';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { encoded, fileKey, keys, WAYS } from '@quorate/etcd/testing/stored';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { snapshotsNow } from './backups';
import { type PullDeps, pullCopies } from './pull-copies';
import { createBackupsStore } from './store';
import { makeCatalogueRecord, makeManifest } from './testing/backup-fixtures';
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
/** As etcd writes it: its last 32 bytes are the SHA-256 of what precedes them. */
const whole = (): Buffer => {
  const content = randomBytes(3_000_000);
  return Buffer.concat([content, sha256(content)]);
};
async function* pieces(content: Buffer, size = 65_536): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.length; at += size) yield content.subarray(at, at + size);
}
const textOf = async (stream: Readable): Promise<Buffer> => Buffer.concat(await stream.toArray());
let tests = 0;
/** Replicas of their own for each test. */
const setUp = () => {
  tests += 1;
  const here = `here${tests}`;
  const there = `there${tests}`;
  const name = snapshotNameAt(Date.UTC(2026, 0, 1) + tests * 1_000);
  return {
    here,
    there,
    name,
    store: createBackupsStore(server.client),
    dir: join(root, 'here'),
    away: join(root, 'there'),
  };
};

describe('a copy', () => {
  const arrange = async (part: Partial<PullDeps> = {}) => {
    const at = setUp();
    const content = whole();
    const cluster = { clusterId: `c${tests}`, generation: 1, caFingerprint: 'ff', replica: at.there, memberId: 'a' };
    const manifest = makeManifest({
      name: at.name,
      sizeBytes: content.length,
      sha256: sha256(content).toString('hex'),
      cluster,
    });
    await writeFile(join(at.away, at.name), content);
    await at.store.change(
      { replica: at.there, name: at.name },
      () => makeCatalogueRecord(manifest, { currentAtMs: 1e15 }),
      { signal },
    );
    const verified: string[] = [];
    const deps: PullDeps = {
      requireMounted: async () => undefined,
      store: at.store,
      snapshots: (by) =>
        snapshotsNow(
          {
            store: at.store,
            view: () => cluster,
            replicas: () =>
              [at.here, at.there].map((replica) => ({ name: replica, isReachable: true, isLeader: false })),
          },
          by,
        ),
      fetch: async function* (_from, name) {
        yield* (await openForPeer(at.away, name)).stream;
      },
      verify: async (name) => verified.push(name),
      dir: at.dir,
      replica: at.here,
      retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
      bytesPerSecond: 0,
      clock: systemClock,
      logger: silentLogger,
      ...part,
    };
    return { ...at, content, manifest, deps, verified };
  };

  it('is the very file with its manifest, stands in the catalogue, and is to be verified', async () => {
    const { deps, dir, name, content, manifest, store, here, there, verified } = await arrange();
    await pullCopies(deps, signal);
    expect((await readdir(dir)).sort()).toEqual([name, manifestNameOf(name)]);
    expect((await readFile(join(dir, name))).equals(content)).toBe(true);
    expect(JSON.parse(await readFile(join(dir, manifestNameOf(name)), 'utf8'))).toEqual(manifest);
    expect((await store.find(here, name, signal))?.record).toMatchObject({
      copiedFrom: there,
      verification: null,
      currentAtMs: 1e15,
    });
    await pullCopies(deps, signal);
    expect(verified).toEqual([name]);
  });

  it('is verified also when the cluster took no write just as it had come', async () => {
    const { deps, name, store, verified } = await arrange({ owed: new Set() });
    const change = () => Promise.reject(new AppError('NO_QUORUM', { message: 'too few voters' }));
    await expect(pullCopies({ ...deps, store: { ...store, change } }, signal)).rejects.toMatchObject({
      code: 'NO_QUORUM',
    });
    await pullCopies(deps, signal);
    await pullCopies(deps, signal);
    expect(verified).toEqual([name]);
  });

  it('that came truncated, changed or not at all leaves nothing behind', async () => {
    const { deps, dir, content, store, here } = await arrange();
    const other = whole();
    const bad: PullDeps['fetch'][] = [
      () => pieces(content.subarray(0, -1_000)),
      () => pieces(other),
      async function* () {
        yield content.subarray(0, 100_000);
        throw new AppError('DAEMON_UNREACHABLE', { message: 'broken off' });
      },
    ];
    const codes: unknown[] = [];
    for (const fetch of bad)
      await pullCopies({ ...deps, fetch }, signal).catch((error: AppError) => codes.push(error.code));
    expect([codes, await readdir(dir), await store.listOf(here, signal)]).toEqual([
      ['SNAPSHOT_CORRUPT', 'SNAPSHOT_CORRUPT', 'DAEMON_UNREACHABLE'],
      [],
      [],
    ]);
  });

  it('of what somebody deletes meanwhile is dropped', async () => {
    const { deps, dir, name, content, store, there, verified } = await arrange();
    const fetch: PullDeps['fetch'] = async function* () {
      yield* pieces(content);
      await store.wishDeletion({ replica: there, name }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    };
    await pullCopies({ ...deps, fetch }, signal);
    expect([await readdir(dir), verified]).toEqual([[], []]);
    await store.forget({ replica: there, name }, { signal });
  });
});

describe('a file that people bring', () => {
  const arrange = (isThere = () => true) => {
    const at = { ...setUp(), isThere };
    const imported: string[] = [];
    const tickets = createTransferTickets({ clock: systemClock, secret: () => SECRET });
    const transfers = createTransfers({
      requireMounted: async () => undefined,
      store: at.store,
      tickets,
      dir: at.dir,
      replica: at.here,
      replicas: () => [{ name: at.there, isReachable: at.isThere() }],
      fetch: async function* (_from, name) {
        yield* (await openForPeer(at.away, name)).stream;
      },
      inspect: (file, at) => inspectStored(file, keys, at),
      onImported: async (name) => imported.push(name),
      logger: silentLogger,
    });
    const ticketOf = (path: string): string => new URL(path, 'http://x').searchParams.get('ticket') ?? '';
    return { ...at, imported, transfers, ticketOf };
  };

  it('is taken in whole, listed as imported, and can be fetched again, in parts too', async () => {
    const { transfers, name, dir, store, here, imported, ticketOf } = arrange();
    const content = whole();
    const { file } = await transfers.upload(name);
    const answer = await transfers.receive(
      { name, ticket: ticketOf(file), sizeBytes: content.length },
      pieces(content, 10_000),
      signal,
    );
    expect(answer).toEqual({ name, sizeBytes: content.length, sha256: sha256(content).toString('hex'), replica: here });
    expect([await readdir(dir), imported]).toEqual([[name], [name]]);
    expect((await store.find(here, name, signal))?.record?.manifest).toMatchObject({
      origin: 'imported',
      cluster: null,
      sha256: answer.sha256,
    });
    const download = await transfers.download(name, signal);
    expect(download).toMatchObject({ sizeBytes: content.length, sha256: answer.sha256 });
    const ticket = ticketOf(download.file);
    expect((await textOf((await transfers.openFile({ name, ticket, range: null })).stream)).equals(content)).toBe(true);
    const part = await transfers.openFile({ name, ticket, range: { first: 10, last: 19 } });
    expect((await textOf(part.stream)).equals(content.subarray(10, 20))).toBe(true);
    await expect(
      transfers.openFile({ name, ticket, range: { first: content.length, last: 9e15 } }),
    ).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    expect(await transfers.openManifest({ name, ticket })).toMatchObject({ name, origin: 'imported' });
    await expect(transfers.upload(name)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it.each(WAYS.slice(1))('is taken in as it is stored, and told of: $name', async (way) => {
    const { transfers, name, dir, store, here, ticketOf } = arrange();
    const content = whole();
    const stored = await encoded(content, way);
    const { file } = await transfers.upload(name);
    const answer = await transfers.receive(
      { name, ticket: ticketOf(file), sizeBytes: stored.length },
      pieces(stored, 10_000),
      signal,
    );
    expect([answer.sha256, (await readFile(join(dir, name))).equals(stored)]).toEqual([
      sha256(stored).toString('hex'),
      true,
    ]);
    expect((await store.find(here, name, signal))?.record?.manifest.encoding).toEqual({
      compression: way.compression,
      encryption: way.key === null ? 'none' : 'cluster-key',
      keyId: way.key?.keyId ?? null,
      plainSizeBytes: content.length,
      plainSha256: sha256(content).toString('hex'),
    });
  });

  it('that is encrypted with a key that nobody has here, or cannot be decoded, leaves nothing behind', async () => {
    const { transfers, name, dir, store, here, ticketOf } = arrange();
    const content = whole();
    const send = async (stored: Buffer): Promise<unknown> => {
      const { file } = await transfers.upload(name);
      const sending = transfers.receive(
        { name, ticket: ticketOf(file), sizeBytes: stored.length },
        pieces(stored),
        signal,
      );
      return sending.catch((error: AppError) => error.code);
    };
    const sealed = await encoded(content, { compression: 'gzip', key: fileKey });
    const strange = await encoded(content, { compression: 'none', key: { ...fileKey, keyId: 'f'.repeat(16) } });
    const cut = await encoded(content.subarray(0, -40), { compression: 'gzip', key: null });
    expect([await send(sealed.subarray(0, -1)), await send(strange), await send(cut)]).toEqual([
      'SNAPSHOT_CORRUPT',
      'SNAPSHOT_KEY_UNKNOWN',
      'SNAPSHOT_CORRUPT',
    ]);
    expect([await readdir(dir), await store.listOf(here, signal)]).toEqual([[], []]);
  });

  it('that is no whole snapshot, or larger than the disk, leaves nothing behind', async () => {
    const { transfers, name, dir, store, here, ticketOf } = arrange();
    const content = whole();
    const send = async (from: Buffer, sizeBytes: number | null) =>
      transfers
        .receive({ name, ticket: ticketOf((await transfers.upload(name)).file), sizeBytes }, pieces(from), signal)
        .catch(({ code }: AppError) => code);
    expect(await send(content.subarray(0, -1), null)).toBe('SNAPSHOT_CORRUPT');
    expect(await send(Buffer.alloc(0), 0)).toBe('SNAPSHOT_CORRUPT');
    expect(await send(content, 1e15)).toBe('DISK_FULL');
    expect([await readdir(dir), await store.listOf(here, signal)]).toEqual([[], []]);
  });

  it('needs a ticket for this very file and way', async () => {
    const { transfers, name, ticketOf } = arrange();
    const ticket = ticketOf((await transfers.upload(name)).file);
    const other = snapshotNameAt(0);
    await expect(
      transfers.receive({ name: other, ticket, sizeBytes: null }, pieces(whole()), signal),
    ).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(transfers.openFile({ name, ticket, range: null })).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(transfers.openFile({ name, ticket: '', range: null })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  it('comes from the replica that has it, in parts too; who that is is told while it does not answer', async () => {
    let isThere = true;
    const { transfers, name, store, there, away, ticketOf } = arrange(() => isThere);
    await expect(transfers.download(name, signal)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const content = whole();
    await writeFile(join(away, name), content);
    const manifest = makeManifest({ name, sizeBytes: content.length, sha256: sha256(content).toString('hex') });
    await store.change({ replica: there, name }, () => ({ ...makeCatalogueRecord({ name }), manifest }), { signal });
    const { file, sizeBytes } = await transfers.download(name, signal);
    expect(sizeBytes).toBe(content.length);
    const ticket = ticketOf(file);
    expect((await textOf((await transfers.openFile({ name, ticket, range: null })).stream)).equals(content)).toBe(true);
    const part = await transfers.openFile({ name, ticket, range: { first: 70_000, last: 1_999_999 } });
    expect((await textOf(part.stream)).equals(content.subarray(70_000, 2_000_000))).toBe(true);
    expect(await transfers.openManifest({ name, ticket })).toEqual(manifest);
    isThere = false;
    await expect(transfers.download(name, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_NOT_LOCAL',
      data: { replicas: [there] },
    });
  });
});

describe('a ticket', () => {
  it('ends after a while', () => {
    let now = 0;
    const tickets = createTransferTickets({ clock: { now: () => now }, secret: () => SECRET });
    const { ticket, expiresAt } = tickets.give('download', 'a');
    now = Date.parse(expiresAt) - 1;
    tickets.require('download', 'a', ticket);
    now += 1;
    expect(() => tickets.require('download', 'a', ticket)).toThrow('invalid or has expired');
  });

  it('is good at every replica that signs alike, and at no other', () => {
    const { ticket } = createTransferTickets({ clock: systemClock, secret: () => SECRET }).give('upload', 'a');
    createTransferTickets({ clock: systemClock, secret: () => SECRET }).require('upload', 'a', ticket);
    const stranger = createTransferTickets({ clock: systemClock, secret: () => randomBytes(32) });
    expect(() => stranger.require('upload', 'a', ticket)).toThrow('invalid or has expired');
  });
});
