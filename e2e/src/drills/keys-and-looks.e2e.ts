/** Keys of one's own, reads without a quorum, and the look into hosts, on three replicas of which first one dies and then another. */
import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { DebugBundleSchema, HostsOutputSchema, TrendsOutputSchema } from '@quorate/core/api/diagnostics';
import { GetKvOutputSchema, type KvMessage, PutKvOutputSchema } from '@quorate/core/api/kv';
import type { AppRouter } from '@quorate/daemon/router';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readPassword } from '../harness/administrator';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const WRITERS = 6;
const EACH = 5;

describe('keys of one’s own, and a look into the hosts', () => {
  const present = useCluster('keys-and-looks', { count: 3, founders: 3, block: 131, story: true });
  const quorate = (index: number, args: string) => present().replica(index).quorate(args.split(' '));
  const said = async (index: number, args: string) => expectSuccess(args, await quorate(index, args)).stdout;
  const rest = (index: number, at: string) =>
    present().replica(index).call({ path: at, token: present().adminToken() });
  const clientAt = (first: number) => {
    const endpoints = [0, 1, 2].map((step) => present().replica((first + step) % 3).publicUrl);
    return createQuorateClient<AppRouter>({ endpoints, credentials: present().adminToken() }).api;
  };

  it('are read at another replica at once, and a stale version is refused', async () => {
    await present().found();
    const { version } = PutKvOutputSchema.parse(
      JSON.parse(await said(0, 'kv put db/main/master 10.0.0.4 --if-version 0 --json')),
    );
    await said(1, `kv put db/main/master 10.0.0.5 --if-version ${version}`);
    expect(await quorate(2, `kv put db/main/master 10.0.0.6 --if-version ${version}`)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('STALE_EDIT'),
    });
    expect(await said(2, 'kv get db/main/master')).toBe('10.0.0.5\n');
  });

  it('show each host and its logs through any replica', async () => {
    const { hosts } = HostsOutputSchema.parse(JSON.parse(await said(0, 'debug hosts --json')));
    expect(
      hosts.map(({ vitals }) => [
        vitals?.roundTrips.length,
        (vitals?.etcd?.residentBytes ?? 0) > 1e6,
        vitals?.disks.length,
      ]),
    ).toEqual(Array(3).fill([2, true, 1]));
    expect(await said(0, 'debug logs quorate-2 --text name=quorate-2')).toMatch(/Z {2}info {3}ready /);
    expect(await said(1, 'debug logs quorate-2 --etcd --text leader')).toContain('elected leader');
  });

  it('are followed by commands across the restart of a replica, which keeps its figures', async () => {
    const interrupt = new AbortController();
    onTestFinished(() => interrupt.abort());
    const follow = (index: number, args: string) => {
      const printed: string[] = [];
      const onStdout = (more: string) => void printed.push(more);
      const ended = present().replica(index).quorate(args.split(' '), { onStdout, interrupt: interrupt.signal });
      return {
        ended,
        says: (wanted: RegExp) => expect.poll(() => printed.join(''), { timeout: 20_000 }).toMatch(wanted),
      };
    };
    const log = follow(0, 'debug logs quorate-2 --text name=quorate-2 --follow');
    const hosts = follow(0, 'debug hosts --watch');
    const keys = follow(2, 'kv watch seen/ --prefix');
    await said(0, 'kv put seen/a 1');
    await Promise.all([log.says(/ ready /), hosts.says(/quorate-2 +\d+%/), keys.says(/^put seen\/a \d+ 1\n$/)]);
    const trends = async (index: number) =>
      TrendsOutputSchema.parse(await present().replica(index).ask('diagnostics.trends', { span: '30d' })).replicas;
    const isMeasured = async () =>
      (await trends(1)).map(({ metrics }) =>
        ['cpuPercent', 'memoryFreeBytes', 'diskFreeBytes'].every((id) => metrics?.[id]?.some(Boolean)),
      );
    await expect.poll(isMeasured, { timeout: 20_000 }).toEqual([true, true, true]);

    await present().replica(2).stop();
    expect(statSync(path.join(present().replica(2).dataDir, 'trends')).size).toBeGreaterThan(0);
    await Promise.all([
      said(0, 'kv put seen/b 2'),
      said(1, 'kv delete seen/a --yes'),
      hosts.says(/quorate-2 is not responding/),
    ]);
    expect(await said(0, 'metrics --span 30d')).toMatch(
      /60 steps of 12h[\s\S]*Available memory +quorate-0 .*·[▁-█]+\n +quorate-1 [\s\S]*quorate-2 is not responding/,
    );
    present().replica(2).start();
    await Promise.all([
      log.says(/ ready [\s\S]* ready /),
      hosts.says(/is not responding[\s\S]*quorate-2 +\d+%/),
      keys.says(/^(?:.+\n){3}$/),
    ]);
    await present().replica(2).waitReady();

    interrupt.abort();
    const ends = await Promise.all([log.ended, hosts.ended, keys.ended]);
    expect(ends.map(({ code }) => code)).toEqual([130, 130, 130]);
    expect(ends[0].stderr).toContain('some log lines may be missing');
    expect(ends[2].stdout.replace(/ \d+ /g, ' ').trim().split('\n').sort()).toEqual([
      'delete seen/a',
      'put seen/a 1',
      'put seen/b 2',
    ]);
  });

  it('count right under writers that race at all replicas while one dies; who watches there misses nothing', async () => {
    await clientAt(0).kv.put.mutate({ key: 'count', value: '0' });
    const heard: KvMessage[] = [];
    const watching = clientAt(0).kv.watch.subscribe({ key: 'count' }, { onData: ({ data }) => void heard.push(data) });
    await expect.poll(() => heard.length).toBe(1);
    let done = 0;
    const count = async (api: ReturnType<typeof clientAt>): Promise<void> => {
      for (let own = 0; own < EACH; ) {
        const { value, version: ifVersion } = await api.kv.get.query({ key: 'count' });
        const refusal = await api.kv.put.mutate({ key: 'count', value: String(Number(value) + 1), ifVersion }).then(
          () => null,
          (error: Error) => error.message,
        );
        if (refusal !== null) expect(refusal).toContain('the request requires version');
        else {
          own += 1;
          done += 1;
        }
        if (refusal === null && done === EACH) await present().replica(0).killAll();
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, (_, index) => count(clientAt(index))));
    const all = WRITERS * EACH;
    const entries = () => heard.flatMap((message) => (message.kind === 'put' ? [message.entry] : []));
    await expect
      .poll(() => entries().map(({ value }) => Number(value)))
      .toEqual(Array.from({ length: all }, (_, index) => index + 1));
    watching.unsubscribe();
    expect(await said(1, 'kv get count')).toBe(`${all}\n`);
    expect(entries().every(({ version }, index) => version > (entries()[index - 1]?.version ?? 0))).toBe(true);
  });

  it('end a watch when the quorum is lost, and are read all the same by whoever accepts their age', async () => {
    await said(1, 'job enqueue wait.for-nobody --payload {}');
    const stream = await fetch(`${present().replica(2).publicUrl}/v1/kv/watch?prefix=db/`, {
      headers: { authorization: `Bearer ${present().adminToken()}` },
    });
    await said(2, 'kv get count');
    await present().replica(1).killAll();
    const killedAt = performance.now();
    expect(await stream.text()).toMatch(/"kind":"reset".*"10\.0\.0\.5"[\s\S]*event: problem\ndata: .*NO_QUORUM/);
    expect((await rest(2, '/v1/kv/keys/db/main/master')).status).toBe(503);
    const sinceMs = performance.now() - killedAt;
    const local = GetKvOutputSchema.parse(
      JSON.parse((await rest(2, '/v1/kv/keys/db/main/master?consistency=local')).text),
    );
    expect([local.value, (local.maxAgeMs ?? 0) >= sinceMs]).toEqual(['10.0.0.5', true]);
    expect(await quorate(2, 'job list --local')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('wait.for-nobody'),
      stderr: expect.stringMatching(/may be up to \d+ s old/),
    });
  });

  it('are gathered in a bundle even then, which names what is missing and holds no secret', async () => {
    const last = present().replica(2);
    const file = path.join(present().dir, 'bundle.json');
    expect(await said(2, `debug bundle --to ${file}`)).toContain(
      'skipped log/quorate-0/daemon: replica quorate-0 is not responding',
    );
    const text = readFileSync(file, 'utf8');
    expect(Object.keys(DebugBundleSchema.parse(JSON.parse(text)).parts)).toEqual(
      expect.arrayContaining(['cluster', 'hosts', 'settings', 'log/quorate-2/etcd']),
    );
    const keyLines = ['ca/cluster-ca.key', 'pki/server.key'].map(
      (name) => readFileSync(path.join(last.dataDir, name), 'utf8').split('\n')[1] ?? '',
    );
    for (const secret of [present().adminToken(), readPassword(present().replica(0)), '10.0.0.5', ...keyLines])
      expect(text).not.toContain(secret);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });
});
