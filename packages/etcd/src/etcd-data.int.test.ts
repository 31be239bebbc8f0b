import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { databaseFilePath, readEtcdData } from './etcd-data';
import { bytes } from './testing/bytes';
import { startTestEtcd, type TestEtcd } from './testing/start-test-etcd';

let etcd: TestEtcd;
let directory: string;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.21.63' });
  directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
});
afterAll(async () => {
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

const runningMinorVersion = async () => (await etcd.client.status()).version.split('.').slice(0, 2).join('.');

describe('readEtcdData', () => {
  it('reads the database while etcd is writing to it', async () => {
    const writes = Promise.all(
      Array.from({ length: 200 }, (_, index) =>
        etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `k${index}`, value: bytes('x'.repeat(2_000)) }] }),
      ),
    );
    for (let attempt = 0; attempt < 20; attempt += 1)
      expect((await readEtcdData(etcd.flags.dataDir))?.flaws).toEqual([]);
    await writes;
    const minor = await runningMinorVersion();
    await expect.poll(async () => (await readEtcdData(etcd.flags.dataDir))?.clusterVersion).toBe(minor);
  });

  it('returns null if there is no database', async () => {
    expect(await readEtcdData(join(directory, 'nowhere'))).toBeNull();
  });

  it('throws DATA_DIR_CORRUPT for a corrupt database', async () => {
    const file = databaseFilePath(join(directory, 'corrupt'));
    await mkdir(dirname(file), { recursive: true });
    await writeFile(file, Buffer.alloc(32_768, 0x5a));
    await expect(readEtcdData(join(directory, 'corrupt'))).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
