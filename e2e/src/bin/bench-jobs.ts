// `npm run bench:jobs` compares Quorate's job queue with other queues and with plain etcd in one run. A run without
// `--only` or `--loads` updates docs/benchmarks/job-queue.md.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import type { ResultRow } from '../bench/benchmark';
import { interleave } from '../bench/interleaved';
import { measureLargeBacklog } from '../bench-jobs/large-backlog';
import { benchJobsDir } from '../bench-jobs/paths';
import { installPeers } from '../bench-jobs/peers/install-peers';
import { medianResult, QUEUE_SETUPS, type Result, WORKLOADS, type Workload } from '../bench-jobs/queue-setups';
import { measureSize } from '../bench-jobs/size';
import { renderJobResults } from '../bench-jobs/tables';
import { evaluateTargets } from '../bench-jobs/targets';
import { measureWorkerFailover } from '../bench-jobs/worker-failover';
import { repoRoot } from '../harness/paths';

/** The benchmarks that measure only Quorate's queue. */
const QUORATE_ONLY_BENCHMARKS = {
  killed: measureWorkerFailover,
  million: measureLargeBacklog,
  size: measureSize,
} as const;
const NAMES = [...QUEUE_SETUPS.map(({ name }) => name), ...Object.keys(QUORATE_ONLY_BENCHMARKS)];
const DEFAULTS = { seconds: 3, rounds: 3, jobs: 1_000_000 } as const;
const MARKERS = { begin: '<!-- measured: begin -->', end: '<!-- measured: end -->' } as const;

const HELP = `npm run bench:jobs [-- OPTIONS]: Compare Quorate's job queue with other queues on this host.

By default, the command runs the queues and workloads that have targets, which takes about eight minutes.
The "size" benchmark runs only if you name it. It takes five more minutes and does not need an idle host.

  --beside DIR   Also measure the job engine in this checkout. Its dependencies must be installed.
  --only a,b     Run only these benchmarks: ${NAMES.join(', ')}
  --loads a+b    Run these workloads on every queue: "all", or any of ${WORKLOADS.join(' + ')}
  --seconds N    Duration of each workload (default ${DEFAULTS.seconds})
  --rounds N     Number of runs per queue. The results are medians (default ${DEFAULTS.rounds})
  --jobs N       Number of jobs for the "million" and "size" benchmarks (default ${DEFAULTS.jobs})
  --out FILE     Output file (default docs/benchmarks/job-queue.md for a full run, otherwise .quorate/bench-jobs/figures.md)

The command installs redis-server and postgresql with apt-get if it runs as root, and the other queues' npm packages in
.quorate/bench-jobs. Queues that cannot be installed are skipped. Servers listen on 127.0.50.x and stop after the run.
Exit status: 0 if all targets were met, 1 if a target was missed, 64 for invalid options.
`;

type Options = {
  readonly only: readonly string[] | null;
  readonly loads: readonly Workload[] | null;
  readonly hasBaseline: boolean;
  readonly seconds: number;
  readonly rounds: number;
  readonly jobs: number;
  readonly out: string;
};

const parseOptions = (): Options | 'help' | 'wrong' => {
  const { values } = parseArgs({
    options: {
      only: { type: 'string' },
      loads: { type: 'string' },
      beside: { type: 'string' },
      seconds: { type: 'string' },
      rounds: { type: 'string' },
      jobs: { type: 'string' },
      out: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help) return 'help';
  const parseNumber = (name: keyof typeof DEFAULTS): number => Number(values[name] ?? DEFAULTS[name]);
  const numbers = { seconds: parseNumber('seconds'), rounds: parseNumber('rounds'), jobs: parseNumber('jobs') };
  const only = values.only?.split(',') ?? null;
  const requestedLoads = values.loads === 'all' ? WORKLOADS : values.loads?.split('+');
  const loads = requestedLoads === undefined ? null : WORKLOADS.filter((value) => requestedLoads.includes(value));
  if (
    loads?.length !== requestedLoads?.length ||
    !Object.values(numbers).every((value) => value > 0) ||
    only?.some((name) => !NAMES.includes(name))
  )
    return 'wrong';
  const docsFile = path.join(repoRoot(), 'docs/benchmarks/job-queue.md');
  return {
    only,
    loads,
    hasBaseline: values.beside !== undefined,
    ...numbers,
    out: values.out ?? (only === null && loads === null ? docsFile : benchJobsDir('figures.md')),
  };
};

const log = (text: string): void => void process.stderr.write(`${text}\n`);

const main = async (): Promise<number> => {
  const options = parseOptions();
  if (options === 'help' || options === 'wrong') {
    (options === 'help' ? process.stdout : process.stderr).write(HELP);
    return options === 'help' ? 0 : 64;
  }
  const { only, loads, hasBaseline, seconds, rounds, jobs, out } = options;
  const settings = { seconds, jobs, hasBaseline, log };
  const isSelected = (name: string): boolean => (only === null ? name !== 'size' : only.includes(name));
  const selected = QUEUE_SETUPS.filter(
    (match) => isSelected(match.name) && (loads ?? match.loads).length > 0 && (match.needs !== 'beside' || hasBaseline),
  );
  const installed = selected.some(({ needs }) => needs === 'redis' || needs === 'postgres')
    ? installPeers(log)
    : { redis: false, postgres: false };
  const measured = new Map<string, readonly Result[]>();
  for (const { name, title, needs, run, loads: defaultLoads } of interleave(selected, rounds)) {
    if (needs !== null && needs !== 'beside' && !installed[needs]) continue;
    log(`bench:jobs  ${title}`);
    measured.set(name, [...(measured.get(name) ?? []), await run(loads ?? defaultLoads, settings)]);
  }
  const results = new Map([...measured].map(([name, roundResults]) => [name, medianResult(roundResults)]));
  const extraRows: ResultRow[] = [];
  for (const [name, measure] of Object.entries(QUORATE_ONLY_BENCHMARKS))
    if (isSelected(name)) extraRows.push(...(await measure(settings)));
  const skipped = selected.flatMap(({ name, title }) => (results.has(name) ? [] : [title]));
  const text = renderJobResults({ results, extraRows, seconds, rounds, at: new Date(), skipped });
  mkdirSync(path.dirname(out), { recursive: true });
  writeFileSync(out, insertResults(out, text));
  rmSync(benchJobsDir('data'), { recursive: true, force: true });
  process.stdout.write(`\n${text}\nwritten to ${path.relative(process.cwd(), out)}\n`);
  return [...evaluateTargets(results), ...extraRows].some(({ verdict }) => verdict === 'missed') ? 1 : 0;
};

/** Returns the content of `file` with `text` between the markers, or only `text` if the file has no markers. */
const insertResults = (file: string, text: string): string => {
  const content = readFileOrEmpty(file);
  const before = content.indexOf(MARKERS.begin);
  const after = content.indexOf(MARKERS.end);
  if (before < 0 || after < before) return text;
  return `${content.slice(0, before + MARKERS.begin.length)}\n\n${text}\n${content.slice(after)}`;
};

const readFileOrEmpty = (file: string): string => {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
