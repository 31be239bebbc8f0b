import { chmod, chown, mkdir, mkdtemp, realpath, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ConfigSchema } from '@quorate/core/config/schema';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { resolvePaths } from '../config/paths';
import { checkFilePermissions } from './file-permissions';

let base: string;
let warnings: unknown[];
beforeEach(async () => {
  base = await realpath(await mkdtemp(join(tmpdir(), 'quorate-modes-')));
  warnings = [];
});
afterEach(() => rm(base, { recursive: true }));

const createFile = async (path: string, mode: number): Promise<string> => {
  const file = join(base, path);
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  await writeFile(file, '');
  await chmod(file, mode);
  return file;
};
const readMode = async (path: string): Promise<string> => ((await stat(join(base, path))).mode & 0o7777).toString(8);
const check = (settings: object = {}, configFile: string | null = null) => {
  const config = ConfigSchema.parse({ data_dir: join(base, 'data'), ...settings });
  const logger = { warn: (fields: unknown) => void warnings.push(fields) };
  return checkFilePermissions(
    { config, paths: resolvePaths(config), configFile, backupDir: join(base, 'backups') },
    logger,
  );
};

describe('checkFilePermissions', () => {
  it('repairs the modes of keys, data and backups, and logs nothing on the next run', async () => {
    const secrets = [
      'data/ca/cluster-ca.key',
      'data/ca/cluster.key',
      'data/pki/peer.key',
      'data/etcd/member/snap/db',
      'data/setup-secret',
      'data/node/node.json',
    ];
    for (const path of [...secrets, 'backups/quorate-20260101T000000Z.db']) await createFile(path, 0o644);
    await createFile('data/ca/cluster-ca.crt', 0o666);
    for (const dir of ['data', 'data/etcd']) await chmod(join(base, dir), 0o755);
    expect(await check()).toEqual([]);
    expect(await Promise.all(secrets.map(readMode))).toEqual(secrets.map(() => '600'));
    const others = ['data', 'data/etcd', 'data/ca/cluster-ca.crt', 'backups/quorate-20260101T000000Z.db'];
    expect(await Promise.all(others.map(readMode))).toEqual(['700', '700', '644', '640']);
    await check();
    expect(warnings).toEqual([expect.objectContaining({ count: 10 })]);
  });

  it("keeps the user of one VM out of the other VMs' directories, but not out of its own", async () => {
    const parents = ['data/node/vms', 'data/node/boot-tests'];
    for (const parent of parents) {
      await createFile(`${parent}/vm/qemu.log`, 0o600);
      await chmod(join(base, parent), 0o755);
      await chmod(join(base, parent, 'vm'), 0o711);
    }
    expect(await check()).toEqual([]);
    expect(await Promise.all(parents.flatMap((parent) => [readMode(parent), readMode(`${parent}/vm`)]))).toEqual([
      '700',
      '711',
      '700',
      '711',
    ]);
  });

  it("does not change a shared data directory, but protects the daemon's subdirectories", async () => {
    await createFile('data/www/index.html', 0o644);
    await createFile('data/pki/peer.key', 0o600);
    for (const dir of ['data', 'data/www', 'data/pki']) await chmod(join(base, dir), 0o755);
    expect(await check()).toEqual([]);
    expect(await Promise.all(['data', 'data/www', 'data/pki'].map(readMode))).toEqual(['755', '755', '700']);
  });

  it('reports files that an administrator supplied, and targets of symbolic links, without changing them', async () => {
    const keyFile = await createFile('etc/tls key.pem', 0o644);
    const configFile = await createFile('etc/quorate.yaml', 0o666);
    await mkdir(join(base, 'data/ca'), { recursive: true, mode: 0o700 });
    await symlink(await createFile('etc/ca.key', 0o644), join(base, 'data/ca/cluster-ca.key'));
    const problems = await check(
      { listeners: { public: { tls: 'files', cert_file: keyFile, key_file: keyFile } } },
      configFile,
    );
    expect(problems.map(({ command }) => command)).toEqual([
      `chmod 0600 ${base}/data/ca/cluster-ca.key`,
      `chmod 0664 ${configFile}`,
      `chmod 0640 '${keyFile}'`,
    ]);
    expect(await Promise.all(['etc/tls key.pem', 'etc/ca.key'].map(readMode))).toEqual(['644', '644']);
  });

  it.runIf(process.getuid?.() === 0)(
    "preserves a non-root daemon's access to keys that root provides (requires root)",
    async () => {
      await mkdir(join(base, 'data/ca'), { recursive: true, mode: 0o700 });
      await symlink(await createFile('etc/cluster.key', 0o640), join(base, 'data/ca/cluster.key'));
      const key = join(base, 'data/ca/cluster-ca.key');
      await symlink(await createFile('etc/ca.key', 0o644), key);
      onTestFinished(() => void vi.restoreAllMocks());
      vi.spyOn(process, 'getuid').mockReturnValue(4321);
      vi.spyOn(process, 'getgid').mockReturnValue(4322);
      expect((await check()).map(({ command }) => command)).toEqual([`chgrp 4322 ${key} && chmod 0640 ${key}`]);
    },
  );

  it.runIf(process.getuid?.() === 0)(
    'reports a directory of another user once, with the command that fixes it (requires root)',
    async () => {
      const key = await createFile('data/pki/peer.key', 0o600);
      for (const path of [key, dirname(key)]) await chown(path, 4321, 4321);
      expect(await check()).toEqual([
        {
          path: dirname(key),
          problem: 'belongs to user 4321, but Quorate runs as user 0',
          command: `chown -R 0:0 ${dirname(key)}`,
        },
      ]);
      expect((await stat(key)).uid).toBe(4321);
    },
  );
});
