/** The figures as markdown: what everybody did, then the goals. */
import { execFileSync } from 'node:child_process';
import os from 'node:os';
import type { Figure } from '../bench/part';
import { childEnv } from '../harness/paths';
import { goalsOf, type Results } from './goals';
import { MATCHES, type Workload } from './matches';
import { PEERS } from './peers/install-peers';
import { postgresBin } from './peers/postgres';
import type { Measured } from './team';

type Report = {
  readonly results: Results;
  readonly others: readonly Figure[];
  readonly seconds: number;
  readonly rounds: number;
  readonly at: Date;
  readonly left: readonly string[];
};

const MIB = 1_048_576;

export const figuresTables = ({ results, others, seconds, rounds, at, left }: Report): string =>
  [
    `Measured ${at.toISOString().slice(0, 16).replace('T', ' ')} UTC, ${seconds} s per workload, ${rounds > 1 ? `medians of ${rounds} rounds` : 'once'}, ${os.cpus().length} × \`${os.cpus()[0]?.model ?? 'unknown CPU'}\`, ` +
      `${Math.round(os.totalmem() / 2 ** 30)} GiB, ${os.type()} ${os.release()}, load average ${os.loadavg()[0]?.toFixed(1)} at the end. ${versions()}`,
    ...(left.length === 0 ? [] : [`Not measured: ${left.join(', ')}.`]),
    '',
    ...comparison(results),
    ...goals([...goalsOf(results), ...others]),
  ].join('\n');

const rate = ({ endToEndPerSecond, enqueuedPerSecond }: Measured): string =>
  (endToEndPerSecond ?? enqueuedPerSecond).toFixed(0);
const cost = ({ cpuMicrosPerJob, serverMicrosPerJob }: Measured): string =>
  `${cpuMicrosPerJob.toFixed(0)} + ${serverMicrosPerJob.toFixed(0)}`;
const COLUMNS: readonly (readonly [title: string, load: Workload, cell: (measured: Measured) => string])[] = [
  ['Jobs/s', 'single', rate],
  ['CPU µs per job (queue + database)', 'single', cost],
  ['Largest process, MiB', 'single', ({ peakRssBytes }) => (peakRssBytes / MIB).toFixed(0)],
  ['CPU µs per job, one client', 'one caller', cost],
  ['Jobs/s, 5 ms jobs', 'single, 5 ms jobs', rate],
  ['Bulk jobs/s', 'bulk steady', rate],
  ['bulk enqueues/s', 'bulk enqueue', rate],
  [
    'Start latency p50 / p99, ms',
    'pick-up',
    ({ pickUpP50Ms, pickUpP99Ms }) => `${pickUpP50Ms.toFixed(1)} / ${pickUpP99Ms.toFixed(1)}`,
  ],
];

const comparison = (results: Results): readonly string[] => {
  if (results.size === 0) return [];
  const columns = COLUMNS.filter(([, load]) => [...results.values()].some((result) => load in result));
  const rows = MATCHES.flatMap(({ name, title }) => {
    const result = results.get(name);
    if (result === undefined) return [];
    return [
      `| ${[title, ...columns.map(([, load, cell]) => (result[load] === undefined ? '–' : cell(result[load])))].join(' | ')} |`,
    ];
  });
  return [`| | ${columns.map(([title]) => title).join(' | ')} |`, `|---|${'--:|'.repeat(columns.length)}`, ...rows, ''];
};

const goals = (figures: readonly Figure[]): readonly string[] =>
  figures.length === 0
    ? []
    : [
        '| Benchmark | Result | Target | Status |',
        '|---|---|---|---|',
        ...figures.map(({ what, measured, against, verdict }) => `| ${what} | ${measured} | ${against} | ${verdict} |`),
        '',
      ];

const versions = (): string => {
  const etcd = said('etcd', ['--version'], /etcd Version: (\S+)/);
  const redis = said('redis-server', ['--version'], /v=(\S+)/);
  const bin = postgresBin();
  const postgres = bin === null ? 'absent' : said(`${bin}/postgres`, ['--version'], /(\d+[.\d]*)/);
  const packages = Object.entries(PEERS).map(([name, version]) => `${name} ${version}`);
  return `Node ${process.versions.node}, etcd ${etcd}, Redis ${redis}, PostgreSQL ${postgres}, ${packages.join(', ')}.`;
};

const said = (program: string, args: readonly string[], pattern: RegExp): string => {
  try {
    return (
      pattern.exec(
        execFileSync(program, args, { encoding: 'utf8', env: childEnv(), stdio: ['ignore', 'pipe', 'ignore'] }),
      )?.[1] ?? 'unknown'
    );
  } catch {
    return 'absent';
  }
};
