// Evaluates the real unit file in `deploy/`, with a temporary directory in place of /etc/systemd/system.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, describe, expect, it } from 'vitest';
import { type Access, findBlockingSetting, formatDropIn, readUnitSandbox } from './unit-sandbox';

const SHIPPED_UNIT_DIR = fileURLToPath(new URL('../../../deploy', import.meta.url));

let etc: string;
beforeEach(async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-units-'));
  etc = root;
  return () => rm(root, { recursive: true, force: true });
});
const findBlocker = async (
  path: string,
  access: Access,
  directories = [etc, SHIPPED_UNIT_DIR],
): Promise<string | null> => {
  const sandbox = await readUnitSandbox(directories);
  if (sandbox === null) throw new Error('no unit');
  return findBlockingSetting(sandbox, path, access);
};
const writeDropIn = async (name: string, text: string): Promise<void> => {
  await mkdir(join(etc, 'quorated.service.d'), { recursive: true });
  await writeFile(join(etc, 'quorated.service.d', name), text);
};

describe('the shipped unit', () => {
  it.each<[string, Access, string | null]>([
    ['/var/lib/quorate/backups', 'write', null],
    ['/var/backups/quorate', 'write', null],
    ['/etc/quorate/quorate.yaml', 'write', null],
    ['/var/backups/quorate-etcd', 'write', null],
    ['/var', 'write', 'ProtectSystem=strict'],
    ['/media/backups', 'write', 'ProtectSystem=strict'],
    ['/media/isos', 'read', null],
    ['/home/isos', 'read', 'ProtectHome=yes'],
    ['/root/token', 'read', 'ProtectHome=yes'],
    ['/tmp/backups', 'write', 'PrivateTmp=yes'],
  ])('%s with %s access is blocked by: %s', async (path, access, expected) => {
    expect(await findBlocker(path, access)).toBe(expected);
  });

  it('allows only the path that a drop-in adds', async () => {
    const needs = [{ path: '/media/backups', access: 'write', setting: 'ProtectSystem=strict' }] as const;
    expect(formatDropIn(needs)).toBe('[Service]\nReadWritePaths=/media/backups');
    await writeDropIn('places.conf', formatDropIn(needs));
    expect([await findBlocker('/media/backups/today', 'write'), await findBlocker('/media/backups2', 'write')]).toEqual(
      [null, 'ProtectSystem=strict'],
    );
  });

  it('exposes a path under /home only with ProtectHome=tmpfs, and keeps other home directories hidden', async () => {
    const needs = [{ path: '/home/isos', access: 'read', setting: 'ProtectHome=yes' }] as const;
    expect(formatDropIn(needs)).toBe('[Service]\nProtectHome=tmpfs\nBindReadOnlyPaths=/home/isos');
    await writeDropIn('a.conf', '[Service]\nBindReadOnlyPaths=/home/isos\n');
    expect(await findBlocker('/home/isos', 'read')).toBe('ProtectHome=yes');
    await writeDropIn('b.conf', formatDropIn(needs));
    expect([await findBlocker('/home/isos', 'read'), await findBlocker('/home/other', 'read')]).toEqual([
      null,
      'ProtectHome=tmpfs',
    ]);
  });
});

it('prefers a unit in /etc to the shipped unit, and resets a setting on an empty value', async () => {
  await writeFile(
    join(etc, 'quorated.service'),
    '[Service]\nProtectSystem=strict\nReadWritePaths=/a \\\n  /b\n[Install]\nReadWritePaths=/c\n',
  );
  expect([
    await findBlocker('/a', 'write'),
    await findBlocker('/b/x', 'write'),
    await findBlocker('/c', 'write'),
  ]).toEqual([null, null, 'ProtectSystem=strict']);
  await writeDropIn('x.conf', '[Service]\nProtectSystem=\n');
  expect(await findBlocker('/c', 'write')).toBeNull();
});

it('returns null if no unit is installed', async () => {
  expect(await readUnitSandbox([etc])).toBeNull();
});
