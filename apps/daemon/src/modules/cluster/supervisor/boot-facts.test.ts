import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { observeBoot } from './boot-facts';
import { type Identity, readIdentity, writeIdentity } from './identity';

const IDENTITY: Identity = {
  v: 1,
  clusterId: '0123456789abcdef',
  memberName: 'n1',
  generation: 2,
  generationSinceMs: 1_000,
  peerUrl: 'https://127.0.24.200:2380',
  joinId: null,
  hasServed: true,
  servedBy: null,
};

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-boot-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const observe = () =>
  observeBoot({
    mode: 'single',
    configuredName: 'n1',
    dataDir,
    etcdDir: join(dataDir, 'etcd'),
    caCertFile: join(dataDir, 'ca.crt'),
    caKeyFile: join(dataDir, 'ca.key'),
    clusterKeyFile: join(dataDir, 'cluster.key'),
    pendingJoin: null,
  });

describe('observeBoot', () => {
  it('finds nothing on an empty host and creates no files', async () => {
    expect(await observe()).toMatchObject({
      hasWal: false,
      identity: null,
      hasCaCert: false,
      hasCaKey: false,
      hasClusterKey: false,
    });
    expect(await readdir(dataDir)).toEqual([]);
  });

  it.each(['etcd', 'ca.key'])('does not take %s for missing when it cannot be read', async (name) => {
    // A link to itself fails for every user, also for root.
    await symlink(name, join(dataDir, name));
    await expect(observe()).rejects.toMatchObject({ code: 'ELOOP' });
  });

  it('finds the identity, the etcd data, the CA and the cluster key', async () => {
    await writeIdentity(dataDir, IDENTITY);
    await mkdir(join(dataDir, 'etcd', 'member', 'wal'), { recursive: true });
    await writeFile(join(dataDir, 'etcd', 'member', 'wal', '0000000000000000-0000000000000000.wal'), '');
    await writeFile(join(dataDir, 'ca.crt'), '');
    await writeFile(join(dataDir, 'ca.key'), '');
    await writeFile(join(dataDir, 'cluster.key'), '');
    expect(await observe()).toMatchObject({
      hasWal: true,
      identity: IDENTITY,
      hasCaCert: true,
      hasCaKey: true,
      hasClusterKey: true,
    });
  });

  it('does not treat temporary files as a write-ahead log', async () => {
    await mkdir(join(dataDir, 'etcd', 'member', 'wal.tmp'), { recursive: true });
    await mkdir(join(dataDir, 'etcd', 'member', 'wal'), { recursive: true });
    await writeFile(join(dataDir, 'etcd', 'member', 'wal', '0.tmp'), '');
    expect((await observe()).hasWal).toBe(false);
  });
});

describe('identity.json', () => {
  it('returns the identity that was written', async () => {
    expect(await readIdentity(dataDir)).toBeNull();
    await writeIdentity(dataDir, IDENTITY);
    expect(await readIdentity(dataDir)).toEqual(IDENTITY);
  });

  it.each([
    ['is not JSON', '{'],
    ['has an unknown version', '{"v":2}'],
    ['has an invalid member name', JSON.stringify({ ...IDENTITY, memberName: '-' })],
  ])('fails with DATA_DIR_CORRUPT instead of starting a new member if the file %s', async (_title, text) => {
    await writeFile(join(dataDir, 'identity.json'), text);
    await expect(observe()).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      data: { file: join(dataDir, 'identity.json') },
    });
  });
});
