// `npm run bench` runs Quorate's benchmarks on this host and writes the results as a Markdown table.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { BENCHMARKS } from '../bench/all-benchmarks';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow } from '../bench/benchmark';
import { type Build, currentBuild, prepareBuild } from '../bench/builds';
import { renderResultsTable } from '../bench/table';
import { hasWholeLoopback } from '../harness/addresses';
import { withEtcd } from '../harness/binaries';
import { testDir } from '../harness/paths';

const DEFAULT_ROUNDS = 10;

const COMPARABLE_BENCHMARKS = BENCHMARKS.filter((benchmark) => benchmark.supportsBaseline);

const HELP = `npm run bench [-- OPTIONS]: Benchmark Quorate on this host.

  --only a,b       Run only these benchmarks: ${BENCHMARKS.map((benchmark) => benchmark.name).join(', ')}
  --rounds N       Number of times to repeat each measurement (default ${DEFAULT_ROUNDS})
  --beside COMMIT  Alternate between this build and a build of COMMIT. Supported by: ${COMPARABLE_BENCHMARKS.map((benchmark) => benchmark.name).join(', ')}
  --etcd DIR       Use the etcd in DIR for this build. Use --beside-etcd DIR for the baseline build.
  --share S        Run "years", "backup" or a VM backup benchmark with a fraction of its data, such as 0.1, during development.
  --minutes N      Duration of "storage-load" (default 60)
  --outside-load   Generate no load in "storage-load", because other programs load this host.
  --out FILE       File to append the results to (default .quorate/test/figures.md)
`;

const main = async (): Promise<number> => {
  const { values } = parseArgs({
    options: {
      only: { type: 'string' },
      rounds: { type: 'string' },
      beside: { type: 'string' },
      etcd: { type: 'string' },
      'beside-etcd': { type: 'string' },
      share: { type: 'string' },
      minutes: { type: 'string' },
      'outside-load': { type: 'boolean' },
      out: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  if (values.help) {
    process.stdout.write(HELP);
    return 0;
  }
  const rounds = Number(values.rounds ?? DEFAULT_ROUNDS);
  const share = Number(values.share ?? 1);
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  const only = values.only?.split(',');
  const unknown = only?.filter((name) => !BENCHMARKS.some((benchmark) => benchmark.name === name)) ?? [];
  const areNumbersValid = Number.isInteger(rounds) && rounds >= 1 && share > 0 && share <= 1 && (minutes ?? 1) > 0;
  if (unknown.length > 0 || !areNumbersValid) {
    process.stderr.write(HELP);
    return 64;
  }
  const rows: ResultRow[] = [];
  const log = (text: string) => process.stderr.write(`${text}\n`);
  const build = chooseEtcd(currentBuild(), values.etcd);
  const baseline =
    values.beside === undefined ? null : chooseEtcd(await prepareBuild(values.beside, log), values['beside-etcd']);
  // The shell may set this variable for the setup step, but the systemd unit does not. With the variable set, every
  // Node.js process loads all root certificates at startup, which costs 0.1 s and several megabytes.
  delete process.env['NODE_EXTRA_CA_CERTS'];
  const wholeLoopback = await hasWholeLoopback();
  for (const benchmark of only === undefined
    ? baseline
      ? COMPARABLE_BENCHMARKS
      : BENCHMARKS
    : BENCHMARKS.filter(({ name }) => only.includes(name))) {
    rows.push(
      ...(await runBenchmark(benchmark, {
        build,
        baseline,
        rounds,
        share,
        minutes,
        hasOutsideLoad: values['outside-load'],
        wholeLoopback,
        dir: testDir(`bench-${benchmark.name}`),
        log,
      })),
    );
  }
  const table = renderResultsTable(rows, { rounds, at: new Date(), builds: baseline ? [build, baseline] : [build] });
  const out = values.out ?? testDir('figures.md');
  mkdirSync(path.dirname(out), { recursive: true });
  // A file that the user named may have other content.
  writeFileSync(out, `${table}\n`, { flag: values.out === undefined ? 'w' : 'a' });
  process.stdout.write(`\n${table}\nwritten to ${path.relative(process.cwd(), out)}\n`);
  return rows.some((row) => row.verdict === 'missed') ? 1 : 0;
};

/** Returns the build with the etcd binaries in `dir`, or the unchanged build if `dir` is undefined. */
const chooseEtcd = (build: Build, dir: string | undefined): Build =>
  dir === undefined
    ? build
    : { ...build, name: `${build.name} with ${path.basename(dir)}`, binaries: withEtcd(build.binaries, dir) };

/** Runs one benchmark. A failure becomes a "missed" row, so that the results of earlier benchmarks are not lost. */
const runBenchmark = async (benchmark: Benchmark, context: BenchContext): Promise<readonly ResultRow[]> => {
  if (context.baseline !== null && !benchmark.supportsBaseline)
    return [notMeasured(benchmark.name, 'does not support --beside')];
  try {
    return await benchmark.run(context);
  } catch (error) {
    context.log(`${benchmark.name} failed: ${error instanceof Error ? error.stack : String(error)}`);
    return [{ ...notMeasured(benchmark.name, 'the benchmark failed'), verdict: 'missed' }];
  }
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
