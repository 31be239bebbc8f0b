import { systemClock } from '@quorate/kit/clock';
import { expect, it } from 'vitest';
import { createSpec } from '../testing/test-node';
import { createCopyTurns, createRestoreState, isWaitingForBackup } from './restore-state';

it("blames QEMU's silence on the backup only while the backup is missing, slow or just back", async () => {
  let nowMs = 0;
  const clock = { ...systemClock, monotonic: () => nowMs };
  const restore = createRestoreState(() => ({ clock, onStatusChange: () => undefined }));
  const spec = createSpec({ restore: { id: 'r', backup: 'b', slots: [0] } }, 'local');
  const vm = { transientState: 'unresponsive', record: { spec }, restore };
  expect(isWaitingForBackup(vm)).toBe(true);
  expect(isWaitingForBackup({ ...vm, transientState: null })).toBe(false);
  expect(isWaitingForBackup({ ...vm, record: { spec: createSpec({}, 'local') } })).toBe(false);

  restore.servedId = 'r';
  const read = restore.waits.track(Promise.resolve());
  nowMs += 60_000;
  expect(isWaitingForBackup(vm)).toBe(true);
  await read;
  nowMs += 16_000;
  expect(isWaitingForBackup(vm)).toBe(true);
  nowMs += 60_000;
  expect(isWaitingForBackup(vm)).toBe(false);

  restore.servedId = null;
  restore.completeId = 'r';
  expect(isWaitingForBackup(vm)).toBe(false);
});

it('lets four VMs copy at a time, and another one when a turn is released', () => {
  const turns = createCopyTurns();
  expect(['a', 'b', 'c', 'd', 'e', 'a'].map(turns.take)).toEqual([true, true, true, true, false, true]);
  turns.release('b');
  expect(['e', 'b'].map(turns.take)).toEqual([true, false]);
});

it('reports a corrupt restore as failed until the copy passes the place where it stopped', () => {
  const restore = createRestoreState(() => ({ clock: systemClock, onStatusChange: () => undefined }));
  const spec = createSpec({ restore: { id: 'r', backup: 'b', slots: [0] } }, 'local');
  // The guest finds the corrupt data before the copy does.
  restore.update(spec, { state: 'failed', detail: 'a blob is missing' });
  restore.advance(spec, 40);
  restore.recordStoppedCopy(spec);
  restore.advance(spec, 40);
  expect(restore.getReport(spec)).toEqual({ id: 'r', state: 'failed', percent: 40, detail: 'a blob is missing' });

  restore.advance(spec, 41);
  expect(restore.getReport(spec)).toEqual({ id: 'r', state: 'copying', percent: 41, detail: null });

  restore.update(spec, { state: 'failed', detail: 'another blob is missing' });
  restore.advance(spec, 60);
  expect(restore.getReport(spec)?.state).toBe('failed');
});
