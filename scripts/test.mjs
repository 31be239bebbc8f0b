// Runs the test commands: `npm test`, `npm run test:changed`, `test:all`, `test:release` and `.ci/run`.
//
// The last line of the output is always "N passed, N failed", followed by ", N skipped" if tests were skipped. Skipped
// tests, failed tests and flaky files are listed above that line.
import { mkdirSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { performance } from 'node:perf_hooks';
import { parseArgs } from 'node:util';
import { switchToPinnedNode } from './lib/node.mjs';
import { canInstallPackages } from './lib/optional-tools.mjs';
import { root, testDir } from './lib/paths.mjs';
import { SetupProblem } from './lib/problem.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { recordPassedTree, snapshotTree } from './lib/suites/changes.mjs';
import { collectNeeds, groupStages, planStages, suites, testClasses } from './lib/suites/plan.mjs';
import { failUnexpectedSkips, formatTotals, readResults } from './lib/suites/results.mjs';
import { runChecks, runStage } from './lib/suites/run-stage.mjs';
import { selectChanged, selectRemaining } from './lib/suites/select.mjs';

/** EX_USAGE from sysexits(3): the command line is invalid. */
const exitUsage = 64;
/** If more files than this fail, the cause is unlikely to be flakiness, so they are not retried. */
const maxRetriedFiles = 3;
const classNames = ['checks', ...testClasses.map(({ name }) => name)];
const help = `Usage: npm test | npm run test:changed | npm run test:all | npm run test:release  [-- OPTIONS] [FILTER…]

  FILTER        Run only the files whose path contains FILTER, with their extended tests.
  --only CLASS  Run only one class, or one part of test:release: ${classNames.join(', ')}.
  --list        List the files instead of running them.
  --since REF   Compare with this Git commit (test:changed).
  --resume      Keep the results of files that passed, unless a later change affects them (test:all, test:release).
  --failed      Like --resume, but keep those results even if the code has changed.`;

const print = (line) => process.stdout.write(`${line}\n`);
const hasFailed = ({ failed }) => failed.length > 0;
const toFailure = (file, message) => ({ file, passed: 0, failed: [message], skipped: [] });

const options = readArguments();
const { isStrict } = suites[options.suite];
const isWholeSuite = options.only === undefined && options.filters.length === 0;
const resultsFile = join(testDir, `results-${options.suite}.jsonl`);
/** Sentences for the end of the output. */
const notes = [];
await switchToPinnedNode();
process.exitCode = await main().catch((error) => {
  printProblem(error);
  return finish([toFailure('setup', error.message)]);
});

async function main() {
  const tree = await snapshotTree();
  const { stages, kept = [] } = await selectStages(tree);
  if (options.list) {
    for (const { name, files } of stages) for (const file of files) print(`${name.padEnd(16)} ${file}`);
    return 0;
  }
  const needs = collectNeeds(stages);
  const { env, skipReasons } = await setup(
    { ...needs, shippedEtcd: isStrict && needs.etcd },
    { require: isStrict ? 'all' : 'installable' },
  );
  notes.push(...skipReasons);
  mkdirSync(testDir, { recursive: true });
  if (isWholeSuite && !options.isResumed) rmSync(resultsFile, { force: true });
  if (isStrict) print(`Each file's result and time are added to ${relative(root, resultsFile)} when the file ends.`);
  const results = [...kept, ...(await runStages(stages, { env, resultsFile, tree }))];
  const coversNpmTest = isWholeSuite && options.suite !== 'release' && !options.failed && options.since === undefined;
  if (coversNpmTest && !results.some(hasFailed)) recordPassedTree(tree);
  return finish(results);
}

function readArguments() {
  try {
    const text = { type: 'string' };
    const flag = { type: 'boolean', default: false };
    const { values, positionals } = parseArgs({
      options: {
        suite: { ...text, default: 'test' },
        only: text,
        since: text,
        list: flag,
        resume: flag,
        failed: flag,
        help: flag,
      },
      allowPositionals: true,
    });
    if (values.help) {
      print(help);
      process.exit(0);
    }
    const isResumed = values.resume || values.failed;
    if (!Object.hasOwn(suites, values.suite)) throw new Error(`There is no suite named ${values.suite}.`);
    if (values.only !== undefined && !classNames.includes(values.only))
      throw new Error(`There is no test class named ${values.only}.`);
    if (isResumed && !suites[values.suite].isStrict) throw new Error('Only test:all and test:release can resume.');
    if (values.since !== undefined && values.suite !== 'changed') throw new Error('Only test:changed accepts --since.');
    return { ...values, isResumed, filters: positionals };
  } catch (error) {
    process.stderr.write(`${error.message}\n\n${help}\n`);
    process.exit(exitUsage);
  }
}

async function selectStages(tree) {
  const stages = planStages(options);
  const unmatched = options.filters.find(
    (filter) => !stages.some(({ files }) => files.some((file) => file.includes(filter))),
  );
  if (unmatched !== undefined)
    throw new SetupProblem(`no file of ${options.only ?? 'this suite'} matches ${unmatched}`, {
      detail: 'List the files with "npm run test:all -- --list" and "npm run test:release -- --list".',
    });
  if (options.suite !== 'changed' && !options.isResumed) return { stages };
  // The import graph needs the installed parser.
  await setup({ etcd: false, build: false });
  if (options.suite === 'changed') {
    const selection = await selectChanged(stages, { ...options, tree });
    print(`${selection.summary}. Test files to run: ${selection.stages.flatMap(({ files }) => files).length}`);
    return selection;
  }
  const selection = await selectRemaining(stages, {
    results: readResults(resultsFile),
    tree,
    keepsOutdated: options.failed,
  });
  notes.push(`The totals include the earlier results of ${selection.kept.length} files.`);
  if (selection.outdatedCount > 0)
    notes.push(`The code has changed since ${selection.outdatedCount} of them ran. --resume runs those files again.`);
  return selection;
}

async function runStages(stages, context) {
  let isInterrupted = false;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => (isInterrupted = true));
  const toStep = (stage) => ({ name: stage.name, run: () => runTests(stage, context, () => isInterrupted) });
  const hasChecks = options.only === 'checks' || (isWholeSuite && options.suite !== 'release');
  const results = [];
  const collect = async (step) => results.push(...(await runStep(step)));
  if (hasChecks) await collect({ name: 'checks', run: () => runChecks(context) });
  const runInTurn = async (list) => {
    for (const stage of list) {
      if (isInterrupted || (!isStrict && results.some(hasFailed))) notes.push(`Not run: ${stage.name}`);
      else await collect(toStep(stage));
    }
  };
  for (const [first, ...others] of groupStages(stages)) await Promise.all([runInTurn([first]), runInTurn(others)]);
  return isInterrupted ? [...results, toFailure('run', 'a signal interrupted the run')] : results;
}

