// Tests the verification of backups on one node, with real QEMU processes and the real restic.
// @module-tag extended

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { BACKUP_FILES, backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { firmwareCalls } from '@quorate/core/vms/firmware';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { hasOvmf, hasSwtpm, writeUefiGuest } from '@quorate/qemu/testing/firmware';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { installedRestic } from '@quorate/restic/testing/installed';
import { describe, expect, it } from 'vitest';
import { openBackupNode, testVolume } from '../testing/backup-node';
import { findQemusUnder } from '../testing/test-node';

const TEST_VM = { cpus: 1, memoryBytes: 16 * MIB, pool: testVolume('any').pool, disks: [{ slot: 0 }] };
const failure = (message: string) => ({ outcome: 'failed', message: expect.stringContaining(message) });

describe.skipIf(installedQemu === null || installedRestic === null)('backup verification', () => {
  it('passes only a bootable and intact backup, and leaves nothing behind', { timeout: 200_000 }, async () => {
    const node = await openBackupNode();
    const seed = testVolume('seed', 'raw');
    writeFileSync(node.getPath(seed), randomBytes(MIB));
    const vm = node.createVmWithData(MIB, { seed });
    await node.call(vmCalls.define, vm);
    const backup = await node.backUp(vm);
    const volumes = readdirSync(join(node.dir, 'local'));
    const verify = (changes = {}) => node.call(backupCalls.verify, { ...TEST_VM, ...backup, ...changes });

    expect(await verify()).toMatchObject({ outcome: 'passed', consoleText: expect.stringContaining(TINY_GREETING) });
    await expect(verify({ maxBytes: 0 })).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
    const settings = { hardwareVersion: 2, profile: 'windows' };
    expect(await verify({ settings, disks: [{ slot: 1 }] })).toMatchObject(failure('no bootable disk'));
    expect(await verify({ treeId: '0'.repeat(64) })).toMatchObject(failure('cannot be restored'));
    expect(await verify({ snapshotId: '0'.repeat(64) })).toMatchObject(failure('cannot be restored'));

    const repository = join(node.dir, 'local/restic/repository');
    const files = readdirSync(repository, { recursive: true }).map((name) => join(repository, String(name)));
    const pack = files.find((path) => statSync(path).size > MIB) ?? '';
    const corrupt = readFileSync(pack).fill(0, 100_000, 100_016);
    rmSync(pack);
    writeFileSync(pack, corrupt);
    const corruption = { ...failure('cannot be restored'), isRepositoryCorrupt: true, packIds: [basename(pack)] };
    expect(await verify()).toMatchObject(corruption);
    // Data that counts as verified is not read back, but the boot test still notices if its own data is gone.
    const { snapshotId, treeId } = backup;
    expect(await verify({ verified: { snapshotId, treeId } })).toMatchObject({ outcome: 'passed' });
    rmSync(pack);
    expect(await verify({ verified: { snapshotId, treeId } })).toMatchObject(corruption);
    // An unavailable destination says nothing about the backup.
    renameSync(repository, `${repository}-unmounted`);
    await expect(verify()).rejects.toMatchObject({ code: 'REPOSITORY_MISSING' });

    expect(readdirSync(join(node.dir, 'local'))).toEqual(volumes);
    expect([findQemusUnder(node.dir), readdirSync(join(node.dir, 'boot-tests'))]).toEqual([[], []]);
  });

  it('is inconclusive if the boot sector only halts the CPU', { timeout: 200_000 }, async () => {
    const node = await openBackupNode();
    const vm = node.createVm();
    execFileSync('qemu-io', ['-c', 'write -P 0xfa 0 1', '-c', 'write -P 0xf4 1 400', vm.disk]);
    await node.call(vmCalls.define, vm);
    const backup = await node.backUp(vm);
    expect((await node.call(backupCalls.verify, { ...TEST_VM, ...backup })).outcome).toBe('inconclusive');
  });

  it.skipIf(!hasOvmf || !hasSwtpm)(
    'restores and boots UEFI variables and TPM state',
    { timeout: 400_000 },
    async () => {
      const node = await openBackupNode();
      const settings = { hardwareVersion: 2, firmware: 'uefi', tpm: true } as const;
      const volumes = { firmwareVars: testVolume('vars'), tpmState: testVolume('tpm') };
      const memoryBytes = 128 * MIB;
      const vm = node.createVm({ ...settings, ...volumes, memoryBytes });
      await node.call(firmwareCalls.create, { volumes });
      await writeUefiGuest(vm.disk);
      await node.call(vmCalls.start, vm);
      const terminal = await node.serial(vm);
      await expect.poll(terminal.text, { timeout: 180_000 }).toContain(TINY_GREETING);
      await node.call(vmCalls.pause, vm);
      const backup = await node.backUp(vm);

      const copies = { firmwareVars: testVolume('vars-copy'), tpmState: testVolume('tpm-copy') };
      await node.call(firmwareCalls.copy, { id: vm.id, to: copies });
      for (const kind of ['firmwareVars', 'tpmState'] as const)
        execFileSync('qemu-img', [
          'compare',
          await node.restore(backup, BACKUP_FILES[kind]),
          node.getPath(copies[kind]),
        ]);
      const result = await node.call(backupCalls.verify, { ...TEST_VM, ...backup, settings, memoryBytes });
      expect(result.outcome).toBe('passed');
    },
  );
});
