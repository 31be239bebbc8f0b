// The default mode of `npm run bench:jobs`: compares Quorate with BullMQ through their public client libraries.
import path from 'node:path';
import { parseArgs } from 'node:util';
import * as z from 'zod';
import type { ResultRow } from '../../bench/benchmark';
import { interleave } from '../../bench/interleaved';
import { PEERS, prepareBullMq } from '../peers/install-peers';
import { describeHost, log, publishResults } from '../report';
import { PLAIN, QUEUE_CASE_NAMES, type StandaloneCase } from './cases';
import { kvPutCase } from './kv-put';
import { LONG_RUN_CASE } from './long-run';
import { measureRun, type RunSettings } from './measure-run';
import { WORKER_CONCURRENCY } from './queue-clients';
import { CONTENDER_TITLES, type ContenderName, describeRun, type Run, renderResults } from './results';
import { type WithServers, withQuorate, withRedis } from './servers';

/** The queues in run order. BullMQ is in the middle, so that it runs next to both clusters that it is compared with. */
const CONTENDERS = ['quorate-1', 'bullmq', 'quorate-3'] as const;
const SERVERS = {
  'quorate-1': withQuorate(1),
  bullmq: withRedis,
  'quorate-3': withQuorate(3),
} satisfies Record<ContenderName, WithServers>;

const REPLICA_COUNTS = { 'quorate-1': [1], bullmq: [], 'quorate-3': [3] } satisfies Record<ContenderName, number[]>;

/** The cases that start their own servers. They run after the cases that are compared with BullMQ. */
const STANDALONE_CASES: readonly StandaloneCase[] = [kvPutCase, LONG_RUN_CASE];
const CASE_NAMES: readonly string[] = [...QUEUE_CASE_NAMES, ...STANDALONE_CASES.map(({ name }) => name)];

const DEFAULTS = { runs: 3, jobs: 40_000, latencyJobs: 100 } as const;
const SHORT = { runs: 1, jobs: 30_000, latencyJobs: 30 } as const;

const HELP = `npm run bench:jobs [-- OPTIONS]: Compare Quorate's job queue with BullMQ through their client libraries.

A producer and a worker run in separate processes. The default run takes about 40 minutes and requires Linux.

  --short           Same as --runs ${SHORT.runs} --jobs ${SHORT.jobs} --latency-jobs ${SHORT.latencyJobs}
  --only a,b        Measure only these queues: ${CONTENDERS.join(', ')} (the number is the replica count)
  --cases a,b       Run only these cases:
                    ${CASE_NAMES.join(', ')}
  --runs N          Number of runs per queue. The results are medians (default ${DEFAULTS.runs})
  --jobs N          Number of plain jobs per run, after a warm-up with half as many (default ${DEFAULTS.jobs}).
                    The other cases have a fixed share of this number.
  --latency-jobs N  Number of jobs in the latency measurement (default ${DEFAULTS.latencyJobs})
  --profile DIR     Write V8 CPU profiles of the producer, the worker and the daemons to DIR/CASE/QUEUE-run-N.
                    Each case then gets new processes. The clients use daemon-0. A profile includes the startup
                    and the warm-up.
  --out FILE        File to append the results to (default .quorate/bench-jobs/results.md)

The command downloads Redis and BullMQ into .quorate/tools. Servers listen on 127.0.50.x and stop after each run.
Exit status: 0 if all runs completed, even if a target was missed, 1 if a run failed, 64 for invalid options.
`;

const CountSchema = z.coerce.number().int().positive().optional();
const OptionsSchema = z.object({
  short: z.boolean().optional(),
  only: z
    .string()
    .transform((names) => names.split(','))
    .pipe(z.array(z.enum(CONTENDERS)))
    .optional(),
  cases: z
    .string()
    .transform((names) => names.split(','))
    .pipe(z.array(z.enum(CASE_NAMES)))
    .optional(),
  runs: CountSchema,
  jobs: CountSchema,
  'latency-jobs': CountSchema,
  profile: z.string().optional(),
  out: z.string().optional(),
  help: z.boolean().optional(),
});

