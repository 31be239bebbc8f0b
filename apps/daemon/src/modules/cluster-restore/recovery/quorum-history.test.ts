import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openQuorumHistory, readLatestOutlivedGeneration } from './quorum-history';

const SELF = { clusterId: 'a'.repeat(16), generation: 1 };
let dataDir: string;
let nowMs = 1_000_000;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-life-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const open = (identity = SELF) => openQuorumHistory({ dataDir, clock: { now: () => nowMs } }, identity);
const advance = (ms: number) => {
  nowMs += ms;
  return nowMs;
};

it('remembers periods with quorum across restarts, and ignores a short election but not a longer outage', async () => {
  const history = await open();
  const start = nowMs;
  history.note(true);
  advance(5_000);
  history.note(false);
  const election = advance(2_000);
  history.note(true);
  const lost = advance(30_000);
  const regained = advance(30_000);
  history.note(true);
  await history.save();
  const later = await open();
  expect([start - 1, start, election, lost, regained].map(later.hadQuorumAt)).toEqual([false, true, true, false, true]);
  expect(later.hasQuorum()).toBe(false);
});

it('counts the time since the last observation of a quorum, unless the quorum is lost or was not observed', async () => {
  const history = await open();
  history.note(true);
  const restored = advance(2_000);
  advance(2_000);
  expect(history.hadQuorumAt(restored)).toBe(true);
  advance(60_000);
  expect(history.hadQuorumAt(restored)).toBe(false);

  history.note(true);
  const recovered = advance(2_000);
  history.note(false);
  expect(history.hadQuorumAt(recovered)).toBe(false);
});

it('keeps outlived generations only within the same generation, and discards the history of another cluster', async () => {
  const history = await open();
  history.note(true);
  const later = { generation: 3, sinceMs: 5 };
  await history.addOutlived(later);
  expect([(await open()).outlived(), await readLatestOutlivedGeneration(dataDir)]).toEqual([[later], 3]);
  expect((await open({ ...SELF, generation: 2 })).outlived()).toEqual([]);
  expect((await open({ ...SELF, generation: 2 })).hadQuorumAt(nowMs)).toBe(true);
  expect((await open({ ...SELF, clusterId: 'b'.repeat(16) })).hadQuorumAt(nowMs)).toBe(false);
});

it('starts with an empty history if the file is invalid', async () => {
  await writeFile(join(dataDir, 'quorum-history.json'), '{"v":1,');
  expect((await open()).hadQuorumAt(nowMs)).toBe(false);
});
