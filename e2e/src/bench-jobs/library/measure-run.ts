/**
 * Performs one run of the library benchmark: starts new servers, a producer and a worker, and measures the throughput
 * of each case after a warm-up. The plain case also measures the start latency. Every queue gets the same loads.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { median } from '../../bench/stats';
import { selfCpuMs } from '../../harness/cpu-time';
import { childEnv } from '../../harness/paths';
import { waitFor } from '../../harness/wait-for';
import { benchJobsDir } from '../paths';
import { log } from '../report';
import { listQueueNames, PLAIN, QUEUE_CASES, type QueueCaseName } from './cases';
import type { ClientCommand, ClientConfig, Load, LoadResponse } from './client-process';
import type { Servers, WithServers } from './servers';

export type RunSettings = {
  /** The cases, which run one after the other on the same servers. */
  readonly cases: readonly QueueCaseName[];
  /** The number of jobs of the plain case. Each case has its share of them, after a warm-up with half as many. */
  readonly jobs: number;
  /** The number of jobs in the latency measurement. */
  readonly latencyJobs: number;
  /** The directory for this run's V8 CPU profiles, or null to run without the profiler. */
  readonly profileDir: string | null;
};

/** The results of one case in one run. CPU times are in microseconds per job. Values about etcd are null for BullMQ. */
export type RunResult = {
  readonly jobsPerSecond: number;
  readonly totalCpuMicros: number;
  readonly producerCpuMicros: number;
  readonly workerCpuMicros: number;
  /** The CPU time of all daemons. Null for BullMQ. */
  readonly daemonCpuMicros: number | null;
  /** The CPU time of all etcd members, or of Redis. */
  readonly databaseCpuMicros: number;
  readonly commitsPerJob: number | null;
  /** The median time from the enqueue call to the handler's start at low load. Null except in the plain case. */
  readonly startLatencyMs: number | null;
  /** The median latency of a single put on the same etcd member. Null except in the plain case. */
  readonly putLatencyMs: number | null;
};

type ClientProcess = ReturnType<typeof startClientProcess>;
type Clients = { readonly producer: ClientProcess; readonly worker: ClientProcess };
/** Generates a load, and resolves to the start latencies when the server has recorded the result of every job. */
type RunLoad = (load: Load) => Promise<readonly number[]>;

/** The pause after each job or put in the latency measurement. */
const LATENCY_PAUSE_MS = 20;
/** The number of single jobs or puts that precede the latency measurement. */
const LATENCY_WARM_UP_CALLS = 100;
/** A process that does not respond within this time is considered stuck, and is killed. */
const RESPONSE_TIMEOUT_MS = 300_000;

/**
 * Measures the cases on one queue once.
 *
 * @throws Error if a call fails, a process exits, or the server's count of results differs from the number of jobs.
 */
export const measureRun = (
  withServers: WithServers,
  settings: RunSettings,
): Promise<ReadonlyMap<QueueCaseName, RunResult>> => {
  const { profileDir } = settings;
  rmSync(rawProfileDir(), { recursive: true, force: true });
  const profilerEnv: Record<string, string> = profileDir === null ? {} : { NODE_OPTIONS: profilerOptions() };
  return withServers(profilerEnv, async (servers) => {
    const env = childEnv({ ...servers.clientEnv, ...profilerEnv });
    const producer = startClientProcess({ role: 'producer', target: servers.target }, env);
    const worker = startClientProcess({ role: 'worker', target: servers.target }, env);
    try {
      await Promise.all([producer.started, worker.started]);
      const results = new Map<QueueCaseName, RunResult>();
      for (const name of settings.cases) {
        await Promise.all([producer.open(name), worker.open(name)]);
        results.set(name, await measureCase(servers, { producer, worker }, { ...settings, name }));
      }
      await Promise.all([producer.close(), worker.close()]);
      if (profileDir !== null) {
        await servers.stopDaemons();
        const daemons = Object.fromEntries(servers.daemonPids.map((pid, index) => [`daemon-${index}`, pid]));
        saveProfiles(profileDir, { producer: producer.pid, worker: worker.pid, ...daemons });
      }
      return results;
    } finally {
      producer.kill();
      worker.kill();
    }
  });
};

