// `npm run bench`: measures the figures that Quorate promises, side by side in one run, and writes them as a table.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { type Build, ownBuild, prepareBuild } from '../bench/builds';
import { type BenchContext, type BenchPart, type Figure, notMeasured } from '../bench/part';
import { PARTS } from '../bench/parts';
import { figuresTable } from '../bench/table';
import { hasWholeLoopback } from '../harness/addresses';
import { testDir } from '../harness/paths';
import { withEtcd } from '../harness/programs';

const DEFAULT_ROUNDS = 10;

const TURNS = PARTS.filter((part) => part.takesTurns);

const HELP = `npm run bench [-- OPTIONS]: measures Quorate on this machine

  --only a,b       some parts only: ${PARTS.map((part) => part.name).join(', ')}
  --rounds N       how often each timed act is repeated (default ${DEFAULT_ROUNDS})
  --beside COMMIT  this build and the one of COMMIT in turn; of the parts, ${TURNS.map((part) => part.name).join(', ')} can do that
  --etcd DIR       the etcd in this directory for this build, and with --beside-etcd DIR another one for the build beside it
  --share S        the part years with this share of its data, as 0.1: for working on it
  --out FILE       where the table goes (default .quorate/test/figures.md)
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
  const only = values.only?.split(',');
  const unknown = only?.filter((name) => !PARTS.some((part) => part.name === name)) ?? [];
  if (unknown.length > 0 || !Number.isInteger(rounds) || rounds < 1 || !(share > 0 && share <= 1)) {
    process.stderr.write(HELP);
    return 64;
  }
  const figures: Figure[] = [];
  const say = (text: string) => process.stderr.write(`${text}\n`);
  const build = chooseEtcd(ownBuild(), values.etcd);
  const beside =
    values.beside === undefined ? null : chooseEtcd(await prepareBuild(values.beside, say), values['beside-etcd']);
  // Of this shell, and no unit's: with it every Node.js reads all roots of the web first, 0.1 s and megabytes. Set-up may have needed it.
  delete process.env['NODE_EXTRA_CA_CERTS'];
  const wholeLoopback = await hasWholeLoopback();
  for (const part of only === undefined ? (beside ? TURNS : PARTS) : PARTS.filter(({ name }) => only.includes(name))) {
    figures.push(
      ...(await runPart(part, {
        build,
        beside,
        rounds,
        share,
        wholeLoopback,
        dir: testDir(`bench-${part.name}`),
        say,
      })),
    );
  }
  const table = figuresTable(figures, { rounds, at: new Date(), builds: beside ? [build, beside] : [build] });
  const out = values.out ?? testDir('figures.md');
  mkdirSync(path.dirname(out), { recursive: true });
  writeFileSync(out, table);
  process.stdout.write(`\n${table}\nwritten to ${path.relative(process.cwd(), out)}\n`);
  return figures.some((figure) => figure.verdict === 'missed') ? 1 : 0;
};

const chooseEtcd = (build: Build, dir: string | undefined): Build =>
  dir === undefined
    ? build
    : { ...build, name: `${build.name} with ${path.basename(dir)}`, programs: withEtcd(build.programs, dir) };

/** What a part that fails costs is its own rows, not those of the hour before it. */
const runPart = async (part: BenchPart, context: BenchContext): Promise<readonly Figure[]> => {
  if (context.beside !== null && !part.takesTurns)
    return [notMeasured(part.name, 'cannot take turns with another build yet')];
  try {
    return await part.run(context);
  } catch (error) {
    context.say(`${part.name} failed: ${error instanceof Error ? error.stack : String(error)}`);
    return [{ ...notMeasured(part.name, 'it failed'), verdict: 'missed' }];
  }
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
