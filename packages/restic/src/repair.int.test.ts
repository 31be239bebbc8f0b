import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { MIB } from '@quorate/core/units';
import { untilAborted } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { describe, expect, it, vi } from 'vitest';
import { type Backend, listIds, toRelativePath } from './backend';
import { CHUNK_BYTES } from './disk-chunks';
import { withLock } from './lock';
import { withOutageRetries } from './outage-retry';
import { repairIndex } from './repair-index';
import type { Repository } from './repository';
import { forgetSnapshots } from './snapshots';
import { readPackGroups, surveySnapshots } from './survey';
import { backUp, createTestRepository } from './testing/test-repository';
import { removeUnusedPacks } from './unused-packs';

const ALL_GROUPS = { firstGroup: 200, groupCount: 256, maxBytes: 2 ** 40 };
const outage = new AppError('OBJECT_STORE_UNREACHABLE', { message: 'status 503' });

const flipBit = (path: string): void =>
  writeFileSync(
    path,
    readFileSync(path).map((byte, index) => (index === 100 ? byte ^ 1 : byte)),
  );

/** Creates a repository with one backup of four chunks. */
const setUp = async () => {
  const repository = await createTestRepository();
  const disk = randomBytes(4 * CHUNK_BYTES);
  const first = await backUp(repository, disk);
  const packs = (await repository.backend.list('data', repository.signal)).sort((a, b) => a.size - b.size);
  const [treePack = '', dataPack = ''] = packs.map(({ name }) => name);
  const getPackPath = (name: string): string => join(repository.path, toRelativePath({ type: 'data', name }));
  const indexPath = join(repository.path, 'index', readdirSync(join(repository.path, 'index'))[0] ?? '');
  const survey = (snapshots = [first], readFiles: { name: string; sizeBytes: number }[] = []) =>
    surveySnapshots(repository, { snapshots: snapshots.map((entry) => ({ ...entry, readFiles })), corruptPackIds: [] });
  const lost = (reason: string) => [{ snapshotId: first.snapshotId, reason }];
  return { repository, disk, first, treePack, dataPack, getPackPath, indexPath, survey, lost };
};

/** Returns a clock on which retries take no real time, and on which a lock is never refreshed. */
const createSkippingClock = (): Clock => {
  let skippedMs = 0;
  return {
    now: Date.now,
    monotonic: () => skippedMs,
    sleep: async (ms, signal) => {
      if (ms > 10_000) return untilAborted(signal);
      signal.throwIfAborted();
      skippedMs += ms;
    },
  };
};

/** Makes the uploads of packs fail until `untilMs` on the repository's clock. */
const withOutage = (repository: Repository, untilMs: number): Repository => {
  const clock = createSkippingClock();
  const save: Backend['save'] = (file, content, signal) =>
    file.type === 'data' && clock.monotonic() < untilMs
      ? Promise.reject(outage)
      : repository.backend.save(file, content, signal);
  return { ...repository, clock, backend: { ...repository.backend, save } };
};

