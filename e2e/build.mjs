// Bundles each entry point in src/bin (the lab, the benchmarks and other tools) into dist/.
import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { build } from 'esbuild';

const bin = join(import.meta.dirname, 'src', 'bin');
const entryFiles = existsSync(bin)
  ? readdirSync(bin).filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
  : [];

const options = {
  absWorkingDir: import.meta.dirname,
  outdir: 'dist',
  outExtension: { '.js': '.mjs' },
  bundle: true,
  // Playwright and esbuild locate files relative to their own packages, so they cannot be bundled.
  external: ['@playwright/test', 'esbuild'],
  platform: 'node',
  target: 'node26',
  format: 'esm',
  sourcemap: 'linked',
  legalComments: 'none',
  // CommonJS dependencies inside an ES module bundle still call require().
  banner: {
    js: "#!/usr/bin/env node\nimport { createRequire as __createRequire } from 'node:module';\nconst require = __createRequire(import.meta.url);",
  },
};

/** Replaces the agent's modules that start or inspect processes. */
const simulateProcesses = {
  name: 'simulate-processes',
  setup: (bundler) =>
    bundler.onResolve({ filter: /^(@quorate\/kit\/process-info|\.\/watchdog)$/ }, () => ({
      path: join(import.meta.dirname, '../apps/agent/src/testing/simulated-processes.ts'),
    })),
};

if (entryFiles.length > 0) {
  await build({
    ...options,
    entryPoints: {
      ...Object.fromEntries(entryFiles.map((name) => [basename(name, '.ts'), join(bin, name)])),
      // The benchmark runs this as a separate executable to write records in the daemon's format, so that the e2e code
      // does not have to import daemon code.
      'fill-years': join(import.meta.dirname, '../apps/daemon/src/main/testing/fill-years.ts'),
    },
  });
  // The fleet benchmark loads this bundle to run the agent's code for nodes that have no processes.
  await build({
    ...options,
    entryPoints: ['../apps/agent/src/testing/simulated-nodes.ts'],
    plugins: [simulateProcesses],
  });
}
