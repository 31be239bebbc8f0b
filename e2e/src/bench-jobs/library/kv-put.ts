/**
 * The case `kv-put`: compares key-value puts through the client library with direct puts to the etcd member of the same
 * replica. Both have the same number of callers.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { ResultRow } from '../../bench/benchmark';
import { median } from '../../bench/stats';
import { childEnv } from '../../harness/paths';
import { benchJobsDir } from '../paths';
import { log } from '../report';
import type { StandaloneCase } from './cases';
import { type Servers, withQuorate } from './servers';

/** The configuration of the client process, which needs the cluster's CA in its environment. */
export type KvClientConfig = { readonly role: 'kv'; readonly endpoints: readonly string[]; readonly token: string };
type KvApi = { readonly kv: { readonly put: { readonly mutate: (input: object) => Promise<unknown> } } };
type Result = { readonly putMicros: number; readonly etcdMicros: number; readonly commitsPerPut: number };

const CALLERS = 64;
const KEYS = 20;
const VALUE = 'x'.repeat(100);
const PUTS = { full: 10_000, short: 3_000 };
/** The targets for one replica. */
const MAX_TIME_RATIO = 6;
const MAX_COMMITS_PER_PUT = 0.1;

export const kvPutCase: StandaloneCase = {
  name: 'kv-put',
  run: async ({ replicaCounts, runs, isShort, profileDir }) => {
    const rows: ResultRow[] = [];
    for (const replicas of replicaCounts) {
      const results: Result[] = [];
      for (let run = 1; run <= runs; run += 1) {
        const dir = profileDir && path.join(profileDir, `quorate-${replicas}-run-${run}`);
        const env: Record<string, string> =
          dir === null ? {} : { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${JSON.stringify(dir)}` };
        const result = await withQuorate(replicas)(env, async (servers) => {
          const measured = await measure(servers, isShort ? PUTS.short : PUTS.full, env);
          if (dir !== null) await servers.stopDaemons();
          return measured;
        });
        log(`bench:jobs    replicas: ${replicas}, run ${run} of ${runs}: ${JSON.stringify(result)}`);
        results.push(result);
      }
      rows.push(...toRows(replicas, results));
    }
    return rows;
  },
};

/** Runs the client process. For each number that the parent sends, it makes that many puts and reports their time. */
export const runKvClient = async ({ endpoints, token }: KvClientConfig): Promise<void> => {
  const file = pathToFileURL(benchJobsDir('quorate-client.mjs')).href;
  const { createQuorateClient } = (await import(file)) as typeof import('@quorate/client/package-entry');
  const { kv } = createQuorateClient({ endpoints, credentials: token }).api as KvApi;
  process.on('disconnect', () => process.exit(0));
  process.on('message', async (puts) => {
    process.send?.(await timePuts(Number(puts), (n) => kv.put.mutate({ key: `k${n % KEYS}`, value: VALUE })));
  });
  process.send?.('started');
};

/** Returns the elapsed time per put, in microseconds. */
const timePuts = async (puts: number, put: (number: number) => Promise<unknown>): Promise<number> => {
  const numbers = Array(puts).keys();
  const runCaller = async (): Promise<void> => {
    for (const number of numbers) await put(number);
  };
  const startedAtMs = performance.now();
  await Promise.all(Array.from({ length: CALLERS }, runCaller));
  return (1_000 * (performance.now() - startedAtMs)) / puts;
};

/** Each side first warms up with half as many puts. */
const measure = async (
  { target, etcd, clientEnv }: Servers,
  puts: number,
  env: Readonly<Record<string, string>>,
): Promise<Result> => {
  if (target.product !== 'quorate' || etcd === null) throw new Error('the case kv-put requires a Quorate cluster');
  const config: KvClientConfig = { role: 'kv', endpoints: target.endpoints, token: target.token };
  const child = fork(fileURLToPath(new URL('./bench-jobs-client.mjs', import.meta.url)), {
    env: childEnv({ ...clientEnv, ...env, BENCH_CLIENT_CONFIG: JSON.stringify(config) }),
  });
  const exited = once(child, 'exit');
  const receive = async (): Promise<unknown> => {
    const failed = exited.then(() => Promise.reject(new Error('the key-value client exited unexpectedly')));
    const [message] = await Promise.race([once(child, 'message'), failed]);
    return message;
  };
  const timeClient = async (count: number): Promise<number> => {
    child.send(count);
    return Number(await receive());
  };
  try {
    await receive();
    await timeClient(puts / 2);
    const commitsBefore = await etcd.countCommits();
    const putMicros = await timeClient(puts);
    const commitsPerPut = ((await etcd.countCommits()) - commitsBefore) / puts;
    const value = Buffer.from(VALUE);
    await timePuts(puts / 2, () => etcd.put(value));
    return { putMicros, commitsPerPut, etcdMicros: await timePuts(puts, () => etcd.put(value)) };
  } finally {
    if (child.connected) child.disconnect();
    await exited;
  }
};

const toRows = (replicas: number, results: readonly Result[]): readonly ResultRow[] => {
  const putMicros = median(results.map((result) => result.putMicros));
  const etcdMicros = median(results.map((result) => result.etcdMicros));
  const commitsPerPut = median(results.map((result) => result.commitsPerPut));
  const ratio = putMicros / etcdMicros;
  const title = `Quorate, ${replicas} ${replicas === 1 ? 'replica' : 'replicas'}`;
  const compare = (value: number, limit: number): Pick<ResultRow, 'comparison' | 'verdict'> => {
    if (replicas > 1) return { comparison: '–', verdict: 'informs' };
    return { comparison: `≤ ${limit}`, verdict: value <= limit ? 'met' : 'missed' };
  };
  return [
    {
      label: `${title}: time per key-value put with ${CALLERS} callers, relative to etcd`,
      measured: `${ratio.toFixed(2)} (${putMicros.toFixed(0)} µs and ${etcdMicros.toFixed(0)} µs)`,
      ...compare(ratio, MAX_TIME_RATIO),
    },
    {
      label: `${title}: etcd commits per key-value put`,
      measured: commitsPerPut.toFixed(3),
      ...compare(commitsPerPut, MAX_COMMITS_PER_PUT),
    },
  ];
};
