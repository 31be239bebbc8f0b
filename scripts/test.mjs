// `npm test [-- --only STAGE] [-- file filters…]`: runs the static checks and then the test projects, and stops at the
// first stage that fails. `npm run test:all` adds the extended tests and the drills.
//
// The last line of the output is always "N passed, N failed", followed by ", N skipped" if tests were skipped. Skipped
// tests and flaky files are listed above that line.
import { join, relative } from 'node:path';
import { performance } from 'node:perf_hooks';
import { parseArgs } from 'node:util';
import { etcdVersions } from './lib/etcd-versions.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { etcdVersionsDir, root } from './lib/paths.mjs';
import { qemu10BinDir } from './lib/qemu-10.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { checks, projects } from './lib/steps.mjs';
import { runTasks } from './lib/turbo.mjs';
import { runVitestProject } from './lib/vitest.mjs';

/** EX_USAGE from sysexits(3): the command line is invalid. */
const exitUsage = 64;

const { only, all, filters } = readArguments();
await switchToPinnedNode();
process.exitCode = await main();

async function main() {
  const total = { passed: 0, failed: 0, skipped: 0, flaky: [], skippedFiles: [], skipReasons: [] };
  const selected = projects.filter(({ name, isLong = false }) => (only === undefined ? all || !isLong : only === name));
  const stages = [];
  if (only === undefined || only === 'checks') stages.push({ name: 'checks', run: () => runChecks() });
  let prepared;
  try {
    prepared = await setup(mergeNeeds(selected), {
      require: all || selected.some(({ isLong }) => isLong) ? 'all' : 'installable',
    });
    total.skipReasons = prepared.skipReasons;
  } catch (error) {
    printProblem(error);
    return finish({ ...total, failed: 1 }, 'setup');
  }
  const isCoveredByDefaultEtcd = ({ etcd }) => etcd !== undefined && prepared.etcdVersion.startsWith(`${etcd}.`);
  for (const project of selected.filter((candidate) => !isCoveredByDefaultEtcd(candidate)))
    stages.push({ name: project.name, run: () => runProject(project, prepared) });
  for (const [index, stage] of stages.entries()) {
    const counts = await stage.run();
    for (const key of ['passed', 'failed', 'skipped']) total[key] += counts[key];
    for (const key of ['flaky', 'skippedFiles']) total[key].push(...(counts[key] ?? []));
    if (counts.failed > 0) return finish(total, stage.name, stages.slice(index + 1));
  }
  return finish(total);
}

function readArguments() {
  try {
    const { values, positionals } = parseArgs({
      options: { only: { type: 'string' }, all: { type: 'boolean', default: false } },
      allowPositionals: true,
    });
    const names = ['checks', ...projects.map(({ name }) => name)];
    if (values.only !== undefined && !names.includes(values.only))
      throw new Error(`--only must be one of ${names.join(', ')}, not ${values.only}`);
    return { only: values.only, all: values.all, filters: positionals };
  } catch (error) {
    process.stderr.write(`${error.message}\n`);
    process.exit(exitUsage);
  }
}

function mergeNeeds(selected) {
  const needs = { etcd: false, etcdVersions: false, chromium: false, build: false };
  for (const project of selected) for (const [need, value] of Object.entries(project.needs)) needs[need] ||= value;
  return needs;
}

async function runChecks() {
  const startedAt = performance.now();
  const { status, stdout, stderr } = await runTasks(checks);
  const ok = status === 0;
  if (!ok) process.stdout.write(`${`${stdout}${stderr}`.trim()}\n\n`);
  report('checks', { ok, startedAt });
  return { passed: ok ? 1 : 0, failed: ok ? 0 : 1, skipped: 0 };
}

async function runProject(project, { env }) {
  const startedAt = performance.now();
  const projectEnv =
    project.etcd === undefined ? env : { ...env, TEST_ETCD_DIR: join(etcdVersionsDir, etcdVersions[project.etcd]) };
  // Files that are named on the command line run completely.
  const extended = all || project.isLong === true || filters.length > 0;
  const counts = await runVitestProject({
    project: project.project ?? project.name,
    filters: filters.length > 0 ? filters : (project.files ?? []),
    env: project.needs.qemu10 ? { ...projectEnv, PATH: `${qemu10BinDir}:${env.PATH}` } : projectEnv,
    extended,
    repeats: project.repeats,
  });
  report(project.name, { ok: counts.failed === 0, startedAt, counts });
  return counts;
}

function report(name, { ok, startedAt, counts }) {
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
  process.stdout.write(
    `${name.padEnd(14)} ${ok ? 'ok    ' : 'FAILED'} ${seconds.padStart(6)} s${counts ? `  ${summary(counts)}` : ''}\n`,
  );
}

function printSkipped({ skippedFiles, skipReasons }) {
  if (skippedFiles.length > 0) process.stdout.write('\nSkipped tests:\n');
  for (const { file, titles } of skippedFiles) {
    const countSuffix = titles.length > 1 ? ` (and ${titles.length - 1} more)` : '';
    process.stdout.write(`  ${relative(root, file)}: ${titles[0]}${countSuffix}\n`);
  }
  for (const reason of skipReasons) process.stdout.write(`${reason}\n`);
}

function finish(total, failedStage, notRun = []) {
  printSkipped(total);
  if (failedStage !== undefined) {
    const rest = notRun.map((stage) => stage.name).join(', ');
    process.stdout.write(`\n${failedStage} failed${rest === '' ? '' : `; not run: ${rest}`}\n`);
  }
  for (const file of total.flaky)
    process.stdout.write(
      `Flaky: ${relative(root, file)} failed and then passed when run alone. The failure is printed above.\n`,
    );
  process.stdout.write(`${summary(total)}\n`);
  return total.failed > 0 ? 1 : 0;
}

function summary({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}
