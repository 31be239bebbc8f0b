/** What a page test stands on: a played replica (see there) with the dashboard as it was built, and pages of the shared browser. */
import path from 'node:path';
import type { Page } from '@playwright/test';
import { type PlayedReplica, type PlayedWishes, startPlayedReplica } from '@quorate/daemon/played-replica';
import { afterAll, afterEach, beforeAll, expect, inject } from 'vitest';
import { type Browser, joinBrowser, type PageOptions } from '../../harness/browser';
import { type HttpAnswer, type HttpCall, httpCall } from '../../harness/http';
import { childEnv, executable, repoRoot } from '../../harness/paths';
import { type CommandResult, runCommand } from '../../harness/run-command';
import { createDashboardPage } from '../../pages/dashboard-page';
import { createSignInPage } from '../../pages/sign-in-page';

export type Played = {
  readonly replica: () => PlayedReplica;
  readonly browser: () => Browser;
  /** Over the API, as the administrator unless it brings another token. */
  readonly call: (call: HttpCall) => Promise<HttpAnswer>;
  /** `quorate …` asks it, with the same token. */
  readonly quorate: (args: readonly string[]) => Promise<CommandResult>;
  /** A page of its own, signed in as the administrator. */
  readonly signIn: (options?: PageOptions) => Promise<{ readonly page: Page; readonly problems: readonly string[] }>;
};

/** For `describe.runIf`. */
export const hasBrowser = inject('browserEndpoint') !== null;

/** One for the tests of a file. Each test also fails by an answer that a real replica would never have given. */
export const usePlayedReplica = (wishes: Omit<PlayedWishes, 'dashboardDir'> = {}): Played => {
  let replica: PlayedReplica | undefined;
  let browser: Browser | undefined;
  const present = <T>(value: T | undefined): T => {
    if (value === undefined) throw new Error('the played replica exists only while tests run');
    return value;
  };
  beforeAll(async () => {
    replica = await startPlayedReplica({ dashboardDir: path.join(repoRoot(), 'apps/web/out'), ...wishes });
    browser = await joinBrowser(inject('browserEndpoint') ?? '');
  });
  afterEach(() => expect(replica?.faults(), 'answers that no replica gives').toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await replica?.close();
  });
  return {
    replica: () => present(replica),
    browser: () => present(browser),
    call: (call) => {
      const { url, apiToken } = present(replica);
      const { hostname, port } = new URL(url);
      return httpCall({ host: hostname, port: Number(port) }, { token: apiToken, ...call });
    },
    quorate: (args) => {
      const { url, apiToken } = present(replica);
      return runCommand([process.execPath, executable('quorate'), '--endpoint', url, ...args], {
        env: childEnv({ QUORATE_TOKEN: apiToken }),
      });
    },
    signIn: async (options) => {
      const opened = await present(browser).openPage(options);
      await createSignInPage(opened.page).signIn(present(replica).url, present(replica).administrator);
      await createDashboardPage(opened.page).tolerance.waitFor();
      return opened;
    },
  };
};
