// @module-tag extended
import { once } from 'node:events';
import { mkdtemp, open, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { toMinorVersion } from '@quorate/core/cluster/etcd-change';
import type { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdFlags } from './api';
import { waitReady } from './ready';
import { freePorts } from './testing/free-port';
import type { TestCerts } from './testing/test-certs';
import { createTestMember, type TestMember, testCerts } from './testing/test-member';

let directory: string;
let certs: TestCerts;
const members: TestMember[] = [];
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
  certs = testCerts(directory, ['127.0.21.41']);
});
afterAll(async () => {
  for (const member of members) {
    member.client.close();
    await member.kill();
  }
  await rm(directory, { recursive: true, force: true });
});

const createMember = async (name: string, flags: (defaults: EtcdFlags) => Partial<EtcdFlags> = () => ({})) => {
  const member = await createTestMember({ directory, name, address: '127.0.21.41', certs, flags });
  members.push(member);
  return member;
};
const startAndWait = async (member: TestMember, options: { timeoutMs?: number; signal?: AbortSignal } = {}) => {
  const { timeoutMs = 20_000, signal = new AbortController().signal } = options;
  return waitReady({ process: await member.spawn(), client: member.client, signal, timeoutMs });
};

describe('waitReady reports why etcd failed to start', () => {
  it('when the address is in use', async () => {
    const member = await createMember('taken');
    const { hostname, port } = new URL(member.flags.listenPeerUrl);
    const other = createServer().listen(Number(port), hostname);
    await once(other, 'listening');
    const error = await startAndWait(member).catch((thrown: unknown) => thrown);
    other.close();
    expect(error).toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use', permanent: false } });
    expect(error).toHaveProperty('data.lastLines');
    expect(JSON.stringify(error)).toContain(`bind: address already in use`);
  });

  it('when the address does not belong to this host', async () => {
    const member = await createMember('elsewhere', () => ({ listenPeerUrl: 'https://192.0.2.1:2380' }));
    await expect(startAndWait(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'address-not-here' },
    });
  });

  it('when its data directory is a file', async () => {
    const member = await createMember('file');
    await writeFile(member.flags.dataDir, '');
    await expect(startAndWait(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      message: `failed to prepare the data directory ${member.flags.dataDir}`,
    });
  });

  /** Creates a stopped member with data, and returns the paths of its WAL segment and database. */
  const createMemberWithData = async (name: string) => {
    const member = await createMember(name);
    await member.start();
    for (let at = 0; at < 20; at += 1)
      await member.client.txn({ compares: [], then: [{ kind: 'put', key: `a${at}`, value: new Uint8Array(300) }] });
    await member.halt();
    const wal = join(member.flags.dataDir, 'member/wal');
    const [log = ''] = (await readdir(wal)).filter((file) => file.endsWith('.wal'));
    return { member, log: join(wal, log), database: join(member.flags.dataDir, 'member/snap/db') };
  };
  const overwrite = async (file: string, at: number) => {
    const handle = await open(file, 'r+');
    await handle.write(Buffer.alloc(64, 0x5a), 0, 64, at);
    await handle.close();
  };
  type Files = { readonly log: string; readonly database: string };
  // Depending on its version, etcd reports these kinds of corruption, panics, or waits forever for lost entries.
  const corruptions: readonly [string, (files: Files) => Promise<void>][] = [
    ['a record of its log was overwritten', ({ log }) => overwrite(log, 1_500)],
    ['the metadata of its log was overwritten', ({ log }) => overwrite(log, 0)],
    ['its database was overwritten', ({ database }) => writeFile(database, Buffer.alloc(32_768, 0x5a))],
    ['its database was truncated', ({ database }) => truncate(database, 9_000)],
  ];
  it.each(corruptions)('when %s', async (title, corrupt) => {
    const { member, ...files } = await createMemberWithData(
      `damaged-${corruptions.findIndex(([one]) => one === title)}`,
    );
    await corrupt(files);
    await expect(startAndWait(member)).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      data: { reason: 'data-corrupt', permanent: true },
    });
  });

  it('when its log lacks applied entries, except for 3.5, which starts anyway', async () => {
    const { member, log } = await createMemberWithData('forgetful');
    await truncate(log, 1_777);
    const version = toMinorVersion(member.version());
    const outcome = await startAndWait(member).then(
      () => 'serves',
      (error: AppError) => error.code,
    );
    expect(outcome).toBe(version === '3.5' ? 'serves' : 'DATA_DIR_CORRUPT');
    await member.kill();
  }, 30_000);

  it('when a certificate is missing', async () => {
    const member = await createMember('bare', (defaults) => ({
      peer: { ...defaults.peer, certFile: join(directory, 'none.crt') },
    }));
    await expect(startAndWait(member)).rejects.toMatchObject({ code: 'CERT_INVALID', data: { reason: 'certificate' } });
  });

  it('when it is missing from the initial cluster', async () => {
    const member = await createMember('stranger', (defaults) => ({ initialCluster: `another=${defaults.peerUrl}` }));
    await expect(startAndWait(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'initial-cluster' },
    });
  });

  it('when the election timeout is too short', async () => {
    const member = await createMember('hasty', () => ({ heartbeatMs: 100, electionMs: 200 }));
    await expect(startAndWait(member)).rejects.toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'timers' } });
  });

  it('when it is killed', async () => {
    const member = await createMember('killed');
    const process = await member.spawn();
    const ready = waitReady({
      process,
      client: member.client,
      signal: new AbortController().signal,
      timeoutMs: 20_000,
    });
    globalThis.process.kill(process.pid, 'SIGKILL');
    await expect(ready).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'unknown', signal: 'SIGKILL' },
    });
  });
});

describe('waitReady while etcd waits for its peers', () => {
  it('times out and leaves etcd running', async () => {
    const member = await createMember('lonely', (defaults) => ({
      initialCluster: `lonely=${defaults.peerUrl},absent=https://127.0.21.42:1`,
    }));
    await expect(startAndWait(member, { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'not-in-time' },
    });
    expect(await Promise.race([member.process().exited, Promise.resolve('running')])).toBe('running');
    await member.kill();
  });

  it('reports a cluster ID mismatch', async () => {
    const [one, two] = (await freePorts('127.0.21.41', 2)).map((port) => `https://127.0.21.41:${port}`);
    const pair = (peerUrl: string | undefined, clusterToken: string) => (defaults: EtcdFlags) => {
      const url = peerUrl ?? defaults.peerUrl;
      return { peerUrl: url, listenPeerUrl: url, initialCluster: `one=${one},two=${two}`, clusterToken };
    };
    const other = await createMember('two', pair(two, 'blue'));
    await other.spawn();
    const member = await createMember('one', pair(one, 'red'));
    const process = await member.spawn();
    await expect.poll(() => process.lastLines().join('\n'), { timeout: 10_000 }).toContain('cluster ID mismatch');
    const ready = waitReady({ process, client: member.client, signal: new AbortController().signal, timeoutMs: 300 });
    await expect(ready).rejects.toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'cluster-id-mismatch' } });
    await member.kill();
    await other.kill();
  }, 20_000);

  it('stops waiting when the signal aborts', async () => {
    const member = await createMember('patient', (defaults) => ({
      initialCluster: `patient=${defaults.peerUrl},absent=https://127.0.21.42:1`,
    }));
    const abort = new AbortController();
    const ready = startAndWait(member, { signal: abort.signal });
    abort.abort();
    await expect(ready).rejects.toMatchObject({ code: 'CANCELLED' });
    await member.kill();
  });
});
