/** Opens a recovery kit and cluster backups with the stock `age` program, as docs/guides/cluster-backups.md describes. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createFakeSnapshot, encodeToBuffer } from '@quorate/etcd/testing/snapshot-fixtures';
import { beforeEach, describe, expect, it } from 'vitest';
import { createClusterKey } from './cluster-key';
import { encryptKit } from './recovery-kit';
import { deriveSnapshotKey } from './snapshot-keys';
import { kitContent } from './testing/kit-content';

const hasAge = spawnSync('age', ['--version']).status === 0;

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-age-'));
  return () => rm(directory, { recursive: true, force: true });
});

describe.skipIf(!hasAge)('stock age (skipped where age is not installed)', { tags: ['extended'] }, () => {
  it('decrypts a recovery kit', { timeout: 60_000 }, async () => {
    const passphrase = 'schöne Grüße daheim';
    await writeFile(join(directory, 'kit.age'), await encryptKit(kitContent, { passphrase }));
    // age reads a passphrase only from a terminal, which `script` provides.
    execFileSync('script', ['--quiet', '--return', '--command', 'age --decrypt kit.age > kit.json', '/dev/null'], {
      cwd: directory,
      input: `${passphrase}\n`,
      timeout: 50_000,
    });
    expect(JSON.parse(await readFile(join(directory, 'kit.json'), 'utf8'))).toEqual(kitContent);
  });

  it.each(['gzip', 'none'] as const)('decrypts a backup with compression %s', { timeout: 60_000 }, async (compression) => {
    const plain = createFakeSnapshot(3_000_000);
    const key = deriveSnapshotKey(createClusterKey().key);
    const otherKey = deriveSnapshotKey(createClusterKey().key);
    await writeFile(join(directory, 'identities.txt'), `${otherKey.identity}\n${key.identity}\n`);
    await writeFile(join(directory, 'backup.db'), await encodeToBuffer(plain, { compression, key }));
    const command = 'age --decrypt --identity identities.txt backup.db | gzip --decompress --force > plain.db';
    execFileSync('bash', ['-o', 'pipefail', '-c', command], { cwd: directory });
    expect((await readFile(join(directory, 'plain.db'))).equals(plain)).toBe(true);
  });
});
