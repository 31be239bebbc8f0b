import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { type SomeServices, withMiddleware } from '@quorate/daemon/api/testing/with-middleware';
import { silentLogger } from '@quorate/kit/logger';
import { beforeEach } from 'vitest';
import { type CommandOptions, runCommand } from './run-command';

/**
 * Serves the daemon's admin socket during each test of the file, with only the methods that the test puts into
 * `services`. It suits streams and failures that `useSimulatedReplica` cannot produce. `directory` is a temporary
 * directory that contains only the socket `s`.
 */
export const useStubReplica = () => {
  const replica = {
    directory: '',
    services: {} as SomeServices,
    /** A string is split at spaces. */
    run: (line: string | readonly string[], options?: CommandOptions) =>
      runCommand(
        ['--socket', path.join(replica.directory, 's'), ...(typeof line === 'string' ? line.split(' ') : line)],
        options,
      ),
  };
  beforeEach(async () => {
    replica.directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
    replica.services = {};
    // The client probes the state during a slow request, and ignores the response.
    const local = { restart: () => undefined, state: () => ({}) as never };
    const services = () => withMiddleware(replica.services);
    const socket = await createAdminSocket({ services, local, logger: silentLogger });
    await socket.listen(path.join(replica.directory, 's'));
    return async () => {
      await socket.close({ graceMs: 100 });
      await rm(replica.directory, { recursive: true, force: true });
    };
  });
  return replica;
};