/** Runs the library benchmark with the options of this process's command line, and returns the exit status. */
export const runLibraryBenchmark = async (): Promise<number> => {
  const options = parseOptions();
  if (options === null || options.help) {
    (options === null ? process.stderr : process.stdout).write(HELP);
    return options === null ? 64 : 0;
  }
  const preset = options.short ? SHORT : DEFAULTS;
  const {
    runs: runCount = preset.runs,
    jobs = preset.jobs,
    'latency-jobs': latencyJobs = preset.latencyJobs,
  } = options;
  const requested = CONTENDERS.filter((name) => options.only?.includes(name) ?? true);
  const isSelected = (name: string): boolean => options.cases?.includes(name) ?? true;
  const cases = QUEUE_CASE_NAMES.filter(isSelected);
  const contenders = requested.filter((name) => name !== 'bullmq' || (cases.length > 0 && prepareBullMq()));
  if (contenders.length === 0) return 1;
  // The shell may set this variable for downloads, but an installed daemon runs without it.
  delete process.env['NODE_EXTRA_CA_CERTS'];

  const profileDir = options.profile === undefined ? null : path.resolve(options.profile);
  const runs =
    cases.length === 0 ? [] : await compareQueues(contenders, runCount, { cases, jobs, latencyJobs, profileDir });
  const otherRows: ResultRow[] = [];
  const replicaCounts = contenders.flatMap((name): number[] => REPLICA_COUNTS[name]);
  for (const { name, run } of STANDALONE_CASES) {
    if (!isSelected(name) || replicaCounts.length === 0) continue;
    log(`bench:jobs  ${name}`);
    const settings = { replicaCounts, runs: runCount, isShort: options.short === true };
    otherRows.push(...(await run({ ...settings, profileDir: profileDir && path.join(profileDir, name) })));
  }

  const text = [
    `${jobs.toLocaleString('en')} plain jobs of ${PLAIN.payloadBytes} bytes per run, ${PLAIN.callers} callers, ` +
      `worker concurrency ${WORKER_CONCURRENCY}.`,
    ...(options.profile === undefined ? [] : ['The CPU profiler was on, which lowers the results.']),
    describeHost(new Date(), [`bullmq ${PEERS.bullmq}`, `ioredis ${PEERS.ioredis}`]),
    '',
    renderResults(runs, otherRows),
  ].join('\n');
  publishResults(text, options.out);
  return 0;
};

const compareQueues = async (
  contenders: readonly ContenderName[],
  runCount: number,
  settings: RunSettings,
): Promise<readonly Run[]> => {
  const runs: Run[] = [];
  // A profile covers a whole process, so profiled cases cannot share their processes.
  const groups = settings.profileDir === null ? [settings.cases] : settings.cases.map((name) => [name]);
  for (const [index, contender] of interleave(contenders, runCount).entries()) {
    const number = Math.floor(index / contenders.length) + 1;
    log(`bench:jobs  ${CONTENDER_TITLES[contender]}, run ${number} of ${runCount}`);
    for (const cases of groups) {
      const profileDir = settings.profileDir && path.join(settings.profileDir, ...cases, `${contender}-run-${number}`);
      for (const [caseName, result] of await measureRun(SERVERS[contender], { ...settings, cases, profileDir })) {
        for (const line of describeRun(result)) log(`bench:jobs    ${caseName}: ${line}`);
        runs.push({ contender, caseName, result });
      }
    }
  }
  return runs;
};

/** Returns the options, or prints the problem and returns null if they are invalid. */
const parseOptions = (): z.output<typeof OptionsSchema> | null => {
  try {
    const { values } = parseArgs({
      options: {
        short: { type: 'boolean' },
        only: { type: 'string' },
        cases: { type: 'string' },
        runs: { type: 'string' },
        jobs: { type: 'string' },
        'latency-jobs': { type: 'string' },
        profile: { type: 'string' },
        out: { type: 'string' },
        help: { type: 'boolean', short: 'h' },
      },
    });
    return OptionsSchema.parse(values);
  } catch (error) {
    log(`${error instanceof z.ZodError ? z.prettifyError(error) : String(error)}\n`);
    return null;
  }
};
