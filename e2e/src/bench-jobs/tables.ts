/** The figures as markdown: what everybody did, then the goals. */
import { execFileSync } from 'node:child_process';
import os from 'node:os';
import type { Figure } from '../bench/part';
import { childEnv } from '../harness/paths';
import { goalsOf, type Results } from './goals';
import { MATCHES } from './matches';
import { PEERS } from './peers/install-peers';
import { postgresBin } from './peers/postgres';

type Report = { readonly results: Results; readonly others: readonly Figure[]; readonly seconds: number; readonly at: Date; readonly left: readonly string[] };

const MIB = 1_048_576;

export const figuresTables = ({ results, others, seconds, at, left }: Report): string =>
  [
    `Measured ${at.toISOString().slice(0, 16).replace('T', ' ')} UTC, ${seconds} s for each load, ${os.cpus().length} × ${os.cpus()[0]?.model ?? 'unknown processor'}, ` +
      `${Math.round(os.totalmem() / 2 ** 30)} GiB, ${os.type()} ${os.release()}, load average ${os.loadavg()[0]?.toFixed(1)} at the end. ${versions()}`,
    ...(left.length === 0 ? [] : [`Not measured: ${left.join(', ')}.`]),
    '',
    ...comparison(results),
    ...goals([...goalsOf(results), ...others]),
  ].join('\n');

const comparison = (results: Results): readonly string[] => {
  if (results.size === 0) return [];
  const cell = (value: number | null | undefined, digits = 0): string => (value == null ? '–' : value.toFixed(digits));
  const rows = MATCHES.flatMap(({ name, title }) => {
    const result = results.get(name);
    if (result === undefined) return [];
    const { single, 'single, 5 ms jobs': slow, 'bulk enqueue': bulk, 'bulk steady': steady, 'pick-up': pickUp } = result.by;
    const rates = [single?.enqueuedPerSecond, single?.endToEndPerSecond, slow?.endToEndPerSecond, bulk?.enqueuedPerSecond, steady?.endToEndPerSecond];
    const rss = Math.max(0, ...Object.values(result.by).map(({ peakRssBytes }) => peakRssBytes)) / MIB;
    const times = `${cell(pickUp?.pickUpP50Ms, 1)} / ${cell(pickUp?.pickUpP99Ms, 1)}`;
    return [
      `| ${[title, ...rates.map((rate) => cell(rate)), times, `${cell(single?.cpuMicrosPerJob)} + ${cell(single?.serverMicrosPerJob)}`, cell(rss)].join(' | ')} |`,
    ];
  });
  const raws = MATCHES.flatMap(({ name, title }) => {
    const raw = results.get(name)?.raw ?? {};
    const { 'one put after the other': alone, 'single puts': puts, 'puts, 120 a transaction': keys } = raw;
    return puts === undefined ? [] : [`| etcd alone below ${title} | ${cell(alone && 1_000 / alone, 2)} | ${cell(puts)} | ${cell(keys)} |`];
  });
  return [
    '| | single enqueues/s | end to end/s | end to end/s, 5 ms jobs | bulk enqueues/s | bulk end to end/s | pick-up p50 / p99, ms | CPU of its processes + its servers, µs a job | largest process, MiB |',
    '|---|--:|--:|--:|--:|--:|--:|--:|--:|',
    ...rows,
    '',
    '| | one put after the other, ms | single puts/s | keys/s, 120 a transaction |',
    '|---|--:|--:|--:|',
    ...raws,
    '',
  ];
};

const goals = (figures: readonly Figure[]): readonly string[] =>
  figures.length === 0
    ? []
    : [
        '| goal | measured | wanted | |',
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
    return pattern.exec(execFileSync(program, args, { encoding: 'utf8', env: childEnv(), stdio: ['ignore', 'pipe', 'ignore'] }))?.[1] ?? 'unknown';
  } catch {
    return 'absent';
  }
};
