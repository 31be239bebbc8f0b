// What runs in milliseconds, what starts a real etcd, what looks at pages, the story of a cluster's life, and the long drills on whole clusters.
// Modules keep no state of their own, so files share processes (`isolate: false`): a new one for each took most of the time of the quick ones.
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { smallProgramsForVite } from './apps/daemon/small-programs.mjs';

const never = ['**/node_modules/**', '**/dist/**', '**/out/**', '**/.next/**', '**/.quorate/**'];
const alias = { '@/': `${fileURLToPath(new URL('./apps/web/src', import.meta.url))}/` };
const plugins = [smallProgramsForVite];
const minuteMs = 60_000;
/** How long a test waits for what it expects to come; the default of one second is too little for a busy machine. */
const waits = { poll: { timeout: 15_000 } };

/** `npm test` omits tests with this tag, and `npm run test:all` runs them. See CONTRIBUTING.md. */
const tags = [{ name: 'extended', description: 'A slow variant of behavior that a faster test covers.' }];

/** Tests reach nothing outside. Where a machine names certificates of its own, every Node.js that a test starts would read them all first: 60 ms each time. */
const env = { NODE_EXTRA_CA_CERTS: '' };

/** Their steps say themselves how long they may take. */
const wholeClusters = {
  env,
  tags,
  expect: waits,
  testTimeout: 5 * minuteMs,
  hookTimeout: 5 * minuteMs,
  teardownTimeout: minuteMs,
};

/** Two leave a sixth of two processors unused, while they wait for elections and leases. A number of workers of its own needs a group of its own. */
const threeAtOnce = { maxWorkers: 3, sequence: { groupOrder: 3 } };

const STORY = ['e2e/src/story/*.e2e.ts'];

const LONGEST = [
  /\/daemon\/src\/(?:main|cli)\/.*\.int\.test\.ts$/,
  /\/model\.int\.test\.ts$/,
  /\/(?:dialogs|pages)\.page\.test\.ts$/,
  /\/story\//,
  /\/drills\/(?:join-together|lab|quorum-lost|restore|restore-crash|upgrade)\.e2e\.ts$/,
];

/** Vitest begins with the largest files. The longest ones are those that start whole replicas or look at every page, however small: one of them begun last would run alone. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isLong = ({ moduleId }: TestSpecification) => LONGEST.some((one) => one.test(moduleId));
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))];
  }
}

export default defineConfig({
  test: {
    // Bounds the whole pool: CI has two cores.
    maxWorkers: 2,
    tags,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        plugins,
        resolve: { alias },
        test: {
          name: 'unit',
          tags,
          expect: waits,
          include: ['**/*.test.{ts,tsx,mjs}'],
          exclude: [...never, '**/*.{int,page,drill}.test.ts'],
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
        resolve: { alias },
        test: {
          name: 'int',
          env,
          tags,
          expect: waits,
          include: ['**/*.int.test.ts'],
          exclude: never,
          isolate: false,
          // Some wait for leases and elections as long as they work, most hardly at all.
          maxWorkers: 5,
          sequence: { groupOrder: 2 },
          testTimeout: minuteMs,
          hookTimeout: minuteMs,
          teardownTimeout: minuteMs,
        },
      },
      {
        test: {
          name: 'pages',
          tags,
          expect: waits,
          include: ['e2e/src/ui/*.page.test.ts'],
          exclude: never,
          // One browser for all files.
          globalSetup: 'e2e/src/ui/testing/shared-browser.ts',
          setupFiles: 'e2e/src/ui/testing/keep-traces.ts',
          isolate: false,
          testTimeout: 3 * minuteMs,
          hookTimeout: minuteMs,
        },
      },
      { test: { ...wholeClusters, name: 'story', include: STORY, exclude: never } },
      // What another version of etcd could break, side by side.
      {
        test: {
          ...wholeClusters,
          ...threeAtOnce,
          name: 'versions',
          include: [...STORY, 'packages/etcd/src/**/*.int.test.ts'],
          exclude: never,
          isolate: false,
        },
      },
      {
        plugins,
        test: {
          ...wholeClusters,
          ...threeAtOnce,
          name: 'drills',
          setupFiles: 'e2e/src/ui/testing/keep-traces.ts',
          include: ['**/*.e2e.ts', '**/*.drill.test.ts'],
          exclude: [...never, 'e2e/src/story/**'],
          isolate: false,
        },
      },
    ],
  },
});
