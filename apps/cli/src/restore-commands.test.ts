// Tests `quorate cluster restore` against the daemon's admin socket with fake services.

import { lostStateReview, RESTORE_ID, restoreStatus } from '@quorate/daemon/api/testing/fake-restore';
import { expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

const daemon = useFakeDaemon();

it('"quorate cluster restore undo" requires the restore ID as confirmation and follows the undo until it finishes', async () => {
  const id = 'ffeeddccbbaa0011';
  const replicas = [{ name: 'n1', isReachable: true, phase: 'done' as const }];
  daemon.fake = {
    ...daemon.fake,
    restore: {
      ...daemon.fake.restore,
      status: async () => ({ restore: restoreStatus({ kind: 'undo', replicas }), refused: null, review: null }),
    },
  };
  const undo = (options?: CommandOptions) => daemon.run(['cluster', 'restore', 'undo', id], options);
  const undoRequests = () => daemon.fake.calls.filter(({ name }) => name === 'restoreUndo').map(({ args }) => args[0]);
  expect((await undo()).err).toContain('CONFIRMATION_REQUIRED');
  expect(undoRequests()).toEqual([]);
  const { status, out } = await undo({ answer: id });
  expect([status, undoRequests()]).toEqual([0, [{ id, confirm: id }]]);
  expect(out).toContain(RESTORE_ID);
  expect(out).toContain('compute/networks/lab: differs from the backup [DECIDE]\n    rules.deny is');
});

it('"quorate cluster restore accept" shows the pending changes and requires the ID as confirmation', async () => {
  const review = lostStateReview();
  daemon.fake = {
    ...daemon.fake,
    restore: { ...daemon.fake.restore, status: async () => ({ restore: null, refused: null, review }) },
  };
  const run = (verb: string, options?: CommandOptions) => daemon.run(['restore', verb], options);
  const acceptances = () => daemon.fake.calls.filter(({ name }) => name === 'restoreAccept').map(({ args }) => args[0]);
  expect((await run('status')).out).toMatch(/The state after the backup is lost.*quorate cluster restore accept/s);
  expect([(await run('accept')).err, acceptances()]).toEqual([expect.stringContaining('CONFIRMATION_REQUIRED'), []]);
  const { status, out } = await run('accept', { answer: review.id });
  expect([status, acceptances()]).toEqual([0, [review.id]]);
  expect(out).toContain('access/api-tokens ci (0123456789abcdef): stays revoked');
});
