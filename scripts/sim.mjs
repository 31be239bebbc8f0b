// Runs `npm run sim`: random seeds, the replay of one seed, or scenarios. See sim/README.md.
import { randomInt } from 'node:crypto';
import { rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname } from 'node:path';
import { parseArgs } from 'node:util';
import { runSimulation } from '../sim/run.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { setup } from './lib/setup.mjs';

/** EX_USAGE from sysexits(3): the command line is invalid. */
const exitUsage = 64;
const logLevels = ['debug', 'info', 'warn', 'error', 'silent'];
const help = `Usage: npm run sim [-- OPTIONS]

Without options, run random seeds for a minute.

  --seed N           Replay one seed, and print its timeline.
  --scenario TEXT    Run the scenarios whose title contains TEXT. A single scenario prints its timeline.
  --log LEVEL        Add the daemons' log to a timeline: ${logLevels.slice(0, -1).join(', ')}.
  --fault-minutes N  Inject faults for N simulated minutes in each seed. The default is 5.
  --minutes N        Start new seeds for N minutes.
  --from N           Start with this seed instead of a random one.
  --jobs N           Run N simulations concurrently. The default is one for each CPU.`;

const print = (line) => process.stdout.write(`${line}\n`);
const options = readArguments();
await switchToPinnedNode();
await setup({ etcd: false, build: false });
const program = await (await import('../sim/build.mjs')).buildSimulator(process.env.TEST_MUTATION);
process.once('exit', () => rmSync(dirname(program), { recursive: true, force: true }));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
const results = await runRequests(await listRequests());
const count = (outcome) => results.filter((result) => result.outcome === outcome).length;
const sum = (field) => Math.round(results.reduce((total, result) => total + result[field], 0));
print(
  `${sum('faultCount')} faults in ${sum('simulatedSeconds')} simulated seconds and ${sum('cpuSeconds')} CPU seconds`,
);
if (count('waiting') > 0)
  print(`${count('waiting')} runs with several faults at the same time stopped safely and waited`);
print(`${results.length - count('failed')} passed, ${count('failed')} failed`);
process.exitCode = count('failed') > 0 ? 1 : 0;

function readArguments() {
  try {
    const numbers = ['seed', 'fault-minutes', 'minutes', 'from', 'jobs'];
    const texts = Object.fromEntries([...numbers, 'scenario', 'log'].map((name) => [name, { type: 'string' }]));
    const { values } = parseArgs({ options: { ...texts, help: { type: 'boolean' } } });
    if (values.help) {
      print(help);
      process.exit(0);
    }
    for (const name of numbers.filter((candidate) => candidate in values)) {
      if (!/^[1-9]\d{0,8}$/.test(values[name])) throw new Error(`--${name} requires a positive whole number.`);
      values[name] = Number(values[name]);
    }
    if (!logLevels.includes(values.log ?? 'silent')) throw new Error(`There is no log level named ${values.log}.`);
    return values;
  } catch (error) {
    process.stderr.write(`${error.message}\n\n${help}\n`);
    process.exit(exitUsage);
  }
}

/** Returns an array, or an iterator of random runs that ends when the time is over. */
async function listRequests() {
  const { seed, scenario, log, minutes = 1, from = randomInt(1, 100_000_000) } = options;
  if (scenario !== undefined) {
    const { titles } = await runSimulation(program, { seed: 1, isListing: true });
    const matching = titles.filter((title) => title.includes(scenario));
    if (matching.length > 0) return matching.map((title) => ({ seed: seed ?? 1, scenario: title, log }));
    process.stderr.write(`No scenario matches "${scenario}". These exist:\n${titles.join('\n')}\n`);
    process.exit(exitUsage);
  }
  const faultMinutes = options['fault-minutes'];
  if (seed !== undefined) return [{ seed, log, faultMinutes }];
  const endMs = performance.now() + minutes * 60_000;
  return (function* () {
    for (let next = from; performance.now() < endMs; next += 1) yield { seed: next, faultMinutes };
  })();
}

async function runRequests(requests) {
  const onLine = requests.length === 1 ? print : undefined;
  const queue = requests[Symbol.iterator]();
  const finished = [];
  const work = async () => {
    for (const request of queue) {
      const result = await runSimulation(program, request, { onLine });
      const name = request.scenario ?? `seed ${request.seed} (${result.summary})`;
      const cost = `${result.faultCount} faults, ${result.cpuSeconds.toFixed(1)} CPU seconds`;
      print(`${result.outcome.padEnd(7)} ${name}, ${cost}, trace ${result.trace}`);
      if (result.reason !== undefined) print(`        ${result.reason.split('\n')[0].slice(0, 400)}`);
      finished.push(result);
    }
  };
  await Promise.all(Array.from({ length: options.jobs ?? availableParallelism() }, work));
  return finished;
}
