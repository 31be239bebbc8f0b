/** Opens a recovery kit and cluster backups with the stock `age` program, by running the commands in the guides. */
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

const PASSPHRASE = 'schöne Grüße daheim';
const hasPrograms = ['age', 'jq'].every((program) => spawnSync(program, ['--version']).status === 0);
const key = deriveSnapshotKey(createClusterKey().key);
const backupIdentities = [deriveSnapshotKey(createClusterKey().key).identity, key.identity];

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-age-'));
  const kit = await encryptKit({ ...kitContent, backupIdentities }, { passphrase: PASSPHRASE, workFactor: 14 });
  await writeFile(join(directory, 'kit.age'), kit);
  return () => rm(directory, { recursive: true, force: true });
});

/** Runs the guide's code block that calls age. age reads a passphrase only from a terminal, which `script` provides. */
const runGuide = async (name: string): Promise<void> => {
  const guide = await readFile(new URL(`../../../docs/guides/${name}`, import.meta.url), 'utf8');
  const block = guide.split(/```(?:sh)?/).find((text) => text.includes('\nage --decrypt')) ?? 'false';
  await writeFile(join(directory, 'guide.sh'), block);
  const args = ['--quiet', '--return', '--command', 'bash -e -o pipefail guide.sh', '/dev/null'];
  execFileSync('script', args, { cwd: directory, input: `${PASSPHRASE}\n`, timeout: 50_000 });
};

describe.skipIf(!hasPrograms)('stock age (skipped without age or jq)', { tags: ['extended'], timeout: 60_000 }, () => {
  it('extracts the keys from a recovery kit', async () => {
    await runGuide('off-site-backups.md');
    const files = ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'];
    const texts = await Promise.all(files.map((name) => readFile(join(directory, name), 'utf8')));
    expect(texts).toEqual([kitContent.caCert, kitContent.caKey, kitContent.clusterKey].map((text) => `${text}\n`));
  });

  it.each(['gzip', 'none'] as const)('decrypts a backup with compression %s', async (compression) => {
    const plain = createFakeSnapshot(3_000_000);
    await writeFile(join(directory, 'quorate-20260606T031500Z.db'), await encodeToBuffer(plain, { compression, key }));
    await runGuide('cluster-backups.md');
    expect((await readFile(join(directory, 'plain.db'))).equals(plain)).toBe(true);
  });
});
