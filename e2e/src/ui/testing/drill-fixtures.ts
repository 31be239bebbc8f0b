/**
 * The Playwright fixtures for the dashboard's drills (`*.e2e.ts`). Each file sets the worker option `clusterOptions`,
 * so Playwright gives the file its own worker. The tests of the file share that worker's cluster and page.
 */
import { type BrowserSession, openSession } from '../../harness/browser';
import { type Cluster, createNamedCluster, type NamedClusterOptions } from '../../harness/cluster';
import { createFailoverPage, type FailoverPage } from '../../pages/failover-page';
import { test as base } from './browser-fixtures';

/** How many lines of each replica's log a failed test shows. */
const LOG_LINES = 40;

type Fixtures = {
  readonly reportFailure: undefined;
  readonly problems: BrowserSession['problems'];
  readonly failover: FailoverPage;
};
type WorkerFixtures = {
  /** Set this option with `test.use` at the top level of the file. */
  readonly clusterOptions: NamedClusterOptions | null;
  readonly outcome: { hasFailed: boolean };
  /** The file's cluster. No replica runs until a test starts it. */
  readonly cluster: Cluster;
  readonly session: BrowserSession;
};

/** Declares a step of a drill. If it fails, the end of every replica's log is printed and the files are kept. */
export const test = base.extend<Fixtures, WorkerFixtures>({
  clusterOptions: [null, { scope: 'worker', option: true }],
  outcome: [({}, use) => use({ hasFailed: false }), { scope: 'worker', box: true }],
  cluster: [
    async ({ clusterOptions, outcome }, use) => {
      if (clusterOptions === null) throw new Error('the drill must call test.use({ clusterOptions })');
      const cluster = await createNamedCluster(clusterOptions);
      await use(cluster);
      await cluster.close({ keepFiles: outcome.hasFailed });
    },
    { scope: 'worker' },
  ],
  reportFailure: [
    async ({ cluster, outcome }, use, testInfo) => {
      await use(undefined);
      if (testInfo.status === testInfo.expectedStatus) return;
      outcome.hasFailed = true;
      process.stderr.write(`\n${cluster.logs(LOG_LINES)}\n`);
    },
    { auto: true, box: true },
  ],
  session: [async ({ browser }, use) => use(await openSession(browser)), { scope: 'worker' }],
  context: ({ session }, use) => use(session.page.context()),
  page: ({ session }, use) => use(session.page),
  problems: ({ session }, use) => use(session.problems),
  failover: ({ page, cluster }, use) => use(createFailoverPage(page, cluster)),
});
