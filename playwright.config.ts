// Defines the browser tests: dashboard pages on simulated clusters, and the dashboard's drills on real clusters.
// Both use the build output and the host's Chromium. See e2e/README.md.
import { defineConfig } from '@playwright/test';
import { buildLaunchOptions, CONTEXT_OPTIONS, chromiumPath } from './e2e/src/harness/browser';
import { testDir } from './e2e/src/harness/paths';

const minuteMs = 60_000;

// Tests make no external connections, and every Node.js process would spend 60 ms loading extra CA certificates.
process.env['NODE_EXTRA_CA_CERTS'] = '';

/** Omits the filmstrip, for which Chromium would encode every frame without a GPU. */
const trace = { mode: 'retain-on-failure', screenshots: false } as const;

export default defineConfig({
  testDir: 'e2e/src/ui',
  outputDir: testDir('playwright'),
  tsconfig: 'e2e/tsconfig.json',
  build: { external: ['**/e2e/dist/*.mjs'] },
  reporter: 'list',
  retries: 0,
  workers: 2,
  // The timeouts are generous because a busy host renders pages slowly.
  expect: { timeout: 15_000 },
  use: {
    ...CONTEXT_OPTIONS,
    launchOptions: buildLaunchOptions(chromiumPath() ?? '', testDir('chromium-home')),
    actionTimeout: 30_000,
    navigationTimeout: 30_000,
  },
  projects: [
    {
      name: 'pages',
      testMatch: '*.page.test.ts',
      timeout: 3 * minuteMs,
      // DOM snapshots add about a third to the CPU time of a page test, which is cheap to run again.
      use: { trace: { ...trace, snapshots: process.env['TRACE_SNAPSHOTS'] === '1' } },
    },
    { name: 'ui-drills', testMatch: '*.e2e.ts', timeout: 5 * minuteMs, use: { trace } },
  ],
});
