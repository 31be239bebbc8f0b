// @module-tag extended
import { once } from 'node:events';
import { mkdtemp, open, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { minorOf } from '@quorate/core/cluster/etcd-change';
import type { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { EtcdFlags } from './api';
import { waitReady } from './ready';
import { freePorts } from './testing/free-port';
import type { TestCerts } from './testing/test-certs';
import { createTestMember, type TestMember, testCerts } from './testing/test-member';

let directory: string;
let certs: TestCerts;
const made: TestMember[] = [];
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
  certs = testCerts(directory, ['127.0.21.41']);
});
afterAll(async () => {
  for (const member of made) {
    member.client.close();
    await member.kill();
  }
  await rm(directory, { recursive: true, force: true });
});

const memberNamed = async (name: string, flags: (own: EtcdFlags) => Partial<EtcdFlags> = () => ({})) => {
  const member = await createTestMember({ directory, name, address: '127.0.21.41', certs, flags });
  made.push(member);
  return member;
};
const readiness = async (member: TestMember, options: { timeoutMs?: number; signal?: AbortSignal } = {}) => {
  const { timeoutMs = 20_000, signal = new AbortController().signal } = options;
  return waitReady({ process: await member.spawn(), client: member.client, signal, timeoutMs });
};

describe('an etcd that cannot start says why, at once,', () => {
  it('when another process has its address', async () => {
    const member = await memberNamed('taken');
    const { hostname, port } = new URL(member.flags.listenPeerUrl);
    const other = createServer().listen(Number(port), hostname);
    await once(other, 'listening');
    const error = await readiness(member).catch((thrown: unknown) => thrown);
    other.close();
    expect(error).toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use', permanent: false } });
    expect(error).toHaveProperty('data.lastLines');
    expect(JSON.stringify(error)).toContain(`bind: address already in use`);
  });

  it('when the address is not one of this host', async () => {
    const member = await memberNamed('elsewhere', () => ({ listenPeerUrl: 'https://192.0.2.1:2380' }));
    await expect(readiness(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'address-not-here' },
    });
  });

  it('when its data directory is a file', async () => {
    const member = await memberNamed('file');
    await writeFile(member.flags.dataDir, '');
    await expect(readiness(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      message: `failed to prepare the data directory ${member.flags.dataDir}`,
    });
  });

  /** A member with data that has ended, and the parts of them that a test damages. */
  const withData = async (name: string) => {
    const member = await memberNamed(name);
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
  // Some of them etcd refuses in words, some it dies of, and for lost entries it waits without an end: which, depends on its version.
  const damages: readonly [string, (files: Files) => Promise<void>][] = [
    ['a record of its log was overwritten', ({ log }) => overwrite(log, 1_500)],
    ['its log does not say any more whose it is', ({ log }) => overwrite(log, 0)],
    ['its database was overwritten', ({ database }) => writeFile(database, Buffer.alloc(32_768, 0x5a))],
    ['its database was cut off', ({ database }) => truncate(database, 9_000)],
  ];
  it.each(damages)('when %s', async (title, damage) => {
    const { member, ...files } = await withData(`damaged-${damages.findIndex(([one]) => one === title)}`);
    await damage(files);
    await expect(readiness(member)).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      data: { reason: 'data-corrupt', permanent: true },
    });
  });

  it('when its log lacks what its database holds, unless this version goes on with the database', async () => {
    const { member, log } = await withData('forgetful');
    await truncate(log, 1_777);
    const version = minorOf(member.version());
    const outcome = await readiness(member).then(
      () => 'serves',
      (error: AppError) => error.code,
    );
    expect(outcome).toBe(version === '3.5' ? 'serves' : 'DATA_DIR_CORRUPT');
    await member.kill();
  }, 30_000);

  it('when a certificate is missing', async () => {
    const member = await memberNamed('bare', (own) => ({
      peer: { ...own.peer, certFile: join(directory, 'none.crt') },
    }));
    await expect(readiness(member)).rejects.toMatchObject({ code: 'CERT_INVALID', data: { reason: 'certificate' } });
  });

  it('when it is not in the list of first members', async () => {
    const member = await memberNamed('stranger', (own) => ({ initialCluster: `another=${own.peerUrl}` }));
    await expect(readiness(member)).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'initial-cluster' },
    });
  });

  it('when its timers do not fit', async () => {
    const member = await memberNamed('hasty', () => ({ heartbeatMs: 100, electionMs: 200 }));
    await expect(readiness(member)).rejects.toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'timers' } });
  });

  it('when somebody kills it', async () => {
    const member = await memberNamed('killed');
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

describe('an etcd that waits for others', () => {
  it('is given up after the time that was allowed, while it runs on', async () => {
    const member = await memberNamed('lonely', (own) => ({
      initialCluster: `lonely=${own.peerUrl},absent=https://127.0.21.42:1`,
    }));
    await expect(readiness(member, { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'ETCD_START_FAILED',
      data: { reason: 'not-in-time' },
    });
    expect(await Promise.race([member.process().exited, Promise.resolve('running')])).toBe('running');
    await member.kill();
  });

  it('is told apart when they belong to another cluster', async () => {
    const [one, two] = (await freePorts('127.0.21.41', 2)).map((port) => `https://127.0.21.41:${port}`);
    const pair = (peerUrl: string | undefined, clusterToken: string) => (own: EtcdFlags) => {
      const url = peerUrl ?? own.peerUrl;
      return { peerUrl: url, listenPeerUrl: url, initialCluster: `one=${one},two=${two}`, clusterToken };
    };
    const other = await memberNamed('two', pair(two, 'blue'));
    await other.spawn();
    const member = await memberNamed('one', pair(one, 'red'));
    const process = await member.spawn();
    await expect.poll(() => process.lastLines().join('\n'), { timeout: 10_000 }).toContain('cluster ID mismatch');
    const ready = waitReady({ process, client: member.client, signal: new AbortController().signal, timeoutMs: 300 });
    await expect(ready).rejects.toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'cluster-id-mismatch' } });
    await member.kill();
    await other.kill();
  }, 20_000);

  it('is no longer waited for when the signal aborts', async () => {
    const member = await memberNamed('patient', (own) => ({
      initialCluster: `patient=${own.peerUrl},absent=https://127.0.21.42:1`,
    }));
    const abort = new AbortController();
    const ready = readiness(member, { signal: abort.signal });
    abort.abort();
    await expect(ready).rejects.toMatchObject({ code: 'CANCELLED' });
    await member.kill();
  });
});
