/**
 * Declares page tests on a fake replica, which serves the built dashboard and the real API on in-memory services. New
 * tests should use `simulated-fixtures.ts`.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type {
  FakeReplica,
  FakeReplicaOptions,
  FakeReplicatedStorage,
  startFakeReplica,
} from '@quorate/daemon/fake-replica';
import { repoRoot } from '../../harness/paths';
import { type Clients, createPageTest } from './shared-page';

export type TestStorage = FakeReplicatedStorage;

export type TestReplica = FakeReplica & Clients;

export const test = createPageTest<FakeReplica, Omit<FakeReplicaOptions, 'dashboardDir'>>(async (options) => {
  const bundleUrl = pathToFileURL(path.join(repoRoot(), 'e2e/dist/fake-replica.mjs'));
  const bundle: { startFakeReplica: typeof startFakeReplica } = await import(bundleUrl.href);
  return bundle.startFakeReplica({ dashboardDir: path.join(repoRoot(), 'apps/web/out'), ...options });
});
