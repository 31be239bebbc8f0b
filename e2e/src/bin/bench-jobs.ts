// `npm run bench:jobs`: the job queue beside others and beside etcd alone, in one run; writes docs/benchmarks/job-queue.md when no part of it was chosen.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { turns } from '../bench/in-turn';
import type { Figure } from '../bench/part';
import { goalsOf } from '../bench-jobs/goals';
import { measureKilled } from '../bench-jobs/killed';
import { MATCHES, medianResult, type Result, WORKLOADS, type Workload } from '../bench-jobs/matches';
import { measureMillion } from '../bench-jobs/million';
import { installPeers } from '../bench-jobs/peers/install-peers';
import { benchJobsDir } from '../bench-jobs/places';
import { measureSize } from '../bench-jobs/size';
import { figuresTables } from '../bench-jobs/tables';
import { repoRoot } from '../harness/paths';

/** Measured on our own queue alone. */
const OTHERS = { killed: measureKilled, million: measureMillion, size: measureSize } as const;
const NAMES = [...MATCHES.map(({ name }) => name), ...Object.keys(OTHERS)];
const DEFAULTS = { seconds: 3, rounds: 3, jobs: 1_000_000 } as const;
const MARKS = { begin: '<!-- measured: begin -->', end: '<!-- measured: end -->' } as const;

const HELP = `npm run bench:jobs [-- OPTIONS]: measures the job queue beside others, all in one run on this machine

Without options: those contenders and loads that the goals need, in about eight minutes. The size of the database takes five more and needs no quiet
machine: it is measured when it is named.

  --beside DIR   measures the engine of that checkout too, which has its node modules
  --only a,b     some of them only: ${NAMES.join(', ')}
  --loads a+b    these loads, on every contender: "all", or of ${WORKLOADS.join(' + ')}
  --seconds N    how long each load counts (default ${DEFAULTS.seconds})
  --rounds N     how often the contenders take turns; figures are medians (default ${DEFAULTS.rounds})
  --jobs N       for million and size (default ${DEFAULTS.jobs})
  --out FILE     where the tables go (default docs/benchmarks/job-queue.md for a whole run, else .quorate/bench-jobs/figures.md)

Installs what is missing of the others: redis-server and postgresql with apt-get when run as root, their npm packages below
.quorate/bench-jobs. What cannot be installed is left out. Servers listen on 127.0.50.x and are ended with the run.
Exit status: 0 all goals met, 1 some missed, 64 wrong options.
`;

type Wish = {
  readonly only: readonly string[] | null;
  readonly loads: readonly Workload[] | null;
  readonly hasBeside: boolean;
  readonly seconds: number;
  readonly rounds: number;
  readonly jobs: number;
  readonly out: string;
};

const readWish = (): Wish | 'help' | 'wrong' => {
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
  const numberOf = (name: keyof typeof DEFAULTS): number => Number(values[name] ?? DEFAULTS[name]);
  const numbers = { seconds: numberOf('seconds'), rounds: numberOf('rounds'), jobs: numberOf('jobs') };
  const only = values.only?.split(',') ?? null;
  const named = values.loads === 'all' ? WORKLOADS : values.loads?.split('+');
  const loads = named === undefined ? null : WORKLOADS.filter((one) => named.includes(one));
  if (
    loads?.length !== named?.length ||
    !Object.values(numbers).every((one) => one > 0) ||
    only?.some((name) => !NAMES.includes(name))
  )
    return 'wrong';
  const whole = path.join(repoRoot(), 'docs/benchmarks/job-queue.md');
  return {
    only,
    loads,
    hasBeside: values.beside !== undefined,
    ...numbers,
    out: values.out ?? (only === null && loads === null ? whole : benchJobsDir('figures.md')),
  };
};

const say = (text: string): void => void process.stderr.write(`${text}\n`);

const main = async (): Promise<number> => {
  const wish = readWish();
  if (wish === 'help' || wish === 'wrong') {
    (wish === 'help' ? process.stdout : process.stderr).write(HELP);
    return wish === 'help' ? 0 : 64;
  }
  const { only, loads, hasBeside, seconds, rounds, jobs, out } = wish;
  const how = { seconds, jobs, hasBeside, say };
  const isWanted = (name: string): boolean => (only === null ? name !== 'size' : only.includes(name));
  const wanted = MATCHES.filter(
    (match) => isWanted(match.name) && (loads ?? match.loads).length > 0 && (match.needs !== 'beside' || hasBeside),
  );
  const present = wanted.some(({ needs }) => needs === 'redis' || needs === 'postgres')
    ? installPeers(say)
    : { redis: false, postgres: false };
  const measured = new Map<string, readonly Result[]>();
  for (const { name, title, needs, run, loads: needed } of turns(wanted, rounds)) {
    if (needs !== null && needs !== 'beside' && !present[needs]) continue;
    say(`bench:jobs  ${title}`);
    measured.set(name, [...(measured.get(name) ?? []), await run(loads ?? needed, how)]);
  }
  const results = new Map([...measured].map(([name, all]) => [name, medianResult(all)]));
  const others: Figure[] = [];
  for (const [name, measure] of Object.entries(OTHERS)) if (isWanted(name)) others.push(...(await measure(how)));
  const left = wanted.flatMap(({ name, title }) => (results.has(name) ? [] : [title]));
  const text = figuresTables({ results, others, seconds, rounds, at: new Date(), left });
  mkdirSync(path.dirname(out), { recursive: true });
  writeFileSync(out, within(out, text));
  rmSync(benchJobsDir('data'), { recursive: true, force: true });
  process.stdout.write(`\n${text}\nwritten to ${path.relative(process.cwd(), out)}\n`);
  return [...goalsOf(results), ...others].some(({ verdict }) => verdict === 'missed') ? 1 : 0;
};

/** The words around the tables stay as they are. */
const within = (file: string, text: string): string => {
  const present = readIfThere(file);
  const before = present.indexOf(MARKS.begin);
  const after = present.indexOf(MARKS.end);
  if (before < 0 || after < before) return text;
  return `${present.slice(0, before + MARKS.begin.length)}\n\n${text}\n${present.slice(after)}`;
};

const readIfThere = (file: string): string => {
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
