// `npm run generate:format`: writes the fixtures of this version's stored format, while the version is unreleased. See
// "Frozen formats" in apps/daemon/src/platform/store/STORED.md.
import { join } from 'node:path';
import { runInTerminal } from './lib/exec.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root } from './lib/paths.mjs';
import { printProblem, setup } from './lib/setup.mjs';

await switchToPinnedNode();
try {
  const { env } = await setup({ build: false, shippedEtcd: true, qemu: true }, { require: 'all' });
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  // The unit tests read the examples that the integration test writes.
  for (const project of ['int', 'unit'])
    process.exitCode ||= await runInTerminal(process.execPath, [vitest, 'run', `--project=${project}`, 'main/format'], {
      env: { ...env, UPDATE_FORMAT: '1' },
    });
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
