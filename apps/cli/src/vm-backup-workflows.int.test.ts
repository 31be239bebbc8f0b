/** In-place restores and VM backup policies from the command line, on one real replica that runs QEMU. */

import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import type { VmBackupPolicy } from '@quorate/core/api/vm-backup-policies';
import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { MIB } from '@quorate/core/units';
import { createApiHelpers } from '@quorate/daemon/main/testing/api-helpers';
import { createLocalReplica, type LocalReplica } from '@quorate/daemon/main/testing/local-replica';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { installedRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const POLL = { timeout: 30_000, interval: 100 };
const EXTENDED = { tags: ['extended'] };

let replica: LocalReplica;
let root: string;
const { listEventTypes, mutate, waitForReadyNodes } = createApiHelpers(() => replica);

const quorate = (line: string, ...args: readonly string[]) =>
  runCommand(['--socket', join(replica.dataDir, 's'), ...line.split(' '), ...args], { now: Date.now });
const outputOf = async (line: string, ...args: readonly string[]): Promise<string> => {
  const { status, out, err } = await quorate(line, ...args);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const errorOf = async (line: string, ...args: readonly string[]) =>
  (await quorate(line, ...args)).err.replace(/\s+/g, ' ');
const jsonOf = async (line: string) => JSON.parse(await outputOf(`${line} -o json`));
const getVm = (name: string): Promise<Vm> => jsonOf(`vm show ${name}`);
const getStatus = async (name: string) => (await getVm(name)).status;
const createVm = (name: string, ...args: readonly string[]) =>
  outputOf(`vm create ${name} --image tiny --memory 16M --pool fast --no-start`, ...args);
const backUp = async (vm: string): Promise<string> =>
  (await jsonOf(`backup create ${vm} --node n1 --pool vault --no-verify`)).id;

const getDiskPath = async (vm: string, slot: number): Promise<string> => {
  const { disks, unusedDisks = [] } = await getStatus(vm);
  const disk = [...disks, ...unusedDisks].find((entry) => entry.slot === slot);
  return join(root, disk?.pool ?? '', disk?.volume ?? '');
};
const writePattern = async (vm: string, slot: number, byte: number) =>
  execFileSync('qemu-io', ['-c', `write -P ${byte} 512k 64k`, await getDiskPath(vm, slot)]);
const hasPattern = async (vm: string, slot: number, byte: number) =>
  spawnSync('qemu-io', ['-rU', '-c', `read -P ${byte} 512k 64k`, await getDiskPath(vm, slot)]).status === 0;
const listDiskFiles = (vm: string) =>
  ['fast', 'slow']
    .flatMap((pool) => readdirSync(join(root, pool)))
    .filter((name) => name.includes(`${vm}-`) && name.includes('disk'));

describe.skipIf(installedQemu === null || installedRestic === null)('VM backup workflows', () => {
  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'quorate-pools-'));
    replica = await createLocalReplica('127.0.143.77', 'n1');
    // Nothing listens at this endpoint.
    const s3 = {
      endpoint: 'http://127.0.143.77:9',
      bucket: 'backups',
      access_key_id: 'test',
      secret_access_key: 'test',
      path_style: true,
    };
    await replica.serve({
      workers: { backup: { s3 } },
      node: { enabled: true, accel: 'tcg' },
      vms: { quota_disk_bytes: 1_024 * MIB },
    });
    await waitForReadyNodes(1);
    for (const pool of ['fast', 'slow', 'vault']) {
      mkdirSync(join(root, pool));
      await outputOf(`storage create ${pool} --node n1 --path ${join(root, pool)}`);
    }
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
    rmSync(root, { recursive: true, force: true });
  });

  describe('backup policies', () => {
    const YEARLY = ['--cron', '0 3 1 1 *'];
    const DESTINATION = '--node n1 --pool vault --no-verify';
    const getPolicy = (name: string): Promise<VmBackupPolicy> => jsonOf(`backup policy show ${name}`);
    const listBackupIds = async (policy: string | null): Promise<string[]> =>
      ((await jsonOf('backup list shop')).backups as VmBackup[])
        .filter((backup) => backup.policy === policy)
        .map(({ id }) => id);
    const pauseAndWait = async (name: string): Promise<void> => {
      await outputOf(`backup policy set --pause ${name} --yes`);
      await expect.poll(() => outputOf('job list --queue vms'), POLL).not.toMatch(/running|queued|retrying/);
      await expect.poll(async () => (await getPolicy(name)).status.lastRun?.pending, POLL).toBe(0);
    };
    const withUnmountedVault = async (use: () => Promise<void>): Promise<void> => {
      renameSync(join(root, 'vault'), join(root, 'unmounted'));
      await use().finally(() => renameSync(join(root, 'unmounted'), join(root, 'vault')));
    };

    it('saves nothing if the destination or the schedule is invalid', async () => {
      const create = `backup policy create bad --all-vms ${DESTINATION}`;
      await withUnmountedVault(async () => expect(await errorOf(create, ...YEARLY)).toContain('POOL_UNUSABLE'));
      expect(await errorOf(create, '--cron', '0 3 31 2 *')).toContain('INVALID_INPUT');
      expect(await errorOf(`${create} --zone Mars/Olympus`, ...YEARLY)).toContain('Mars/Olympus');
      expect(await jsonOf('backup policy list')).toMatchObject({ items: [] });
      expect((await jsonOf('job schedule list')).schedules).toEqual([]);
    });

    it('saves nothing if the object store is unreachable', EXTENDED, async () => {
      const error = await errorOf('backup policy create bad --all-vms --to object-store', ...YEARLY);
      expect(error).toContain('nothing was saved');
      expect(await jsonOf('backup policy list')).toMatchObject({ items: [] });
    });

    it('changes only the rules of the retention that a request names', async () => {
      await outputOf(`backup policy create long -l env=none --keep-monthly 6 ${DESTINATION}`, ...YEARLY);
      const { spec } = await getPolicy('long');
      expect(spec.retention).toEqual({ newest: 3, hourly: 0, daily: 7, weekly: 4, monthly: 6 });
      await mutate('vmBackupPolicies.update', { name: 'long', spec: { ...spec, retention: { daily: 0 } } });
      expect((await getPolicy('long')).spec.retention).toEqual({ ...spec.retention, daily: 0 });
      await outputOf('backup policy delete long --yes');
    });

    it('backs up the matching VMs on schedule, and reports the other VMs', async () => {
      await createVm('shop', '--label', 'env=prod');
      await createVm('scratch');
      expect(await errorOf('backup policy create far --all-vms --node n2', ...YEARLY)).toContain('NODE_UNSCHEDULABLE');
      const created = await outputOf(
        `backup policy create often -l env=prod --keep-last 1 --keep-daily 0 --keep-weekly 0 ${DESTINATION}`,
        '--cron',
        '* * * * * *',
      );
      expect(created).toMatch(/VMs +shop\n/);
      expect((await jsonOf('backup list --by-vm --without policy')).vms).toMatchObject([{ name: 'scratch' }]);
      await expect.poll(async () => (await getPolicy('often')).status.lastRun, POLL).not.toBeNull();
      await pauseAndWait('often');

      expect((await getPolicy('often')).status).toMatchObject({
        nextRunAt: null,
        lastRun: { succeeded: 1, failed: 0 },
      });
      expect(await listBackupIds('often')).toHaveLength(1);
      expect(await outputOf('backup list --by-vm --without backup')).toMatch(
        /scratch +none +none\nVMs: 2 total, 1 without a backup, 2 without a policy/,
      );
      expect(await errorOf('job schedule delete vm-backup-policy.often --yes')).toContain('cannot be changed directly');
    });

    it('applies its retention only in scheduled runs, and only to scheduled backups', EXTENDED, async () => {
      const scheduled = await listBackupIds('often');
      await backUp('shop');
      expect(await outputOf('backup policy run often')).toContain('1 succeeded');
      expect(await listBackupIds('often')).toEqual(scheduled);

      await outputOf('backup policy set --resume often');
      await expect.poll(() => listBackupIds('often'), POLL).not.toContain(scheduled[0]);
      await pauseAndWait('often');
      expect(await listBackupIds('often')).toHaveLength(1);
      expect(await listBackupIds(null)).toHaveLength(2);
    });

    it(
      'reports a failed run, and can be paused but not edited while its destination is unavailable',
      EXTENDED,
      async () => {
        await withUnmountedVault(async () => {
          expect(await errorOf('backup policy run often')).toContain('the backup of VM shop failed');
          expect(await errorOf('backup policy set often --keep-last 9')).toContain('POOL_UNUSABLE');
          expect(await outputOf('backup policy set --pause often --yes')).toMatch(
            /Retention +last 1\n[\s\S]*1 of 1 failed/,
          );
        });
      },
    );

    it('is edited and labeled as a resource, and is deleted with its schedule', EXTENDED, async () => {
      const { metadata, spec } = await getPolicy('often');
      const { resourceVersion, generation } = metadata;
      await outputOf('backup policy set often --label team=ops');
      await outputOf('backup policy set often --keep-daily 5 --zone Asia/Tokyo', ...YEARLY);
      expect(await jsonOf('backup policy show often')).toMatchObject({
        metadata: { labels: { team: 'ops' }, generation: generation + 1 },
        spec: { selector: 'env=prod', retention: { newest: 1, daily: 5 }, verify: false, isPaused: true },
      });
      await expect(
        mutate('vmBackupPolicies.update', { name: 'often', metadata: { resourceVersion }, spec }),
      ).rejects.toThrow('another request');
      expect((await jsonOf('backup policy set --resume often')).status.nextRunAt).toContain('-12-31T18:00:00');

      await outputOf('backup policy delete often --yes');
      expect((await jsonOf('job schedule list')).schedules).toEqual([]);
      expect(await listBackupIds('often')).toHaveLength(1);
      expect(await outputOf('cluster audit list')).toMatch(/vmBackupPolicies\.delete +often/);
    });
  });

  describe('an excluded disk', () => {
    it('is named by the backup, is empty in a copy, and keeps its data in place', { timeout: 180_000 }, async () => {
      await createVm('media');
      await outputOf('vm disk create media 6M --pool slow --serial FILMS --no-backup');
      await outputOf('vm disk create media 2M');
      for (const slot of [1, 2]) await writePattern('media', slot, slot);
      expect(await errorOf('vm disk set media 0 --no-backup')).toContain("it is the VM's system disk");
      await outputOf('vm disk set media 1 --iops 500');
      expect(await outputOf('vm show media')).toContain('not backed up');

      const backup: VmBackup = await jsonOf('backup create media --node n1 --pool vault');
      expect(backup).toMatchObject({
        excludedDisks: [{ slot: 1, sizeBytes: 6 * MIB }],
        verification: { outcome: 'passed', message: expect.stringContaining('the backup excludes disk 1 (6') },
      });
      expect(await outputOf(`backup show ${backup.id}`)).toMatch(/Excluded:? +disk 1/);

      expect(await errorOf(`restore ${backup.id} --name twin`)).toMatch(/Disk 1 .* is created empty in pool slow/);
      await outputOf('vm wait --restore twin');
      expect((await getStatus('twin')).disks).toMatchObject([
        { slot: 0 },
        { slot: 1, sizeBytes: 6 * MIB, serial: 'FILMS', backup: false },
        { slot: 2, sizeBytes: 2 * MIB },
      ]);
      expect([await hasPattern('twin', 1, 0), await hasPattern('twin', 2, 2)]).toEqual([true, true]);

      // The backup decides what a restore keeps, and not the current setting.
      await outputOf('vm disk set media 1 --backup');
      const path = await getDiskPath('media', 1);
      for (const slot of [1, 2]) await writePattern('media', slot, 9);
      expect(await errorOf(`restore ${backup.id} --in-place --yes`)).toMatch(/Disk 1 .* keeps its current data/);
      await outputOf('vm wait --restore media');
      await expect.poll(() => listDiskFiles('media'), POLL).toHaveLength(3);
      expect((await getStatus('media')).disks.map(({ backup }) => backup)).toEqual([undefined, undefined, undefined]);
      expect(await getDiskPath('media', 1)).toBe(path);
      expect([await hasPattern('media', 1, 9), await hasPattern('media', 2, 2)]).toEqual([true, true]);

      await outputOf('vm disk detach media 1');
      await outputOf('vm disk delete media 1 --yes');
      expect(await errorOf(`restore ${backup.id} --in-place --yes --copy-first`)).toContain('is created empty');
      expect([await hasPattern('media', 1, 0), await hasPattern('media', 2, 2)]).toEqual([true, true]);
      await outputOf('vm delete media twin --yes');
    });

    it('follows a manifest in both directions', async () => {
      const apply = async (data: object) => {
        const disks = [{ pool: 'fast' }, { size: '1MiB', ...data }];
        const spec = { image: 'tiny', memory: '16MiB', powerState: 'stopped', disks };
        const path = join(root, 'cache.yaml');
        writeFileSync(
          path,
          JSON.stringify({ apiVersion: 'quorate/v1', kind: 'VM', metadata: { name: 'cache' }, spec }),
        );
        await outputOf(`apply -f ${path} --wait`);
        expect((await quorate(`apply --diff -f ${path}`)).status).toBe(0);
        return (await getVm('cache')).spec.disks[1]?.backup;
      };
      expect(await apply({ backup: false })).toBe(false);
      expect(await apply({ backup: true })).toBeUndefined();
      expect(await apply({ backup: false })).toBe(false);
      await outputOf('vm delete cache --yes');
    });
  });

  describe('restore in place', () => {
    it('replaces a corrupt disk, keeps the identity and settings, and deletes the old volume', async () => {
      await createVm('web');
      await writePattern('web', 0, 1);
      const backup = await backUp('web');
      await outputOf('vm label web tier=gold');
      await outputOf('vm set web --memory 32M');
      await outputOf('vm snapshot create web later');
      const { metadata, spec, status } = await getVm('web');
      writeFileSync(await getDiskPath('web', 0), 'corrupt');

      const restore = `restore ${backup} --in-place`;
      expect(await errorOf(`${restore} --yes`)).toContain('deletes these snapshots of VM web: later');
      await expect(mutate('vmBackups.restoreInPlace', { id: backup, deleteSnapshots: true })).rejects.toThrow(
        'requires confirmation',
      );
      expect(await outputOf(`${restore} --delete-snapshots --start --yes`)).toContain('The VM is running.');
      await outputOf('vm wait --restore web');

      const restored = await getVm('web');
      expect(restored).toMatchObject({
        metadata: { id: metadata.id, labels: metadata.labels },
        spec: { memory: spec.memory },
        status: { nics: status.nics, state: 'running', snapshots: [] },
      });
      expect(await hasPattern('web', 0, 1)).toBe(true);
      await expect.poll(() => listDiskFiles('web'), POLL).toEqual([restored.status.disks[0]?.volume]);
      expect(await listEventTypes('web')).toContain('vm.restored');
      expect(await errorOf(`${restore} --yes`)).toContain('must be stopped');
      await outputOf('vm delete web --yes');
    });

    it('keeps the backup and the old disks while the copy cannot finish, and is undone', EXTENDED, async () => {
      await createVm('wiki', '--disk', '8M');
      writeFileSync(join(root, 'random'), randomBytes(4 * MIB));
      execFileSync('qemu-io', ['-c', `write -s ${join(root, 'random')} 2M 4M`, await getDiskPath('wiki', 0)]);
      const backup = await backUp('wiki');
      await writePattern('wiki', 0, 7);
      const oldFiles = listDiskFiles('wiki');
      const files = readdirSync(join(root, 'vault'), { recursive: true }).map((name) => join(root, 'vault', `${name}`));
      const pack = files.find((path) => statSync(path).size > 3 * MIB) ?? expect.fail('no pack has the random data');
      const intact = readFileSync(pack);
      const replacePack = (content: Buffer): void => {
        rmSync(pack);
        writeFileSync(pack, content);
      };
      replacePack(Buffer.from(intact).fill(0, 2 * MIB, 2 * MIB + 100));

      await outputOf(`restore ${backup} --in-place --yes`);
      expect(await errorOf('vm wait --restore wiki')).toMatch(/INSTANT_RESTORE_FAILED.*quorate restore --undo wiki/s);
      expect(await getStatus('wiki')).toMatchObject({ restore: { backup, state: 'failed', canUndo: true } });
      expect(await errorOf(`backup delete ${backup} --yes`)).toContain('VM wiki is still being restored');
      for (const command of [
        'snapshot create wiki now',
        'clone wiki copy',
        'resize wiki 16M',
        'migrate wiki --pool slow',
      ])
        expect(await errorOf(`vm ${command}`), command).toContain('is still being restored');

      await outputOf('restore --undo wiki --yes');
      replacePack(intact);
      expect(await hasPattern('wiki', 0, 7)).toBe(true);
      await expect.poll(() => listDiskFiles('wiki'), POLL).toEqual(oldFiles);
      expect(await errorOf('restore --undo wiki --yes')).toContain('has no earlier disks');
      await outputOf('vm delete wiki --yes');
    });

    it('handles disks that were added, deleted or resized, and keeps each disk in its pool', EXTENDED, async () => {
      await createVm('db');
      for (const slot of [1, 2]) {
        await outputOf('vm disk create db 4M --pool slow');
        await writePattern('db', slot, slot);
      }
      const backup = await backUp('db');
      await outputOf('vm disk create db 2M');
      await writePattern('db', 3, 3);
      await writePattern('db', 1, 9);
      await outputOf('vm resize db 8M --disk 1');
      await outputOf('vm disk detach db 2');
      await outputOf('vm disk delete db 2 --yes');
      await outputOf('vm set db --profile emulated');

      const preview = await errorOf(`restore ${backup} --in-place`);
      expect(preview).toMatch(
        /Disk 1 .* from 8.* to 4.*Disk 2 .* created in pool slow.*Disk 3 .* detached.*"Profile" has changed/,
      );
      expect(await hasPattern('db', 1, 9)).toBe(true);
      await outputOf(`restore ${backup} --in-place --yes --copy-first`);

      expect(await getStatus('db')).toMatchObject({
        state: 'stopped',
        disks: [{ pool: 'fast' }, { pool: 'slow', sizeBytes: 4 * MIB }, { slot: 2, pool: 'slow' }],
        unusedDisks: [{ slot: 3 }],
      });
      for (const slot of [1, 2, 3]) expect(await hasPattern('db', slot, slot)).toBe(true);
      await outputOf('vm delete db --yes');
      expect(listDiskFiles('db')).toEqual([]);
    });

    it(
      'changes nothing if the backup is unreadable, exceeds the quota or belongs to another VM',
      EXTENDED,
      async () => {
        await createVm('mail');
        await outputOf('vm disk create mail 8M');
        const restore = `restore ${await backUp('mail')} --in-place --yes --copy-first`;
        await writePattern('mail', 0, 7);
        const files = listDiskFiles('mail');
        renameSync(join(root, 'vault'), join(root, 'unmounted'));
        const { status } = await quorate(restore);
        renameSync(join(root, 'unmounted'), join(root, 'vault'));
        expect(status).not.toBe(0);
        expect(await hasPattern('mail', 0, 7)).toBe(true);
        await expect.poll(() => listDiskFiles('mail'), POLL).toEqual(files);

        await outputOf('vm disk detach mail 1');
        await outputOf('vm disk delete mail 1 --yes');
        await createVm('large', '--disk', '1020M');
        expect(await errorOf(restore)).toContain('QUOTA_EXCEEDED');
        await outputOf('vm delete large --yes');

        await outputOf('vm delete mail --yes');
        await createVm('mail');
        expect(await errorOf(restore)).toContain('no longer exists');
        await outputOf('vm delete mail --yes');
      },
    );
  });
});
