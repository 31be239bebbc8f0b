// Tests `quorate cluster shutdown` against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { exampleShutdown } from '@quorate/daemon/api/testing/fake-cluster-shutdown';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

let directory: string;
let fake: FakeServices;
let socket: AdminSocket;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  fake = fakeServices();
  const local = { restart: () => undefined, state: () => Promise.reject(new Error('unused')) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (line: string, options?: CommandOptions) =>
  runCommand(['--socket', path.join(directory, 's'), ...line.split(' ')], options);
const getShutdown = async () => JSON.parse((await quorate('cluster shutdown --show --json')).out).shutdown;
const reportLater = (overrides: Parameters<typeof exampleShutdown>[0]): void => {
  const get = async () => ({ shutdown: exampleShutdown(overrides) });
  fake = { ...fake, clusterShutdown: { ...fake.clusterShutdown, get } };
};

describe('quorate cluster shutdown', () => {
  it('starts nothing without a confirmation, a valid timeout, or --all under "host"', async () => {
    const { out } = await quorate('cluster shutdown --dry-run');
    expect(out).toMatch(/1\. .* 100: web1, web2\n2\. .* 10: db1\n3\. Power off the replicas: n1, n2\nWarning: Host n3/);
    expect((await quorate('cluster shutdown', { answer: 'no' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('cluster shutdown --yes --timeout 2h')).err).toContain('--timeout');
    expect((await quorate('host shutdown --yes')).err).toContain('--all');
    expect((await quorate('host shutdown n1 --all --yes')).status).not.toBe(0);
    expect((await quorate('cluster shutdown --cancel')).err).toContain('no cluster shutdown is in progress');
    expect(await getShutdown()).toBeNull();
  });

  it('starts and cancels a shutdown', async () => {
    expect((await quorate('host shutdown --all --no-wait', { answer: 'shutdown' })).status).toBe(0);
    expect((await quorate('cluster shutdown --cancel')).out).toContain('The shutdown was canceled.');
    expect(await getShutdown()).toMatchObject({ outcome: 'canceled' });
  });

  it('succeeds only if the replicas are being powered off', async () => {
    reportLater({ phase: 'stopping-replicas', forcedVms: ['web1'] });
    const { status, out } = await quorate('cluster shutdown --yes');
    expect([status, out]).toEqual([
      0,
      expect.stringMatching(/order 100.*\nPowering off the replicas.*\n.*in time: web1/),
    ]);
    reportLater({ phase: 'starting-vms', outcome: 'failed', failedVms: ['db1'] });
    expect((await quorate('cluster shutdown --yes')).err).toMatch(/CONFLICT.*could not be powered off: db1/s);
  });
});
