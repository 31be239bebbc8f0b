// Tests `quorate settings` against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

let directory: string;
let socket: AdminSocket;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  const services = fakeServices();
  const local = { restart: () => undefined, state: () => ({}) as never };
  socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});

const settings = (args: string, input = '') =>
  runCommand(['--socket', path.join(directory, 's'), 'settings', ...args.split(' ')], { input });

it('sets, lists and unsets settings, and names the file that overrides one', async () => {
  expect((await settings('set node.lease=1m node.heartbeat=3s')).out).toBe(
    'Saved node.lease, node.heartbeat.\nWarning: node.heartbeat is overridden on n1: 2s (/etc/quorate/quorate.yaml:7).\n',
  );
  expect((await settings('list')).out).toMatch(/node\.lease +1m +cluster +-\nnode\.heartbeat +3s +cluster +n1: 2s/);
  await settings('unset node.lease');
  expect((await settings('list --all')).out).toMatch(/node\.lease +30s +default/);
});

it('accepts a secret only from standard input, and never prints it', async () => {
  const secret = 'a secret of sufficient length';
  expect((await settings('set workers.http_secret=visible-to-others')).err).toContain('--stdin workers.http_secret');
  await settings('set --stdin workers.http_secret', `${secret}\n`);
  expect((await settings('list')).out).toMatch(/workers\.http_secret +\(hidden\)/);
});

it('explains an unknown key and an invalid value', async () => {
  expect((await settings('set node.leas=1m')).err).toContain('did you mean node.lease?');
  expect((await settings('set node.lease=1s')).err).toContain('node.lease must be a whole number of seconds');
});
