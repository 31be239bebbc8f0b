// `npm run bench:jobs`: prepares the checkout and Redis, bundles the client library and the daemon's etcd client,
// and runs the benchmark that compares job queues.
import { join } from 'node:path';
import { bundleClient } from './lib/client-bundle.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { runProgram } from './lib/program.mjs';
import { ensureRedis } from './lib/redis.mjs';
import { printProblem, setup } from './lib/setup.mjs';

const bundleDaemonParts = async () => {
  // The import is dynamic because a fresh clone has esbuild only after setup.
  const { build } = await import('esbuild');
  await build({
    entryPoints: [join(root, 'apps/daemon/src/modules/jobs/testing/bench-parts.ts')],
    outfile: join(stateDir, 'bench-jobs', 'daemon-parts.mjs'),
    bundle: true,
    platform: 'node',
    target: 'node26',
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
  await setup({ build: false });
  // Without Redis, the benchmark skips BullMQ and still measures Quorate.
  await ensureRedis({ log: (line) => process.stdout.write(`setup   ${line}\n`) }).catch(printProblem);
  await bundleClient(join(stateDir, 'bench-jobs', 'quorate-client.mjs'));
  await bundleDaemonParts();
  process.exitCode = await runProgram({
    name: 'bench-jobs',
    args: process.argv.slice(2),
    describe: 'The job queue benchmark',
    needs: { dashboard: false },
  });
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
