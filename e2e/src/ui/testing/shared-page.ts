/**
 * The Playwright fixtures for page tests (`*.page.test.ts`), for any kind of replica.
 *
 * The tests of a top-level `describe` block share one replica and one signed-in page, because loading the dashboard
 * takes longer than most tests. Playwright has no such fixture scope, and worker options would start a new process and
 * browser for every file. A worker therefore keeps the resources of its current block until the next block starts.
 */
import { type Browser, expect } from '@playwright/test';
import { type BrowserSession, openSession } from '../../harness/browser';
import { type HttpRequest, type HttpResponse, sendHttpRequest } from '../../harness/http';
import { childEnv, executable } from '../../harness/paths';
import { type CommandResult, runCommand } from '../../harness/run-command';
import { createDashboardPage } from '../../pages/dashboard-page';
import { createSignInPage } from '../../pages/sign-in-page';
import { test as base } from './browser-fixtures';

type Replica = {
  readonly url: string;
  readonly administrator: { readonly name: string; readonly password: string };
  readonly apiToken: string;
  readonly faults: () => readonly string[];
  readonly close: () => Promise<void>;
};

export type Clients = {
  /** Sends a REST API request, with the administrator's token unless the request specifies another token. */
  readonly call: (request: HttpRequest) => Promise<HttpResponse>;
  /** Runs the `quorate` CLI against the replica, with the administrator's token. */
  readonly quorate: (args: readonly string[]) => Promise<CommandResult>;
};

/** The resources of a top-level `describe` block. The session is opened by the first test that needs it. */
type Suite<R> = { readonly id: string; readonly replica: R & Clients; session?: BrowserSession };

type Fixtures<R, Options> = {
  /** Set this option with `test.use` in the top-level `describe` block. */
  readonly replicaOptions: Partial<Options>;
  readonly suite: Suite<R>;
  readonly replica: R & Clients;
  readonly session: BrowserSession;
  readonly problems: BrowserSession['problems'];
};
type WorkerFixtures<R, Options> = { readonly enterSuite: (id: string, options: Partial<Options>) => Promise<Suite<R>> };

/**
 * Returns the function that declares a page test. `page` is signed in as the administrator. The test fails if the
 * replica logs an error, for example because a response does not match its schema.
 */
export const createPageTest = <R extends Replica, Options>(startReplica: (options: Partial<Options>) => Promise<R>) =>
  base.extend<Fixtures<R, Options>, WorkerFixtures<R, Options>>({
    replicaOptions: [({}, use) => use({}), { option: true }],
    enterSuite: [
      async ({}, use) => {
        let current: Suite<R> | undefined;
        const leave = async (): Promise<void> => {
          await current?.session?.page.context().close();
          await current?.replica.close();
          current = undefined;
        };
        await use(async (id, options) => {
          if (current?.id !== id) await leave();
          current ??= { id, replica: addClients(await startReplica(options)) };
          return current;
        });
        await leave();
      },
      { scope: 'worker', box: true },
    ],
    suite: async ({ enterSuite, replicaOptions }, use, { titlePath: [file, block] }) => {
      const suite = await enterSuite(`${file} ${block}`, replicaOptions);
      await use(suite);
      expect(suite.replica.faults(), 'errors logged by the replica').toEqual([]);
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

const addClients = <R extends Replica>(replica: R): R & Clients => {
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

const signIn = async (browser: Browser, { url, administrator }: Replica): Promise<BrowserSession> => {
  // The service worker would download and store the whole dashboard for every block. Pages of `openPage` still run it.
  const session = await openSession(browser, { serviceWorkers: 'block' });
  await createSignInPage(session.page).signIn(url, administrator);
  await createDashboardPage(session.page).tolerance.waitFor();
  return session;
};
