// `npm run coverage [-- file filters]`: runs the unit and integration tests and reports which code they execute.
// Code that runs only in a child process or in the browser is not measured.
import { join } from 'node:path';
import { runInTerminal } from './lib/exec.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root } from './lib/paths.mjs';
import { printProblem, setup } from './lib/setup.mjs';

const REPORT_DIR = '.quorate/coverage';
const OPTIONS = [
  '--project=unit',
  '--project=int',
  '--reporter=dot',
  '--coverage.enabled',
  '--coverage.reportOnFailure',
  `--coverage.reportsDirectory=${REPORT_DIR}`,
  ...['text-summary', 'html', 'lcovonly'].map((name) => `--coverage.reporter=${name}`),
  '--coverage.include={apps,packages}/*/src/**/*.{ts,tsx}',
  ...['**/*.test.*', '**/*.d.ts', '**/testing/**', '**/gen/**'].map((glob) => `--coverage.exclude=${glob}`),
];

await switchToPinnedNode();
try {
  const { env } = await setup({ qemu: true });
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  process.exitCode = await runInTerminal(process.execPath, [vitest, 'run', ...OPTIONS, ...process.argv.slice(2)], {
    env,
  });
  process.stdout.write(`The report for each file is in ${REPORT_DIR}/index.html.\n`);
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
