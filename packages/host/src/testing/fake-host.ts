/** A simulated host behind a real socket of the host service. Tests of the replicas use it, and change no real host. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { HostHandlers } from '../service/context';
import { serveHostCalls } from '../service/socket';

/**
 * Starts the service. Set `host.service_dir` to `dir`. A test changes what the host reports by assigning to the fields
 * of `report`, and adds or replaces operations by assigning to those of `handlers`.
 */
export const startFakeHost = async (name: string) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-host-'));
  const report = exampleHostReport(name);
  const handlers: { -readonly [Name in keyof HostHandlers]?: HostHandlers[Name] } = { observe: async () => report };
  const stop = await serveHostCalls(dir, handlers);
  return { dir, report, handlers, close: () => stop().then(() => rm(dir, { recursive: true, force: true })) };
};
export type FakeHost = Awaited<ReturnType<typeof startFakeHost>>;
