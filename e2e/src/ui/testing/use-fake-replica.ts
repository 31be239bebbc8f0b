/**
 * The fixture for page tests (`*.page.test.ts`). It starts a fake replica, which serves the built dashboard and the
 * real API on in-memory services without etcd, and connects to the shared Chromium.
 */
import path from 'node:path';
import type { Page } from '@playwright/test';
import { type FakeReplica, type FakeReplicaOptions, startFakeReplica } from '@quorate/daemon/fake-replica';
import { afterAll, afterEach, beforeAll, expect, inject } from 'vitest';
import { type Browser, connectToBrowser, type PageOptions } from '../../harness/browser';
import { type HttpRequest, type HttpResponse, sendHttpRequest } from '../../harness/http';
import { childEnv, executable, repoRoot } from '../../harness/paths';
import { type CommandResult, runCommand } from '../../harness/run-command';
import { createDashboardPage } from '../../pages/dashboard-page';
import { createSignInPage } from '../../pages/sign-in-page';

/** Gives tests access to the fake replica and the browser. The functions work only while tests are running. */
export type FakeReplicaFixture = {
  readonly replica: () => FakeReplica;
  readonly browser: () => Browser;
  /** Sends a REST API request, with the administrator's token unless the request specifies another token. */
  readonly call: (call: HttpRequest) => Promise<HttpResponse>;
  /** Runs the `quorate` CLI against the fake replica, with the administrator's token. */
  readonly quorate: (args: readonly string[]) => Promise<CommandResult>;
  /** Opens a new page and signs in as the administrator. `problems` collects the errors that the page reports. */
  readonly signIn: (options?: PageOptions) => Promise<{ readonly page: Page; readonly problems: readonly string[] }>;
};

/** Whether Chromium is installed. Test suites pass this to `describe.runIf`. */
export const hasBrowser = inject('browserEndpoint') !== null;

/**
 * Registers hooks that start one fake replica for the enclosing suite. A test fails if the replica logs an error, for
 * example because a response does not match its schema.
 */
export const useFakeReplica = (replicaOptions: Omit<FakeReplicaOptions, 'dashboardDir'> = {}): FakeReplicaFixture => {
  let replica: FakeReplica | undefined;
  let browser: Browser | undefined;
  const requireStarted = <T>(value: T | undefined): T => {
    if (value === undefined) throw new Error('the fake replica exists only while tests run');
    return value;
  };
  beforeAll(async () => {
    replica = await startFakeReplica({ dashboardDir: path.join(repoRoot(), 'apps/web/out'), ...replicaOptions });
    browser = await connectToBrowser(inject('browserEndpoint') ?? '');
  });
  afterEach(() => expect(replica?.faults(), 'errors logged by the fake replica').toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await replica?.close();
  });
  return {
    replica: () => requireStarted(replica),
    browser: () => requireStarted(browser),
    call: (call) => {
      const { url, apiToken } = requireStarted(replica);
      const { hostname, port } = new URL(url);
      return sendHttpRequest({ host: hostname, port: Number(port) }, { token: apiToken, ...call });
    },
    quorate: (args) => {
      const { url, apiToken } = requireStarted(replica);
      return runCommand([process.execPath, executable('quorate'), '--endpoint', url, ...args], {
        env: childEnv({ QUORATE_TOKEN: apiToken }),
      });
    },
    signIn: async (options) => {
      const session = await requireStarted(browser).openPage(options);
      await createSignInPage(session.page).signIn(requireStarted(replica).url, requireStarted(replica).administrator);
      await createDashboardPage(session.page).tolerance.waitFor();
      return session;
    },
  };
};