async function runStep({ name, run }) {
  const startedAt = performance.now();
  const results = await run();
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1).padStart(6);
  print(`${name.padEnd(16)} ${results.some(hasFailed) ? 'FAILED' : 'ok    '} ${seconds} s  ${formatTotals(results)}`);
  return results;
}

async function runTests(stage, context, isInterrupted) {
  const results = await runStage(stage, context);
  if (isStrict || (stage.name === 'ci-stories' && canInstallPackages())) return results.map(failUnexpectedSkips);
  const files = results.filter(hasFailed).map(({ file }) => file);
  if (!stage.mayRetry || isInterrupted() || files.length === 0 || files.length > maxRetriedFiles) return results;
  print(`\n${stage.name}: retrying the failed files one at a time: ${files.join(', ')}`);
  // The retry of a page test records a trace with DOM snapshots, which are too slow for every run.
  const retry = { ...stage, files, workers: 1, env: { TRACE_SNAPSHOTS: '1' } };
  const retried = await runStage(retry, { ...context, logName: `${stage.name}-again` });
  for (const { file } of retried.filter((result) => !hasFailed(result)))
    notes.push(`Flaky: ${file} failed and then passed when run alone. The failure is printed above.`);
  return [...results.filter((result) => !hasFailed(result)), ...retried];
}

function finish(results) {
  for (const [key, heading] of Object.entries({ skipped: 'Skipped tests:', failed: 'Failures:' })) {
    const listed = results.filter((result) => result[key].length > 0);
    if (listed.length > 0) print(`\n${heading}`);
    for (const { file, [key]: titles } of listed)
      print(`  ${file}: ${titles[0]}${titles.length > 1 ? ` (and ${titles.length - 1} more)` : ''}`);
  }
  if (isStrict && results.some(hasFailed)) notes.push(`To continue, run "npm run test:${options.suite} -- --resume".`);
  for (const note of notes) print(note);
  print(formatTotals(results));
  return results.some(hasFailed) ? 1 : 0;
}
