import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openMemberLogPositions } from './member-log-positions';

describe('openMemberLogPositions', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'quorate-notes-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  it('returns the second newest reported index and persists it', async () => {
    const positions = await openMemberLogPositions(directory, 1);
    positions.record('a', 10n);
    expect(positions.get('a')).toBeNull();
    positions.record('a', 12n);
    positions.record('a', 12n);
    expect(positions.get('a')).toBe(10n);
    await positions.save();
    expect((await openMemberLogPositions(directory, 1)).get('a')).toBe(10n);
  });

  it('ignores a lower index from a restarted member, and forgets a member on request', async () => {
    const positions = await openMemberLogPositions(directory, 1);
    for (const index of [10n, 12n, 5n]) positions.record('a', index);
    expect(positions.get('a')).toBe(10n);
    positions.forget('a');
    expect(positions.get('a')).toBeNull();
  });

  it('keeps the positions until the data belongs to another etcd cluster', async () => {
    const positions = await openMemberLogPositions(directory, 1);
    for (const index of [10n, 12n]) positions.record('a', index);
    positions.setEtcdCluster(0xc1n);
    await positions.save();
    const reopened = await openMemberLogPositions(directory, 1);
    reopened.setEtcdCluster(0xc1n);
    expect(reopened.get('a')).toBe(10n);
    const restored = await openMemberLogPositions(directory, 1);
    restored.setEtcdCluster(0xc2n);
    expect(restored.get('a')).toBeNull();
  });

  it('ignores a file that is corrupt or belongs to another generation', async () => {
    const positions = await openMemberLogPositions(directory, 1);
    for (const index of [10n, 12n]) positions.record('a', index);
    await positions.save();
    expect((await openMemberLogPositions(directory, 2)).get('a')).toBeNull();
    await writeFile(join(directory, 'member-notes.json'), '{"v":1');
    expect((await openMemberLogPositions(directory, 1)).get('a')).toBeNull();
  });
});
