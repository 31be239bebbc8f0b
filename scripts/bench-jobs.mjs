// `npm run bench:jobs`: prepares the checkout and the part of the daemon that is measured, then runs the comparison of job queues.
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { runProgram } from './lib/program.mjs';
import { printProblem, setup } from './lib/setup.mjs';

/** The file in this version and in a checkout of 0.3.2, which `--beside` may name. */
const ENTRY_POINTS = [
  'apps/daemon/src/modules/jobs/testing/bench-parts.ts',
  'apps/daemon/src/services/jobs/testing/bench-parts.ts',
];

const bundleDaemonParts = async (name, checkout) => {
  // Set-up has installed it by now.
  const { build } = await import('esbuild');
  await build({
    entryPoints: ENTRY_POINTS.map((path) => resolve(checkout, path)).filter((path) => existsSync(path)),
    outfile: join(stateDir, 'bench-jobs', `${name}-parts.mjs`),
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    logLevel: 'error',
    legalComments: 'none',
    // CommonJS dependencies inside an ES module bundle still call require().
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module';\nconst require = __createRequire(import.meta.url);",
    },
  });
};

await switchToPinnedNode();
try {
  // Bundled, the part that starts etcd cannot tell from its own place where set-up has put that.
  process.env.TEST_ETCD_DIR ??= join(stateDir, 'tools', 'bin');
  await setup({ build: false });
  await bundleDaemonParts('ours', root);
  const besideAt = process.argv.indexOf('--beside');
  if (besideAt > 0) await bundleDaemonParts('beside', process.argv[besideAt + 1] ?? '');
  process.exitCode = await runProgram({
    name: 'bench-jobs',
    args: process.argv.slice(2),
    describe: 'The job queue benchmark',
  });
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
