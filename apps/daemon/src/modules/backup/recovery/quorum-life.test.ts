import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { latestOutlived, openQuorumLife } from './quorum-life';

const SELF = { clusterId: 'a'.repeat(16), generation: 1 };
let dataDir: string;
let nowMs = 1_000_000;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-life-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const open = (of = SELF) => openQuorumLife({ dataDir, clock: { now: () => nowMs } }, of);
const pass = (ms: number) => {
  nowMs += ms;
  return nowMs;
};

it('knows when there was a quorum, over restarts; an election is no end of it, a longer silence is', async () => {
  const life = await open();
  const began = nowMs;
  life.note(true);
  pass(5_000);
  life.note(false);
  const election = pass(2_000);
  life.note(true);
  const lost = pass(30_000);
  const back = pass(30_000);
  life.note(true);
  await life.save();
  const later = await open();
  expect([began - 1, began, election, lost, back].map(later.livedAt)).toEqual([false, true, true, false, true]);
  expect(later.lives()).toBe(false);
});

it('remembers which later generations it outlived as long as it is of the same one, and nothing of another cluster', async () => {
  const life = await open();
  life.note(true);
  const later = { generation: 3, sinceMs: 5 };
  await life.addOutlived(later);
  expect([(await open()).outlived(), await latestOutlived(dataDir)]).toEqual([[later], 3]);
  expect((await open({ ...SELF, generation: 2 })).outlived()).toEqual([]);
  expect((await open({ ...SELF, generation: 2 })).livedAt(nowMs)).toBe(true);
  expect((await open({ ...SELF, clusterId: 'b'.repeat(16) })).livedAt(nowMs)).toBe(false);
});

it('begins anew with a file that nobody can read', async () => {
  await writeFile(join(dataDir, 'quorum-life.json'), '{"v":1,');
  expect((await open()).livedAt(nowMs)).toBe(false);
});
