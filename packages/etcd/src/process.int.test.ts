// Tests starting and stopping a real etcd process. The tests share one member and must run in order.

import { mkdtemp, readdir, readFile, readlink, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { resolveHttpSocket } from './arguments';
import { createMetricsReader } from './metrics';
import { startEtcdProcess } from './process';
import { testPath } from './testing/etcd-binary';
import { freeze } from './testing/freeze';
import { createTestMember, type TestMember, testCerts } from './testing/test-member';

let directory: string;
let member: TestMember;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
  member = await createTestMember({
    directory,
    name: 'solo',
    address: '127.0.21.31',
    certs: testCerts(directory, ['127.0.21.31']),
  });
}, 30_000);
afterAll(async () => {
  member?.client.close();
  await member?.kill();
  await rm(directory, { recursive: true, force: true });
});

describe('an etcd process', () => {
  it('has a private data directory, and a PID file while it runs', async () => {
    await member.start();
    const { dataDir } = member.flags;
    expect((await stat(dataDir)).mode & 0o777).toBe(0o700);
    expect(JSON.parse((await readFileIfExists(`${dataDir}.pid`)) ?? '')).toMatchObject({ pid: member.process().pid });
    await member.halt();
    expect(await readFileIfExists(`${dataDir}.pid`)).toBeNull();
  });

  it('has only PATH in its environment', async () => {
    await member.start();
    const environment = await readFile(`/proc/${member.process().pid}/environ`, 'utf8');
    expect(environment.split('\0').filter(Boolean)).toEqual([`PATH=${testPath()}`]);
  });

  it('listens only on its peer and client addresses', async () => {
    const { flags } = member;
    const expected = [flags.listenPeerUrl, flags.clientUrl].map((url) => new URL(url).host).sort();
    expect(await listListeningAddresses(member.process().pid)).toEqual(expected);
  });

  it.each([
    ['on a Unix socket and not on the client port', 'solo.sock', true],
    ['on the client port if the socket path is not valid in a URL', 'a, b.sock', false],
  ])('serves metrics %s', async (_, name, usesSocket) => {
    const certs = testCerts(await mkdtemp(join(directory, 'other')), ['127.0.21.32']);
    const other = await createTestMember({
      directory,
      name: 'other',
      address: '127.0.21.32',
      certs,
      flags: () => ({ httpSocket: join(directory, `o${name}`) }),
    });
    const servesMetrics = async (socket: string | null): Promise<boolean> => {
      const reader = createMetricsReader({ url: other.flags.clientUrl, ...certs }, socket);
      const [result] = await Promise.allSettled([reader.read(new AbortController().signal).finally(reader.close)]);
      return result.status === 'fulfilled';
    };
    onTestFinished(() => other.kill().finally(other.client.close));
    await other.start();
    expect([await servesMetrics(resolveHttpSocket(other.flags)), await servesMetrics(null)]).toEqual([
      true,
      !usesSocket,
    ]);
  });

  it('stops gracefully while a watch is open', async () => {
    const abort = new AbortController();
    onTestFinished(() => abort.abort());
    const { revision } = await member.client.txn({
      compares: [],
      then: [{ kind: 'put', key: 'watched', value: new Uint8Array(1) }],
    });
    const watch = member.client
      .watch({ prefix: 'watched', fromRevision: revision, signal: abort.signal })
      [Symbol.asyncIterator]();
    await watch.next();
    watch.next().catch(() => undefined);
    expect((await member.process().stop()).signal).not.toBe('SIGKILL');
    await member.start();
  }, 20_000);

  it('stops idempotently and reports the exit as planned', async () => {
    const running = member.process();
    const [first, second] = await Promise.all([running.stop(), running.stop()]);
    expect(first).toBe(second);
    expect(first).toMatchObject({ planned: true });
    expect(await running.stop()).toBe(first);
  });

  it('reports an unplanned exit with the last log lines', async () => {
    await member.start();
    process.kill(member.process().pid, 'SIGKILL');
    const exit = await member.process().exited;
    expect(exit).toMatchObject({ planned: false, signal: 'SIGKILL' });
    expect(exit.lastLines.join('\n')).toContain('info ready to serve client requests');
    expect(await member.process().stop()).toBe(exit);
  });

  it('is killed after the grace period if it does not respond to SIGTERM', async () => {
    await member.start();
    await freeze(member.process().pid);
    expect(await member.process().stop({ graceMs: 100 })).toMatchObject({ planned: true, signal: 'SIGKILL' });
  });

  it('stops when its signal aborts', async () => {
    const abort = new AbortController();
    const running = await startEtcdProcess({
      flags: member.flags,
      path: testPath(),
      logger: silentLogger,
      signal: abort.signal,
    });
    abort.abort();
    expect(await running.exited).toMatchObject({ planned: true });
    await expect(
      startEtcdProcess({ flags: member.flags, path: testPath(), logger: silentLogger, signal: abort.signal }),
    ).rejects.toBe(abort.signal.reason);
  });

  it('fails with ETCD_NOT_FOUND if the binary does not exist', async () => {
    const flags = { ...member.flags, binary: join(directory, 'no-etcd') };
    const started = startEtcdProcess({
      flags,
      path: testPath(),
      logger: silentLogger,
      signal: new AbortController().signal,
    });
    await expect(started).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
  });
});

/** Reads from /proc the host:port of each TCP socket on which the process listens. */
const listListeningAddresses = async (pid: number): Promise<string[]> => {
  const handles = await readdir(`/proc/${pid}/fd`);
  const links = await Promise.all(handles.map((handle) => readlink(`/proc/${pid}/fd/${handle}`).catch(() => '')));
  const inodes = new Set(links.map((link) => /^socket:\[(\d+)\]$/.exec(link)?.[1]).filter(Boolean));
  const tables = await Promise.all(
    ['tcp', 'tcp6'].map((table) => readFile(`/proc/${pid}/net/${table}`, 'utf8').catch(() => '')),
  );
  return tables
    .flatMap((table) => table.trim().split('\n').slice(1))
    .map((row) => row.trim().split(/\s+/))
    .filter((row) => row[3] === '0A' && inodes.has(row[9]))
    .map((row) => {
      const [address = '', port = ''] = (row[1] ?? '').split(':');
      // The kernel prints IPv4 addresses as one little-endian number.
      const host = (address.match(/../g) ?? []).map((byte) => Number.parseInt(byte, 16)).reverse();
      return `${host.join('.')}:${Number.parseInt(port, 16)}`;
    })
    .sort();
};
