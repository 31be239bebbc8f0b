/**
 * Tests the key-value store, local reads without quorum and the diagnostics commands on three real replicas. First one
 * replica is killed, and then a second one.
 */
import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { createNodeClient } from '@quorate/client/node-client';
import { DebugBundleSchema, HostsOutputSchema, TrendsOutputSchema } from '@quorate/core/api/diagnostics';
import { GetKvOutputSchema, type KvMessage, PutKvOutputSchema } from '@quorate/core/api/kv';
import type { AppRouter } from '@quorate/daemon/router';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readPassword } from '../harness/administrator';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const WRITERS = 6;
const INCREMENTS_PER_WRITER = 5;

describe('the key-value store and diagnostics', () => {
  const getCluster = useCluster('kv-and-diagnostics', { count: 3, founders: 3, block: 131, story: true });
  const quorate = (index: number, args: string) => getCluster().replica(index).quorate(args.split(' '));
  const runCli = async (index: number, args: string) => expectSuccess(args, await quorate(index, args)).stdout;
  const restGet = (index: number, urlPath: string) =>
    getCluster().replica(index).call({ path: urlPath, token: getCluster().adminToken() });
  const clientAt = (first: number) => {
    const endpoints = [0, 1, 2].map((step) => getCluster().replica((first + step) % 3).publicUrl);
    return createNodeClient<AppRouter>({ endpoints, credentials: getCluster().adminToken() }).api;
  };

  it('reads a write immediately on another replica, and rejects a stale version', async () => {
    await getCluster().bootstrap();
    const { version } = PutKvOutputSchema.parse(
      JSON.parse(await runCli(0, 'kv put db/main/master 10.0.0.4 --if-version 0 --json')),
    );
    await runCli(1, `kv put db/main/master 10.0.0.5 --if-version ${version}`);
    expect(await quorate(2, `kv put db/main/master 10.0.0.6 --if-version ${version}`)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('STALE_EDIT'),
    });
    expect(await runCli(2, 'kv get db/main/master')).toBe('10.0.0.5\n');
  });

  it('shows each host and its logs through any replica', async () => {
    const { hosts } = HostsOutputSchema.parse(JSON.parse(await runCli(0, 'host list --load --json')));
    expect(
      hosts.map(({ vitals }) => [
        vitals?.roundTrips.length,
        (vitals?.etcd?.residentBytes ?? 0) > 1e6,
        vitals?.disks.length,
      ]),
    ).toEqual(Array(3).fill([2, true, 1]));
    expect(await runCli(0, 'host logs quorate-2 --text name=quorate-2')).toMatch(/Z {2}info {3}ready /);
    expect(await runCli(1, 'host logs quorate-2 --etcd --text leader')).toContain('elected leader');
  });

  it('keeps following logs, hosts and keys across a replica restart, and the replica keeps its metrics', async () => {
    const interrupt = new AbortController();
    onTestFinished(() => interrupt.abort());
    const follow = (index: number, args: string) => {
      const printed: string[] = [];
      const onStdout = (chunk: string) => void printed.push(chunk);
      // The commands must outlast the wait for a whole minute of metrics.
      const options = { onStdout, interrupt: interrupt.signal, timeoutMs: 180_000 };
      const ended = getCluster().replica(index).quorate(args.split(' '), options);
      return {
        ended,
        expectOutput: (pattern: RegExp) => expect.poll(() => printed.join(''), { timeout: 20_000 }).toMatch(pattern),
      };
    };
    const log = follow(0, 'host logs quorate-2 --text name=quorate-2 --follow');
    const hosts = follow(0, 'host list --load --watch');
    const keys = follow(2, 'kv get --watch seen/ --prefix');
    await runCli(0, 'kv put seen/a 1');
    await Promise.all([
      log.expectOutput(/ ready /),
      hosts.expectOutput(/quorate-2 +\d+%/),
      keys.expectOutput(/^put seen\/a \d+ 1\n$/),
    ]);
    const trends = async (index: number) =>
      TrendsOutputSchema.parse(await getCluster().replica(index).query('diagnostics.trends', { span: '30d' })).replicas;
    const isMeasured = async () =>
      [...(await trends(0)), ...(await trends(1))].map(({ metrics }) =>
        ['cpuPercent', 'memoryFreeBytes', 'diskFreeBytes'].every((id) => metrics?.[id]?.some(Boolean)),
      );
    // A minute is stored after it has ended.
    await expect.poll(isMeasured, { timeout: 90_000 }).toEqual(Array(6).fill(true));

    await getCluster().replica(2).stop();
    expect(statSync(path.join(getCluster().replica(2).dataDir, 'history', 'metrics-v1.db')).size).toBeGreaterThan(0);
    await Promise.all([
      runCli(0, 'kv put seen/b 2'),
      runCli(1, 'kv delete seen/a --yes'),
      hosts.expectOutput(/quorate-2 is not responding/),
    ]);
    // The other replicas keep the history of the stopped one.
    await expect
      .poll(() => runCli(0, 'host history --all --span 30d'), { timeout: 20_000 })
      .toMatch(/60 steps of 12h[\s\S]*Available memory +quorate-0 .*·[▁-█]+\n +quorate-1 .*\n +quorate-2 .*·[▁-█]+\n/);
    getCluster().replica(2).start();
    await Promise.all([
      log.expectOutput(/ ready [\s\S]* ready /),
      hosts.expectOutput(/is not responding[\s\S]*quorate-2 +\d+%/),
      keys.expectOutput(/^(?:.+\n){3}$/),
    ]);
    await getCluster().replica(2).waitReady();

    interrupt.abort();
    const results = await Promise.all([log.ended, hosts.ended, keys.ended]);
    expect(results.map(({ code }) => code)).toEqual([130, 130, 130]);
    expect(results[0].stderr).toContain('some log lines may be missing');
    expect(results[2].stdout.replace(/ \d+ /g, ' ').trim().split('\n').sort()).toEqual([
      'delete seen/a',
      'put seen/a 1',
      'put seen/b 2',
    ]);
  });

  it('counts correctly with concurrent writers while a replica dies, and a watcher misses no change', async () => {
    await clientAt(0).kv.put.mutate({ key: 'count', value: '0' });
    const messages: KvMessage[] = [];
    const watching = clientAt(0).kv.watch.subscribe(
      { key: 'count' },
      { onData: ({ data }) => void messages.push(data) },
    );
    await expect.poll(() => messages.length).toBe(1);
    let done = 0;
    const count = async (api: ReturnType<typeof clientAt>): Promise<void> => {
      for (let increments = 0; increments < INCREMENTS_PER_WRITER;) {
        const { value, version: ifVersion } = await api.kv.get.query({ key: 'count' });
        const errorMessage = await api.kv.put
          .mutate({ key: 'count', value: String(Number(value) + 1), ifVersion })
          .then(
            () => null,
            (error: Error) => error.message,
          );
        if (errorMessage !== null) expect(errorMessage).toContain('the request requires version');
        else {
          increments += 1;
          done += 1;
        }
        if (errorMessage === null && done === INCREMENTS_PER_WRITER) await getCluster().replica(0).killAll();
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, (_, index) => count(clientAt(index))));
    const all = WRITERS * INCREMENTS_PER_WRITER;
    const entries = () => messages.flatMap((message) => (message.kind === 'put' ? [message.entry] : []));
    await expect
      .poll(() => entries().map(({ value }) => Number(value)))
      .toEqual(Array.from({ length: all }, (_, index) => index + 1));
    watching.unsubscribe();
    expect(await runCli(1, 'kv get count')).toBe(`${all}\n`);
    expect(entries().every(({ version }, index) => version > (entries()[index - 1]?.version ?? 0))).toBe(true);
  });

  it('ends a watch when quorum is lost, but still serves local reads with their maximum age', async () => {
    await runCli(1, 'job enqueue wait.for-nobody --payload {}');
    const stream = await fetch(`${getCluster().replica(2).publicUrl}/v1/kv/watch?prefix=db/`, {
      headers: { authorization: `Bearer ${getCluster().adminToken()}` },
    });
    await runCli(2, 'kv get count');
    await getCluster().replica(1).killAll();
    const killedAt = performance.now();
    expect(await stream.text()).toMatch(/"kind":"reset".*"10\.0\.0\.5"[\s\S]*event: problem\ndata: .*NO_QUORUM/);
    expect((await restGet(2, '/v1/kv/keys/db/main/master')).status).toBe(503);
    const sinceMs = performance.now() - killedAt;
    const local = GetKvOutputSchema.parse(
      JSON.parse((await restGet(2, '/v1/kv/keys/db/main/master?consistency=local')).text),
    );
    expect([local.value, (local.maxAgeMs ?? 0) >= sinceMs]).toEqual(['10.0.0.5', true]);
    expect(await quorate(2, 'job list --local')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('wait.for-nobody'),
      stderr: expect.stringMatching(/may be up to \d+ s old/),
    });
  });

  it('creates a debug bundle without quorum that lists the missing parts and contains no secrets', async () => {
    const last = getCluster().replica(2);
    const file = path.join(getCluster().dir, 'bundle.json');
    expect(await runCli(2, `cluster debug-bundle --to ${file}`)).toContain(
      'skipped log/quorate-0/daemon: host quorate-0 is not responding',
    );
    const text = readFileSync(file, 'utf8');
    expect(Object.keys(DebugBundleSchema.parse(JSON.parse(text)).parts)).toEqual(
      expect.arrayContaining(['cluster', 'hosts', 'settings', 'log/quorate-2/etcd']),
    );
    const keyLines = ['ca/cluster-ca.key', 'pki/server.key'].map(
      (name) => readFileSync(path.join(last.dataDir, name), 'utf8').split('\n')[1] ?? '',
    );
    for (const secret of [getCluster().adminToken(), readPassword(getCluster().replica(0)), '10.0.0.5', ...keyLines])
      expect(text).not.toContain(secret);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });
});
