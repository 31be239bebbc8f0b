// `npm run test:mutations [-- NAME…]`: applies each mutation of lib/mutations.mjs, and fails unless an assertion of
// its test file or its scenario catches it. Only the tests that `npm run test:all` runs count.
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { runSimulation } from '../sim/run.mjs';
import { runInTerminal } from './lib/exec.mjs';
import { applyMutation, mutations } from './lib/mutations.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, testDir } from './lib/paths.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { planStages } from './lib/suites/plan.mjs';

/** Matches a failed `expect`. A timeout or a crash of the test does not show that the test checks the behavior. */
const FAILED_ASSERTION = /^(AssertionError|Error: (expected|promise) )/;
/** `runInTerminal` returns 128 + n if signal n has ended the program. */
const SIGNAL_STATUS = 128;

await switchToPinnedNode();
try {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(mutations);
  const { env } = await setup({ build: false });
  mkdirSync(testDir, { recursive: true });
  let survivors = 0;
  for (const name of names) {
    const logFile = join(testDir, `mutation-${name}.log`);
    const title = await findCatchingTest(name, { env, logFile });
    if (title === undefined) survivors += 1;
    const outcome = title === undefined ? `SURVIVED, see ${relative(root, logFile)}` : `caught by "${title}"`;
    process.stdout.write(`${name.padEnd(24)} ${outcome}\n`);
  }
  process.stdout.write(`${names.length - survivors} caught, ${survivors} survived\n`);
  process.exitCode = survivors === 0 ? 0 : 1;
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}

/** Returns the title of the test whose assertion fails with the mutation, or undefined. */
async function findCatchingTest(name, { env, logFile }) {
  const { file = '', test, scenario } = mutations[name] ?? {};
  // This throws a clear error for an unknown or outdated mutation.
  applyMutation(name, join(root, file), file && readFileSync(join(root, file), 'utf8'));
  if (scenario !== undefined) return (await failsScenario(name, { scenario, logFile })) ? scenario : undefined;
  const { isExtended } = planStages({ suite: 'all' }).find(({ files }) => files.includes(test));
  const reportFile = join(testDir, 'mutation.json');
  rmSync(reportFile, { force: true });
  const args = [
    ...[join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--project=unit', '--project=int', '--bail=1'],
    ...['--reporter=default', '--reporter=json', `--outputFile.json=${reportFile}`, test],
    ...(isExtended ? [] : ['--tags-filter=!extended']),
  ];
  const output = openSync(logFile, 'w');
  const status = await runInTerminal(process.execPath, args, { env: { ...env, TEST_MUTATION: name }, output });
  closeSync(output);
  if (status > SIGNAL_STATUS) process.exit(status);
  if (!existsSync(reportFile)) return undefined;
  const { testResults } = JSON.parse(readFileSync(reportFile, 'utf8'));
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults);
  return tests.find(({ failureMessages }) => failureMessages?.some((message) => FAILED_ASSERTION.test(message)))?.title;
}

async function failsScenario(name, { scenario, logFile }) {
  const program = await (await import('../sim/build.mjs')).buildSimulator(name);
  try {
    const { titles } = await runSimulation(program, { seed: 1, isListing: true });
    if (!titles.includes(scenario)) throw new Error(`The mutation ${name} names a scenario that does not exist.`);
    const { outcome, reason = '' } = await runSimulation(program, { seed: 1, scenario });
    writeFileSync(logFile, `${outcome}: ${reason}\n`);
    return outcome === 'failed';
  } finally {
    rmSync(dirname(program), { recursive: true });
  }
}
