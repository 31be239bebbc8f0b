/**
 * The Playwright fixtures for page tests (`*.page.test.ts`). A fake replica serves the built dashboard and the real API
 * on in-memory services without etcd.
 *
 * The tests of a top-level `describe` block share one replica and one signed-in page, because loading the dashboard
 * takes longer than most tests. Playwright has no such fixture scope, and worker options would start a new process and
 * browser for every file. A worker therefore keeps the resources of its current block until the next block starts.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Browser, expect } from '@playwright/test';
import type {
  FakeReplica,
  FakeReplicaOptions,
  FakeReplicatedStorage,
  startFakeReplica,
} from '@quorate/daemon/fake-replica';
import { type BrowserSession, openSession } from '../../harness/browser';
import { type HttpRequest, type HttpResponse, sendHttpRequest } from '../../harness/http';
import { childEnv, executable, repoRoot } from '../../harness/paths';
import { type CommandResult, runCommand } from '../../harness/run-command';
import { createDashboardPage } from '../../pages/dashboard-page';
import { createSignInPage } from '../../pages/sign-in-page';
import { test as base } from './browser-fixtures';

export type TestStorage = FakeReplicatedStorage;

export type TestReplica = FakeReplica & {
  /** Sends a REST API request, with the administrator's token unless the request specifies another token. */
  readonly call: (request: HttpRequest) => Promise<HttpResponse>;
  /** Runs the `quorate` CLI against the fake replica, with the administrator's token. */
  readonly quorate: (args: readonly string[]) => Promise<CommandResult>;
};

type ReplicaOptions = Omit<FakeReplicaOptions, 'dashboardDir'>;
/** The resources of a top-level `describe` block. The session is opened by the first test that needs it. */
type Suite = { readonly id: string; readonly replica: TestReplica; session?: BrowserSession };

type Fixtures = {
  /** Set this option with `test.use` in the top-level `describe` block. */
  readonly replicaOptions: ReplicaOptions;
  readonly suite: Suite;
  readonly replica: TestReplica;
  readonly session: BrowserSession;
  readonly problems: BrowserSession['problems'];
};
type WorkerFixtures = { readonly enterSuite: (id: string, options: ReplicaOptions) => Promise<Suite> };

/**
 * Declares a page test. `page` is signed in as the administrator. The test fails if the replica logs an error, for
 * example because a response does not match its schema.
 */
export const test = base.extend<Fixtures, WorkerFixtures>({
  replicaOptions: [{}, { option: true }],
  enterSuite: [
    async ({}, use) => {
      let current: Suite | undefined;
      const leave = async (): Promise<void> => {
        await current?.session?.page.context().close();
        await current?.replica.close();
        current = undefined;
      };
      await use(async (id, options) => {
        if (current?.id !== id) await leave();
        current ??= { id, replica: await startReplica(options) };
        return current;
      });
      await leave();
    },
    { scope: 'worker', box: true },
  ],
  suite: async ({ enterSuite, replicaOptions }, use, { titlePath: [file, block] }) => {
    const suite = await enterSuite(`${file} ${block}`, replicaOptions);
    await use(suite);
    expect(suite.replica.faults(), 'errors logged by the fake replica').toEqual([]);
  },
  replica: ({ suite }, use) => use(suite.replica),
  session: async ({ suite, browser }, use) => {
    suite.session ??= await signIn(browser, suite.replica);
    await use(suite.session);
  },
  context: ({ session }, use) => use(session.page.context()),
  page: ({ session }, use) => use(session.page),
  problems: ({ session }, use) => use(session.problems),
});

const startReplica = async (options: ReplicaOptions): Promise<TestReplica> => {
  const bundleUrl = pathToFileURL(path.join(repoRoot(), 'e2e/dist/fake-replica.mjs'));
  const bundle: { startFakeReplica: typeof startFakeReplica } = await import(bundleUrl.href);
  const replica = await bundle.startFakeReplica({ dashboardDir: path.join(repoRoot(), 'apps/web/out'), ...options });
  const { url, apiToken } = replica;
  const { hostname, port } = new URL(url);
  return {
    ...replica,
    call: (request) => sendHttpRequest({ host: hostname, port: Number(port) }, { token: apiToken, ...request }),
    quorate: (args) =>
      runCommand([process.execPath, executable('quorate'), '--endpoint', url, ...args], {
        env: childEnv({ QUORATE_TOKEN: apiToken }),
      }),
  };
};

const signIn = async (browser: Browser, { url, administrator }: TestReplica): Promise<BrowserSession> => {
  // The service worker would download and store the whole dashboard for every block. Pages of `openPage` still run it.
  const session = await openSession(browser, { serviceWorkers: 'block' });
  await createSignInPage(session.page).signIn(url, administrator);
  await createDashboardPage(session.page).tolerance.waitFor();
  return session;
};
