/** Declares page tests on real replicas, which run on the simulator's models and serve the built dashboard. */
import path from 'node:path';
import { lazy } from '@quorate/kit/lazy';
import type { ServedOptions } from '../../../../sim/src/served/messages';
import { type ServedCluster, startSimulator } from '../../../../sim/src/served/start-simulator';
import { repoRoot } from '../../harness/paths';
import { type Clients, createPageTest } from './shared-page';

export type TestReplica = ServedCluster & Clients;

/** The tests of a worker share one simulator. */
const getSimulator = lazy(() => startSimulator(path.join(repoRoot(), 'apps/web/out')));

export const test = createPageTest<ServedCluster, ServedOptions>(async (options) => {
  const serveCluster = await getSimulator();
  return serveCluster(options);
});
