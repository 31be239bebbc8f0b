import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeEach, describe, expect, it } from 'vitest';
import { type Access, dropInFor, readUnitSandbox, refusalOfUnit } from './unit-sandbox';

const SHIPPED = fileURLToPath(new URL('../../../deploy', import.meta.url));

let etc: string;
beforeEach(async () => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-units-'));
  etc = root;
  return () => rm(root, { recursive: true, force: true });
});
const judge = async (path: string, access: Access, directories = [etc, SHIPPED]): Promise<string | null> => {
  const sandbox = await readUnitSandbox(directories);
  if (sandbox === null) throw new Error('no unit');
  return refusalOfUnit(sandbox, path, access);
};
const dropIn = async (name: string, text: string): Promise<void> => {
  await mkdir(join(etc, 'quorated.service.d'), { recursive: true });
  await writeFile(join(etc, 'quorated.service.d', name), text);
};

describe('the shipped unit', () => {
  it.each<[string, Access, string | null]>([
    ['/var/lib/quorate/backups', 'write', null],
    ['/var/backups/quorate', 'write', null],
    ['/etc/quorate/quorate.yaml', 'write', null],
    ['/var/backups', 'write', 'ProtectSystem=strict'],
    ['/media/backups', 'write', 'ProtectSystem=strict'],
    ['/media/isos', 'read', null],
    ['/home/isos', 'read', 'ProtectHome=yes'],
    ['/root/token', 'read', 'ProtectHome=yes'],
    ['/tmp/backups', 'write', 'PrivateTmp=yes'],
  ])('%s, to %s: %s', async (path, access, why) => {
    expect(await judge(path, access)).toBe(why);
  });

  it('lets the service do what a drop-in adds, and no more', async () => {
    const needs = [{ path: '/media/backups', access: 'write', why: 'ProtectSystem=strict' }] as const;
    expect(dropInFor(needs)).toBe('[Service]\nReadWritePaths=/media/backups');
    await dropIn('places.conf', dropInFor(needs));
    expect([await judge('/media/backups/today', 'write'), await judge('/media/backups2', 'write')]).toEqual([
      null,
      'ProtectSystem=strict',
    ]);
  });

  it('shows a hidden home only where all others stay hidden', async () => {
    const needs = [{ path: '/home/isos', access: 'read', why: 'ProtectHome=yes' }] as const;
    expect(dropInFor(needs)).toBe('[Service]\nProtectHome=tmpfs\nBindReadOnlyPaths=/home/isos');
    await dropIn('a.conf', '[Service]\nBindReadOnlyPaths=/home/isos\n');
    expect(await judge('/home/isos', 'read')).toBe('ProtectHome=yes');
    await dropIn('b.conf', dropInFor(needs));
    expect([await judge('/home/isos', 'read'), await judge('/home/other', 'read')]).toEqual([
      null,
      'ProtectHome=tmpfs',
    ]);
  });
});

it('a unit in /etc goes before the shipped one; an empty value takes back what was said', async () => {
  await writeFile(
    join(etc, 'quorated.service'),
    '[Service]\nProtectSystem=strict\nReadWritePaths=/a \\\n  /b\n[Install]\nReadWritePaths=/c\n',
  );
  expect([await judge('/a', 'write'), await judge('/b/x', 'write'), await judge('/c', 'write')]).toEqual([
    null,
    null,
    'ProtectSystem=strict',
  ]);
  await dropIn('x.conf', '[Service]\nProtectSystem=\n');
  expect(await judge('/c', 'write')).toBeNull();
});

it('is none where none is installed', async () => {
  expect(await readUnitSandbox([etc])).toBeNull();
});
