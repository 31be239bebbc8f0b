// Starts an in-process replica on data that has been edited to look as if an older release had written it.

import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { requireSupportedData } from './require-supported-data';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
beforeEach(async () => {
  replica = await createLocalReplica('127.0.24.239', 'n0');
});
afterEach(() => replica.remove());

/** Returns the time of the last change of the data directory and of everything in it. */
const readChangeTimes = async () => {
  const files = ['.', ...(await readdir(replica.dataDir, { recursive: true })).sort()];
  return Promise.all(files.map(async (file) => [file, (await stat(join(replica.dataDir, file))).ctimeMs]));
};

it('rejects the data of an older replica, and leaves the data unchanged', async () => {
  await (await replica.serve()).stop();
  const file = join(replica.dataDir, 'identity.json');
  const identity = JSON.parse(await readFile(file, 'utf8'));
  expect(identity.quorateVersion).toBe(QUORATE_VERSION);
  await writeFile(file, JSON.stringify({ ...identity, quorateVersion: '0.4.0' }));
  const before = await readChangeTimes();
  expect(await replica.start().end).toMatchObject({
    code: 'UPGRADE_UNSUPPORTED',
    message: expect.stringContaining('was written by Quorate 0.4.0'),
  });
  expect(await readChangeTimes()).toEqual(before);
});

it('rejects the data of an older node, which records no version', async () => {
  await mkdir(join(replica.dataDir, 'node'), { recursive: true });
  await writeFile(join(replica.dataDir, 'node/node.json'), JSON.stringify({ v: 1, clusterId: '0123456789abcdef' }));
  await expect(requireSupportedData(replica.dataDir)).rejects.toMatchObject({ code: 'UPGRADE_UNSUPPORTED' });
});