const measureCase = async (
  servers: Servers,
  clients: Clients,
  settings: RunSettings & { readonly name: QueueCaseName },
): Promise<RunResult> => {
  const { share, callers } = QUEUE_CASES[settings.name];
  const jobs = Math.ceil(settings.jobs * share);
  const { etcd } = servers;
  const runLoad = createLoadRunner(servers, clients, listQueueNames(settings.name));
  const readCpuMs = () => ({
    producer: selfCpuMs(clients.producer.pid),
    worker: selfCpuMs(clients.worker.pid),
    ...servers.readCpuMs(),
  });
  await runLoad({ jobs: Math.ceil(jobs / 2), callers, pauseMs: 0 });

  const commitsBefore = (await etcd?.countCommits()) ?? 0;
  const cpuBefore = readCpuMs();
  const startedAt = performance.now();
  await runLoad({ jobs, callers, pauseMs: 0 });
  const durationMs = performance.now() - startedAt;
  const cpuAfter = readCpuMs();
  const commitsPerJob = etcd && ((await etcd.countCommits()) - commitsBefore) / jobs;
  const microsPerJob = (name: keyof typeof cpuAfter): number => ((cpuAfter[name] - cpuBefore[name]) * 1_000) / jobs;

  const throughput = {
    jobsPerSecond: (jobs * 1_000) / durationMs,
    totalCpuMicros:
      microsPerJob('producer') + microsPerJob('worker') + microsPerJob('daemon') + microsPerJob('database'),
    producerCpuMicros: microsPerJob('producer'),
    workerCpuMicros: microsPerJob('worker'),
    daemonCpuMicros: etcd && microsPerJob('daemon'),
    databaseCpuMicros: microsPerJob('database'),
    commitsPerJob,
  };
  if (settings.name !== 'plain') return { ...throughput, startLatencyMs: null, putLatencyMs: null };

  const { latencyJobs } = settings;
  await runLoad({ jobs: LATENCY_WARM_UP_CALLS, callers: 1, pauseMs: 0 });
  const startLatenciesMs = await runLoad({ jobs: latencyJobs, callers: 1, pauseMs: LATENCY_PAUSE_MS });
  return {
    ...throughput,
    startLatencyMs: median(startLatenciesMs),
    putLatencyMs: etcd && (await measurePutLatencyMs(etcd.put, latencyJobs)),
  };
};

const createLoadRunner = (servers: Servers, { producer, worker }: Clients, queues: readonly string[]): RunLoad => {
  let enqueued = 0;
  return async (load) => {
    enqueued += load.jobs;
    const [{ startLatenciesMs }] = await Promise.all([worker.run(load), producer.run(load)]);
    // Polling starts only after the last handler has run, so that it adds no load to the measurement.
    let succeeded = 0;
    const hasAllResults = async (): Promise<boolean> => {
      succeeded = await servers.countSucceeded(queues);
      return succeeded >= enqueued;
    };
    const description = 'the server to record all results';
    const cause = await waitFor(hasAllResults, { timeoutMs: 30_000, everyMs: 5, description }).catch((error) => error);
    if (succeeded !== enqueued)
      throw new Error(`the producer enqueued ${enqueued} jobs, but the server recorded ${succeeded} results`, {
        cause,
      });
    return startLatenciesMs;
  };
};

const measurePutLatencyMs = async (put: (value: Uint8Array) => Promise<void>, count: number): Promise<number> => {
  const value = new Uint8Array(PLAIN.payloadBytes);
  for (let index = 0; index < LATENCY_WARM_UP_CALLS; index += 1) await put(value);
  const latenciesMs: number[] = [];
  for (let index = 0; index < count; index += 1) {
    await sleep(LATENCY_PAUSE_MS);
    const startedAt = performance.now();
    await put(value);
    latenciesMs.push(performance.now() - startedAt);
  }
  return median(latenciesMs);
};

const startClientProcess = (config: ClientConfig, env: NodeJS.ProcessEnv) => {
  const program = fileURLToPath(new URL('./bench-jobs-client.mjs', import.meta.url));
  // The configuration contains an API token, so it is not passed on the command line, which other users can read.
  const child = fork(program, { env: { ...env, BENCH_CLIENT_CONFIG: JSON.stringify(config) } });
  const exited = once(child, 'exit');
  const kill = (): void => void child.kill('SIGKILL');
  const killIfStuck = <T>(pending: Promise<T>): Promise<T> => {
    const timer = setTimeout(() => {
      log(`bench:jobs    the ${config.role} did not respond within ${RESPONSE_TIMEOUT_MS / 1_000} s`);
      kill();
    }, RESPONSE_TIMEOUT_MS);
    return pending.finally(() => clearTimeout(timer));
  };
  const receive = async (): Promise<unknown> => {
    const failed = exited.then(([code, signal]) => {
      throw new Error(`the ${config.role} exited unexpectedly with ${signal ?? `status ${code}`}`);
    });
    const [message] = await killIfStuck(Promise.race([once(child, 'message'), failed]));
    return message;
  };
  const request = (command: ClientCommand): Promise<unknown> => {
    child.send(command);
    return receive();
  };
  return {
    pid: child.pid ?? -1,
    started: receive(),
    open: (name: QueueCaseName): Promise<unknown> => request({ open: name }),
    run: (load: Load) => request(load) as Promise<LoadResponse>,
    close: async (): Promise<void> => {
      child.send('close');
      await killIfStuck(exited);
    },
    kill,
  };
};

const rawProfileDir = (): string => benchJobsDir('data', 'profiles');
const profilerOptions = (): string =>
  `${process.env['NODE_OPTIONS'] ?? ''} --cpu-prof --cpu-prof-dir=${JSON.stringify(rawProfileDir())}`;

/** Copies the profile of each process's main thread to `dir`, named after the process. */
const saveProfiles = (dir: string, pids: Readonly<Record<string, number>>): void => {
  mkdirSync(dir, { recursive: true });
  const files = readdirSync(rawProfileDir());
  for (const [name, pid] of Object.entries(pids)) {
    // Node.js names a profile CPU.DATE.TIME.PID.THREAD.SEQUENCE.cpuprofile.
    const file = files.find((candidate) => candidate.includes(`.${pid}.0.`));
    if (file === undefined) log(`bench:jobs    ${name} wrote no CPU profile`);
    else copyFileSync(path.join(rawProfileDir(), file), path.join(dir, `${name}.cpuprofile`));
  }
  log(`bench:jobs    CPU profiles are in ${dir}`);
};
