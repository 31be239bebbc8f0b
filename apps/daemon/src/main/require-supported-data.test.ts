import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { openRecoveryJournal } from '../modules/cluster-restore/recovery/journal';
import { requireSupportedData } from './require-supported-data';

const CLUSTER = { v: 1, clusterId: '0123456789abcdef', generation: 3 } as const;
const STATE = { v: 1, phase: 'undone', fromGeneration: 3, toGeneration: 4 };
const UNREVIEWED = { ...STATE, unreviewedUndo: { startedAtMs: 1, folder: '20260101T000000Z-g4' } };
const REQUEST = { v: 1, kind: 'undo', outcome: 'done', isReported: false };
const AWAITED = { ...CLUSTER, peers: [{ name: 'n1', reviewId: '00112233445566aa' }] };

const createDataDir = async (file: string, content: object): Promise<string> => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-undo-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  await mkdir(join(dataDir, 'recovery'));
  const member = { memberName: 'n0', peerUrl: 'https://n0:2380', joinId: null, hasServed: true };
  await writeIdentity(dataDir, { ...CLUSTER, ...member, generationSinceMs: 1 });
  await writeFile(join(dataDir, file), JSON.stringify(content));
  return dataDir;
};

describe('data in which version 0.5.0 has undone a quorum recovery', () => {
  it.each([
    ['was only requested', 'recovery/requests.json', { ...REQUEST, outcome: 'open' }],
    ['has partly moved the data', 'recovery/state.json', { ...STATE, phase: 'returning' }],
    ['has no review', 'recovery/state.json', UNREVIEWED],
    [
      'was passed to a later recovery',
      'recovery/state.json',
      { ...UNREVIEWED, phase: 'done', fromGeneration: 1, toGeneration: 3 },
    ],
    ['has not updated the VM records', 'recovery/requests.json', REQUEST],
    ['of another replica has no review', 'awaited-undos.json', AWAITED],
  ])('is rejected if the undo %s', async (_, file, content) => {
    await expect(requireSupportedData(await createDataDir(file, content))).rejects.toMatchObject({
      code: 'UPGRADE_UNSUPPORTED',
      message: expect.stringContaining('unfinished undo of a quorum recovery'),
    });
  });

  it.each([
    ['was reviewed', 'recovery/state.json', STATE],
    ['was audited', 'recovery/requests.json', { ...REQUEST, isReported: true }],
    ['belongs to an earlier generation', 'recovery/state.json', { ...UNREVIEWED, fromGeneration: 1 }],
    ['is no longer awaited', 'awaited-undos.json', { ...AWAITED, peers: [] }],
    ['was awaited in an earlier generation', 'awaited-undos.json', { ...AWAITED, generation: 1 }],
  ])('is accepted if the undo %s', async (_, file, content) => {
    const dataDir = await createDataDir(file, content);
    await requireSupportedData(dataDir);
    const journal = await openRecoveryJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
    expect(journal.current()).toBeNull();
  });
});
