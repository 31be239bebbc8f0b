/** The queue of 0.2.5, as it was, beside this one on the same etcd. Its source comes out of the history of the repository; it is bundled in a few seconds. */
import { execFileSync } from 'node:child_process';
import { setMaxListeners } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createEtcdClient } from '../../etcd/client';
import { startTestEtcd, type TestEtcd } from '../../etcd/testing/start-test-etcd';
import { systemClock } from '../../kit/clock';
import { anyKind } from '../../kit/job-kind';
import { silentLogger } from '../../kit/logger';
import { openPass } from '../../kit/testing/open-pass';
import { keys } from '../../store/keys';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';
import { createQueueSettings } from './queue-settings';

const COMMIT_OF_0_2_5 = 'ac45ba6f';
const ROOT = fileURLToPath(new URL('../../../../..', import.meta.url));
const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 90_000, interval: 100 };

/** What is used of them is called alike in both. */
const newer = { createEtcdClient, createJobsEngine, createJobsService };
let older: typeof newer;
let server: TestEtcd;
let directory: string;
const ends: (() => Promise<void>)[] = [];

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-older-'));
  const archive = join(directory, 'source.tar');
  execFileSync('git', ['archive', '--output', archive, COMMIT_OF_0_2_5, 'apps/daemon/src', 'packages/core/src', 'packages/core/package.json'], { cwd: ROOT });
  execFileSync('tar', ['xf', archive], { cwd: directory });
  const contents = ['etcd/client', 'services/jobs/engine', 'services/jobs/jobs-service'].map((file) => `export * from './${file}';`).join('');
  await build({
    stdin: { contents, resolveDir: join(directory, 'apps/daemon/src') },
    alias: { '@quorate/core': join(directory, 'packages/core/src') },
    nodePaths: [join(ROOT, 'node_modules')],
    outfile: join(directory, 'older.cjs'),
    bundle: true,
    platform: 'node',
  });
  older = createRequire(import.meta.url)(join(directory, 'older.cjs'));
  server = await startTestEtcd({ address: '127.0.57.14' });
}, 120_000);
afterAll(async () => {
  await Promise.all(ends.map((end) => end()));
  await server?.stop();
  rmSync(directory, { recursive: true, force: true });
});

const ran: { readonly id: string; readonly replica: string }[] = [];
const sent: string[] = [];

const start = (version: typeof newer, replica: string) => {
  const { caFile, certFile, keyFile } = server.flags.client;
  const read = (file: string): string => readFileSync(file, 'utf8');
  const etcd = version.createEtcdClient({ url: server.flags.clientUrl, caPem: read(caFile), certPem: read(certFile), keyPem: read(keyFile) });
  const [over, stop] = [new AbortController(), new AbortController()];
  setMaxListeners(0, over.signal);
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({}), run: (_, { id }) => ran.push({ id, replica }) })];
  const deps = { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = version.createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds: 30, kinds });
  const jobs = version.createJobsService({ etcd, clock: systemClock, engine, replica });
  const working = engine.work(openPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    over.abort();
    etcd.close();
  };
  ends.push(end);
  const enqueue = async (count: number, wish: object = {}): Promise<string[]> => {
    const wishes = Array.from({ length: count }, () => EnqueueJobSchema.parse({ kind: 'test.run', payload: {}, ...wish }));
    const ids = (await jobs.enqueue(wishes, { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER })).map(({ job }) => job.id);
    sent.push(...ids);
    return ids;
  };
  return { engine, jobs, enqueue, end };
};
type Replica = ReturnType<typeof start>;

const countBelow = async (prefix: string): Promise<number> => (await server.client.range({ prefix, keysOnly: true })).kvs.length;
const expectEachRanOnce = async (seenBy: readonly Replica[]): Promise<void> => {
  for (const { jobs } of seenBy)
    await expect.poll(async () => (await jobs.queues(NEVER))[0]?.counts, poll).toMatchObject({ succeeded: sent.length, queued: 0, running: 0 });
  expect(ran.map(({ id }) => id).sort()).toEqual(sent.toSorted());
};

describe('a replica of 0.2.5 beside two of this version', { timeout: 180_000 }, () => {
  let [old, one, other]: Replica[] = [];

  it('shares the queue with them: each job runs once, whoever took it in, and all of them find it', async () => {
    old = start(older, 'n1');
    await expect.poll(() => countBelow(keys.jobs.workers), poll).toBe(1);
    [one, other] = [start(newer, 'n2'), start(newer, 'n3')];
    const all = [old, one, other];
    for (let round = 0; round < 5; round += 1) await Promise.all(all.map(({ enqueue }) => enqueue(40)));
    const [forOld = [], forNew = []] = await Promise.all([one.enqueue(5, { replica: 'n1' }), old.enqueue(5, { replica: 'n2' })]);
    await expectEachRanOnce(all);
    const whereOf = (ids: readonly string[]) => [...new Set(ran.filter(({ id }) => ids.includes(id)).map(({ replica }) => replica))];
    expect([whereOf(forOld), whereOf(forNew)]).toEqual([['n1'], ['n2']]);
    expect(await old.jobs.show(forNew[0] ?? '', NEVER)).toMatchObject({ phase: 'succeeded' });
    expect(await countBelow(keys.jobs.pages)).toBe(0);
  });

  it('leaves what waits to them when it goes, and pages turn on', async () => {
    if (old === undefined || one === undefined || other === undefined) throw new Error('the replicas run');
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await settings.pause('default', NEVER);
    await old.enqueue(100);
    await old.end();
    await expect.poll(one.engine.home, poll).toBe('own');
    await one.enqueue(100);
    expect([await countBelow(keys.jobs.lives), await countBelow(keys.jobs.pages)]).toEqual([100, 1]);
    await settings.resume('default', NEVER);
    await expectEachRanOnce([one, other]);
    expect(await countBelow(keys.jobs.lives)).toBe(0);
  });
});
