import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { beforeEach } from 'vitest';
import { type CommandOptions, runCommand } from './run-command';

/**
 * Serves the daemon's admin socket with new fake services during each test of the file. A test can assign other
 * services to `fake`. `directory` is a temporary directory that contains only the socket `s`, to which `run` connects.
 */
export const useFakeDaemon = () => {
  const daemon = {
    directory: '',
    fake: fakeServices(),
    run: (args: readonly string[], options?: CommandOptions) =>
      runCommand(['--socket', path.join(daemon.directory, 's'), ...args], options),
  };
  beforeEach(async () => {
    daemon.directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
    daemon.fake = fakeServices();
    // The client probes the state during a slow request, and ignores the response.
    const local = { restart: () => undefined, state: () => ({}) as never };
    const socket = await createAdminSocket({ services: () => daemon.fake, local, logger: silentLogger });
    await socket.listen(path.join(daemon.directory, 's'));
    return async () => {
      await socket.close({ graceMs: 100 });
      await rm(daemon.directory, { recursive: true, force: true });
    };
  });
  return daemon;
};
