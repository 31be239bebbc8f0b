// Tests how `quorate host disk` confirms an erase, against the daemon's admin socket with a fake service.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeHostDisks } from '@quorate/daemon/api/testing/fake-host-disks';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCommand } from './testing/run-command';

const run = async (command: string, answer?: string) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  const erased: unknown[] = [];
  const fake = fakeHostDisks();
  const createPool: typeof fake.createPool = (input, mutation) => {
    erased.push(...input.disks);
    return fake.createPool(input, mutation);
  };
  const wipe: typeof fake.wipe = (input, mutation) => {
    erased.push(input);
    return fake.wipe(input, mutation);
  };
  const replace: typeof fake.replace = (input, mutation) => {
    erased.push(input);
    return fake.replace(input, mutation);
  };
  const services = fakeServices({ hostDisks: { ...fake, createPool, wipe, replace } });
  const local = { restart: () => undefined, state: () => ({}) as never };
  const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  onTestFinished(() => socket.close({ graceMs: 100 }).then(() => rm(directory, { recursive: true })));
  await socket.listen(path.join(directory, 's'));
  const args = ['--socket', path.join(directory, 's'), 'host', 'disk', ...command.split(' ')];
  return { ...(await runCommand(args, answer === undefined ? {} : { answer })), erased };
};

describe('quorate host disk', () => {
  it('lists the disks with their fingerprints, and the mirrors', async () => {
    const { out } = await run('list n1');
    expect(out).toMatch(/SERIAL-C .*available, fingerprint c{32}/);
    expect(out).toMatch(/safe +mirror +mounted, mirror degraded/);
    expect(out).toContain('Disk SERIAL-B: unreadable sectors: 8.');
    expect(out).toContain('The system mirror is degraded: SERIAL-A (active), SERIAL-G (stale).');
  });

  it('adds a former system disk only to the system mirror', async () => {
    const { erased } = await run('replace n1 --system --disk SERIAL-G --discard-changes', 'SERIAL-G');
    const disk = { id: 'SERIAL-G', fingerprint: '7'.repeat(32) };
    expect(erased).toEqual([{ name: 'n1', pool: null, disk, discardChanges: true }]);
    expect((await run('replace n1 safe --disk SERIAL-G', 'SERIAL-G')).err).toContain('DISK_IN_USE');
  });

  it.each(['n1', 'n1 safe --system'])('replaces no disk if "%s" does not name one mirror', async (args) => {
    const { err, erased } = await run(`replace ${args} --disk SERIAL-C`, 'SERIAL-C');
    expect(err).toContain('either a storage pool or --system');
    expect(erased).toEqual([]);
  });

  it('shows the content of a disk, and erases that content after the user types the ID', async () => {
    const { err, erased } = await run('create-pool n1 fast --disk SERIAL-C', 'SERIAL-C');
    expect(err).toContain('ntfs "photos"');
    expect(erased).toEqual([{ id: 'SERIAL-C', fingerprint: 'c'.repeat(32) }]);
  });

  it('sends the fingerprint of a script instead of the current one', async () => {
    const { erased } = await run(`create-pool n1 fast --disk SERIAL-C@${'0'.repeat(32)} --yes`);
    expect(erased).toEqual([{ id: 'SERIAL-C', fingerprint: '0'.repeat(32) }]);
  });

  it('wipes old storage only after the user has also named its kind', async () => {
    expect((await run('list n1')).out).toContain('"quorate host disk wipe n1 --disk SERIAL-E --disk SERIAL-F"');
    const rejected = await run('wipe n1 --disk SERIAL-E', 'SERIAL-E');
    expect(rejected.questions[1]).toContain('Type "zfs" to destroy a ZFS pool');
    expect(rejected.erased).toEqual([]);
    const disks = [{ id: 'SERIAL-E', fingerprint: 'e'.repeat(32) }];
    const named = await run('wipe n1 --disk SERIAL-E --destroy zfs', 'SERIAL-E');
    expect(named.erased).toEqual([{ name: 'n1', disks, destroy: ['zfs'] }]);
    const scripted = await run(`wipe n1 --disk SERIAL-E@${'e'.repeat(32)} --yes`);
    expect(scripted.erased).toEqual([{ name: 'n1', disks, destroy: [] }]);
  });

  it.each([
    ['--disk SERIAL-E', 'SERIAL-E', 'DISK_IN_USE'],
    ['--disk SERIAL-C --yes', undefined, 'CONFIRMATION_REQUIRED'],
    ['--disk SERIAL-C --disk SERIAL-D', 'SERIAL-C', 'CONFIRMATION_REQUIRED'],
    ['--disk SERIAL-A', 'SERIAL-A', 'DISK_IN_USE'],
  ])('erases nothing with %s', async (options, answer, code) => {
    const { err, erased } = await run(`create-pool n1 fast ${options}`, answer);
    expect(err).toContain(code);
    expect(erased).toEqual([]);
  });
});
