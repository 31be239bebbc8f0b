import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { expect, it, onTestFinished } from 'vitest';
import { openJournal } from '../modules/cluster-restore/restore/journal';
import { restoreOperation } from '../modules/cluster-restore/restore/testing/records';
import { readReachedRevision } from './recover-host';

it('readReachedRevision returns the first revision of a restore that was undone', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-reached-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  expect(await readReachedRevision(dataDir)).toBe(0n);
  const journal = await openJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
  await journal.begin(restoreOperation({ kind: 'undo', source: null, reachedRevision: '50' }));
  expect(await readReachedRevision(dataDir)).toBe(1_000_000_050n);
});
