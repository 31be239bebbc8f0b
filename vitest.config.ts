// Defines the test projects: unit tests, integration tests with a real etcd, simulations, the end-to-end cluster
// lifecycle ("story"), etcd version tests, and long tests on real clusters ("drills"). Browser tests are in
// playwright.config.ts.
//
// Modules have no global state, so test files share processes (`isolate: false`). Starting a process for each file
// would take longer than most unit tests.
import { fileURLToPath } from 'node:url';
import { defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { applyMutation } from './scripts/lib/mutations.mjs';

const alwaysExcluded = [
  '**/node_modules/**',
  '**/dist/**',
  '**/out/**',
  '**/.next/**',
  '**/.quorate/**',
  'e2e/src/ui/**',
];
const alias = { '@/': `${fileURLToPath(new URL('./apps/web/src', import.meta.url))}/` };
/** Service tests run on the simulator's model of etcd, unless `TEST_REAL_ETCD=1` is set. */
const modelFile = fileURLToPath(new URL('./sim/src/models/etcd/start-service-etcd.ts', import.meta.url));
const storeAlias =
  process.env['TEST_REAL_ETCD'] === '1' ? {} : { '@quorate/etcd/testing/start-service-etcd': modelFile };
/** `npm run test:mutations` sets this variable. */
const mutation = process.env['TEST_MUTATION'];
const mutationPlugin: Plugin | undefined = mutation
  ? { name: 'mutation', enforce: 'pre', transform: (source, id) => applyMutation(mutation, id, source) }
  : undefined;
const plugins = [mutationPlugin];
const minuteMs = 60_000;
/** The timeout of `expect.poll`. The default of one second is too short on a busy host. */
const expectOptions = { poll: { timeout: 15_000 } };

/** `npm test` omits tests with this tag, and a longer suite runs them. See e2e/README.md. */
const tags = [{ name: 'extended', description: 'A slow variant of behavior that a faster test covers.' }];

/**
 * Tests make no external connections. If the host sets extra CA certificates, every Node.js process that a test starts
 * would spend 60 ms loading them. An installation test that downloads a package finds them in the second variable.
 */
const env = { NODE_EXTRA_CA_CERTS: '', TEST_HOST_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '' };

/** The options for tests that run whole clusters. The timeouts are generous because each step has its own timeout. */
const clusterTestOptions = {
  env,
  tags,
  expect: expectOptions,
  testTimeout: 5 * minuteMs,
  hookTimeout: 5 * minuteMs,
  teardownTimeout: minuteMs,
};

/**
 * With two workers, a sixth of two CPUs stays idle while tests wait for elections and leases. Vitest requires a
 * separate `groupOrder` for a project with a different number of workers.
 */
const threeWorkers = { maxWorkers: 3, sequence: { groupOrder: 3 } };

const STORY = ['e2e/src/story/*.e2e.ts'];

const SIMULATION = 'sim/simulation.test.mjs';

const LONGEST = [
  /\/daemon\/src\/(?:main|cli)\/.*\.int\.test\.ts$/,
  /\/model\.int\.test\.ts$/,
  /\/story\//,
  /\/drills\/(?:ceph|lab|lost-pool|manifests|opentofu|standbys|storage|vm-backup-crash-\w+|vm-migration)\.e2e\.ts$/,
  /\/drills\/random-operations\.e2e\.ts$/,
  /\/failure-scenarios\//,
  /\/(?:debian-kernel|rbd|vlans)\.drill\.test\.ts$/,
];

/**
 * Runs the slowest test files first, so that none of them runs alone at the end. Vitest orders files by size, but the
 * slowest files are those that start replicas, and they can be small.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isLong = ({ moduleId }: TestSpecification) => LONGEST.some((pattern) => pattern.test(moduleId));
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))];
  }
}

export default defineConfig({
  test: {
    // The default limit for all projects. CI has two cores.
    maxWorkers: 2,
    // Transforming the daemon's sources costs about as much CPU time as loading them, so the result is kept on disk.
    // A mutated module must be neither read from that cache nor written to it.
    fsModuleCache: !mutation,
    tags,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        plugins,
        resolve: { alias },
        test: {
          name: 'unit',
          // Tests of memory use collect garbage first, because other test files share their process.
          execArgv: ['--expose-gc'],
          tags,
          expect: expectOptions,
          include: ['**/*.test.{ts,tsx,mjs}'],
          exclude: [...alwaysExcluded, '**/*.{int,drill}.test.ts', SIMULATION],
          isolate: false,
          // A third worker uses the CPU while other tests wait for timers and child processes.
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
          testTimeout: 30_000,
          hookTimeout: 30_000,
        },
      },
      {
        plugins,
        resolve: { alias: { ...alias, ...storeAlias } },
        test: {
          name: 'int',
          env,
          tags,
          expect: expectOptions,
          include: ['**/*.int.test.ts'],
          exclude: alwaysExcluded,
          isolate: false,
          // More workers than cores, because some of these tests spend much of their time waiting for leases and
          // elections.
          maxWorkers: 5,
          sequence: { groupOrder: 2 },
          // Linux divides CPU time among sessions first (sched(7), "The autogroup feature"). One emulated guest has its
          // own session, so it gets as much CPU time as all workers together.
          testTimeout: 2 * minuteMs,
          hookTimeout: 2 * minuteMs,
          teardownTimeout: minuteMs,
        },
      },
      // Each simulation is a child process that gets only idle CPU time, so the timeout only ends an endless loop.
      { test: { tags, name: 'sim', include: [SIMULATION], maxConcurrency: 2, testTimeout: 45 * minuteMs } },
      { test: { ...clusterTestOptions, name: 'story', include: STORY, exclude: alwaysExcluded } },
      // The tests that a different etcd version could break.
      {
        test: {
          ...clusterTestOptions,
          ...threeWorkers,
          name: 'versions',
          include: [...STORY, 'packages/etcd/src/**/*.int.test.ts', 'sim/src/contracts/etcd.int.test.ts'],
          exclude: alwaysExcluded,
          isolate: false,
        },
      },
      {
        plugins,
        test: {
          ...clusterTestOptions,
          // With a third worker, the replicas on a slow host with two CPUs miss their deadlines.
          name: 'drills',
          include: ['**/*.e2e.ts', '**/*.drill.test.ts'],
          exclude: [...alwaysExcluded, 'e2e/src/story/**'],
          isolate: false,
        },
      },
    ],
  },
});
