// Tests `quorate cluster rejoin` against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Rejoin } from '@quorate/core/api/rejoins';
import { AppError } from '@quorate/core/errors/app-error';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { rejoin } from '@quorate/daemon/api/testing/fake-rejoins';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

let directory: string;
let fake: FakeServices;
let rejoinRequests: Rejoin[];
let socket: AdminSocket;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  rejoinRequests = [rejoin(), rejoin({ name: 'n4', reason: 'fenced', state: 'refused', by: 'ada' })];
  const services = fakeServices();
  const decide: FakeServices['rejoins']['decide'] = async (name, decision, signal) => {
    if (!rejoinRequests.some((request) => request.name === name))
      throw new AppError('NOT_FOUND', { message: `no replica ${name} asks to come back` });
    return services.rejoins.decide(name, decision, signal);
  };
  fake = { ...services, rejoins: { list: async () => rejoinRequests, decide } };
  const local = { restart: () => undefined, state: () => ({}) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (...args: readonly string[]) =>
  runCommand(['--socket', path.join(directory, 's'), 'cluster', 'rejoin', ...args]);

describe('quorate cluster rejoin', () => {
  it('lists the rejoin requests with their reasons and states', async () => {
    const { out } = await quorate('list');
    expect(out).toMatch(/n3 +removed +1 +waiting +2026[^\n]*\nn4 +outdated generation +1 +denied by ada/);
    expect(JSON.parse((await quorate('list', '--json')).out)).toEqual({ rejoins: rejoinRequests });
    rejoinRequests = [];
    expect((await quorate('list')).out).toBe('No rejoin requests found.\n');
  });

  it('approves and denies requests by replica name, and records who decided', async () => {
    expect((await quorate('approve', 'n3')).out).toContain('Approved the rejoin request from n3');
    expect((await quorate('deny', 'n4')).out).toBe('Denied the rejoin request from n4.\n');
    const by = 'local administrator';
    expect(fake.calls).toEqual([
      { name: 'decideRejoin', args: ['n3', { state: 'approved', by }] },
      { name: 'decideRejoin', args: ['n4', { state: 'refused', by }] },
    ]);
    expect(await quorate('approve', 'n9')).toMatchObject({ status: 65, err: expect.stringContaining('no replica n9') });
  });
});