describe('the repair of a repository', () => {
  it('names only the backups that need a corrupt chunk, and a later backup heals them', async () => {
    const { repository, disk, first, dataPack, getPackPath, survey, lost } = await setUp();
    // The three chunks that a writer reads concurrently can be stored in any order.
    const unaffected = await backUp(repository, disk.subarray(3 * CHUNK_BYTES));
    const path = getPackPath(dataPack);
    writeFileSync(path, readFileSync(path).fill(0, 5_000, 5_016));
    const readFiles = [{ name: 'disk0.raw', sizeBytes: disk.length }];
    expect((await survey([first], readFiles)).losses).toEqual(lost('unreadable-data'));
    const { corruptPackIds, groupCount } = await readPackGroups(repository, ALL_GROUPS);
    expect({ corruptPackIds, groupCount }).toEqual({ corruptPackIds: [dataPack], groupCount: 256 });

    // Another backup is running.
    const repair = await withLock(repository, 'shared', () => repairIndex(repository, corruptPackIds));
    expect(repair).toEqual({ droppedPacks: 1, corruptIndexFiles: 0, addedPacks: 0 });
    expect(await repairIndex(repository, corruptPackIds)).toMatchObject({ droppedPacks: 0, addedPacks: 0 });
    expect(await survey([first, unaffected])).toMatchObject({ losses: lost('missing-data'), hasFaults: false });
    const second = await backUp(repository, disk, { parent: { ...first, changed: [] } });
    expect(second.readBytes).toBe(CHUNK_BYTES);
    expect((await survey([first, second], readFiles)).losses).toEqual([]);
  });

  it.each([
    { fault: 'missing', apply: rmSync, corruptIndexFiles: 0 },
    { fault: 'corrupt', apply: flipBit, corruptIndexFiles: 1 },
  ])('recreates a $fault index file', async ({ apply, corruptIndexFiles }) => {
    const { repository, disk, first, indexPath, survey, lost } = await setUp();
    apply(indexPath);
    expect(await survey()).toMatchObject({ losses: lost('missing-data'), hasFaults: corruptIndexFiles > 0 });
    expect(await repairIndex(repository, [])).toEqual({ droppedPacks: 0, corruptIndexFiles, addedPacks: 2 });
    const readFiles = [{ name: 'disk0.raw', sizeBytes: disk.length }];
    expect(await survey([first], readFiles)).toMatchObject({ losses: [], hasFaults: false });
  });

  it('finds a corrupt tree and a missing snapshot, and the next backup is complete', async () => {
    const { repository, disk, first, treePack, getPackPath, survey, lost } = await setUp();
    flipBit(getPackPath(treePack));
    expect(await survey()).toEqual({ losses: lost('missing-data'), hasFaults: true, suspectPackIds: [treePack] });
    const parent = { ...first, changed: [] };
    await expect(backUp(repository, disk, { parent })).rejects.toMatchObject({ data: { packIds: [treePack] } });
    await repairIndex(repository, [treePack]);
    const second = await backUp(repository, disk, { parent });
    rmSync(join(repository.path, 'snapshots', first.snapshotId));
    expect((await survey([first, second])).losses).toEqual(lost('missing-snapshot'));
  });

  it('frees unused packs next to an incomplete snapshot, which can still be healed', async () => {
    const { repository, disk, first, dataPack, getPackPath, survey } = await setUp();
    await forgetSnapshots(repository, [(await backUp(repository, randomBytes(MIB))).snapshotId]);
    writeFileSync(getPackPath(dataPack), readFileSync(getPackPath(dataPack)).fill(0, 5_000, 5_016));
    await repairIndex(repository, [dataPack]);
    expect((await removeUnusedPacks(repository, [first.snapshotId])).freedBytes).toBeGreaterThan(MIB);
    const second = await backUp(repository, disk, { parent: { ...first, changed: [] } });
    expect(second.readBytes).toBe(CHUNK_BYTES);
    expect(await survey([first, second])).toMatchObject({ losses: [], hasFaults: false });
  });

  it('frees the data below an unreadable tree only if the snapshot is known to be corrupt', async () => {
    const { repository, first, treePack, getPackPath } = await setUp();
    flipBit(getPackPath(treePack));
    await expect(removeUnusedPacks(repository, [])).rejects.toMatchObject({ code: 'REPOSITORY_CORRUPT' });
    expect((await removeUnusedPacks(repository, [first.snapshotId])).freedBytes).toBeGreaterThan(MIB);
  });

  it('does not take an unmounted destination for lost data', async () => {
    const { repository, first } = await setUp();
    const list: Backend['list'] = (type, signal) => {
      if (type === 'index' && existsSync(repository.path)) renameSync(repository.path, `${repository.path}-away`);
      return repository.backend.list(type, signal);
    };
    const unmounted = { ...repository, backend: { ...repository.backend, list } };
    const snapshots = [{ ...first, readFiles: [] }];
    await expect(surveySnapshots(unmounted, { snapshots, corruptPackIds: [] })).rejects.toMatchObject({
      code: 'REPOSITORY_UNUSABLE',
    });
    await expect(readPackGroups(unmounted, ALL_GROUPS)).rejects.toMatchObject({ code: 'REPOSITORY_UNUSABLE' });
  });

  it('lets a backup reuse the packs of an attempt that wrote no index', async () => {
    const repository = await createTestRepository();
    const disk = randomBytes(MIB);
    const save: Backend['save'] = (file, content, signal) =>
      file.type === 'index' ? Promise.reject(outage) : repository.backend.save(file, content, signal);
    await expect(backUp({ ...repository, backend: { ...repository.backend, save } }, disk)).rejects.toBe(outage);
    await repairIndex(repository, []);
    expect((await backUp(repository, disk)).addedBytes).toBeLessThan(CHUNK_BYTES);
  });
});

describe('a backup during an outage', () => {
  it('continues after ten minutes, and reports that it waits', async () => {
    const repository = withOutage(await createTestRepository(), 10 * 60_000);
    const onOutage = vi.fn();
    const backup = await withOutageRetries(repository, onOutage, (retrying) => backUp(retrying, randomBytes(MIB)));
    expect(await listIds(repository.backend, 'snapshots', repository.signal)).toEqual([backup.snapshotId]);
    expect([onOutage.mock.calls[0], onOutage.mock.lastCall]).toEqual([[outage], [null]]);
  });

  it('fails permanently after 15 minutes', async () => {
    const repository = withOutage(await createTestRepository(), Infinity);
    const backup = withOutageRetries(repository, undefined, (retrying) => backUp(retrying, randomBytes(100)));
    await expect(backup).rejects.toMatchObject({ code: outage.code, data: { isFinal: true } });
  });

  it('can be canceled while it waits', async () => {
    const controller = new AbortController();
    const repository = { ...withOutage(await createTestRepository(), Infinity), signal: controller.signal };
    const cancel = () => controller.abort(new Error('canceled'));
    const backup = withOutageRetries(repository, cancel, (retrying) => backUp(retrying, randomBytes(100)));
    await expect(backup).rejects.toThrow('canceled');
    expect(repository.clock.monotonic()).toBe(0);
  });
});
