// Tests `quorate restore` against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { lostStateReview, RESTORE_ID, restoreStatus } from '@quorate/daemon/api/testing/fake-restore';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, expect, it } from 'vitest';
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

it('"quorate restore undo" requires the restore ID as confirmation and follows the undo until it finishes', async () => {
  const id = 'ffeeddccbbaa0011';
  const replicas = [{ name: 'n1', isReachable: true, phase: 'done' as const }];
  fake = {
    ...fake,
    restore: {
      ...fake.restore,
      status: async () => ({ restore: restoreStatus({ kind: 'undo', replicas }), refused: null, review: null }),
    },
  };
  const undo = (options?: CommandOptions) =>
    runCommand(['--socket', path.join(directory, 's'), 'restore', 'undo', id], options);
  const undoRequests = () => fake.calls.filter(({ name }) => name === 'restoreUndo').map(({ args }) => args[0]);
  expect((await undo()).err).toContain('CONFIRMATION_REQUIRED');
  expect(undoRequests()).toEqual([]);
  const { status, out } = await undo({ answer: id });
  expect([status, undoRequests()]).toEqual([0, [{ id, confirm: id }]]);
  expect(out).toContain(RESTORE_ID);
  expect(out).toContain('network lab: changed [OPENS ACCESS]\n    Removes the rule "deny 10.0.0.5".');
});

it('"quorate restore accept" shows the pending changes and requires the ID as confirmation', async () => {
  const review = lostStateReview();
  fake = { ...fake, restore: { ...fake.restore, status: async () => ({ restore: null, refused: null, review }) } };
  const run = (verb: string, options?: CommandOptions) =>
    runCommand(['--socket', path.join(directory, 's'), 'restore', verb], options);
  const acceptances = () => fake.calls.filter(({ name }) => name === 'restoreAccept').map(({ args }) => args[0]);
  expect((await run('status')).out).toMatch(/The state after the backup is lost.*quorate restore accept 0011/s);
  expect([(await run('accept')).err, acceptances()]).toEqual([expect.stringContaining('CONFIRMATION_REQUIRED'), []]);
  const { status, out } = await run('accept', { answer: review.id });
  expect([status, acceptances()]).toEqual([0, [review.id]]);
  expect(out).toContain('api-token ci (0123456789abcdef): stays revoked');
});
