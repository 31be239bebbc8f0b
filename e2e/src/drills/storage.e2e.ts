/** Pools, images and backups of machines on three replicas that are nodes, by the commands that people type. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { describe, expect, it } from 'vitest';
import { hasQemu, nodeProcessesBelow } from '../harness/machines';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const SOON = { timeout: 90_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
const ALL = '--node quorate-0 --node quorate-1 --node quorate-2';

describe.skipIf(!hasQemu())('storage', { timeout: 240_000 }, () => {
  const present = useCluster('storage', { count: 3, founders: 3, block: 144, story: true, config });
  const at = (index: number) => present().replica(index);
  const said = async (index: number, args: string) =>
    expectSuccess(args, await at(index).quorate(args.split(' '))).stdout;
  const refused = async (index: number, args: string) => (await at(index).quorate(args.split(' '))).stderr;
  const local = (...names: string[]): string => path.join(present().dir, ...names);
  const backups = async () => ListVmBackupsOutputSchema.parse(await at(1).ask('vmBackups.list', {})).backups;
  /** Types at the console once the guest has greeted, and leaves at the first thing that it says of its disk. */
  const typed = async (name: string, keys: string): Promise<string | undefined> => {
    let text = '';
    let isTyped = false;
    const answer = (more: string): string | null => {
      text += more;
      if (isTyped) return /disk \d+\s/.test(text) ? '\u001d' : null;
      if (!text.includes('I)gnore')) return null;
      text = '';
      isTyped = true;
      return keys;
    };
    await at(1).quorate(['vm', 'console', name], { answer });
    return /disk \d+/.exec(text)?.[0];
  };

  it('has a pool of one node scanned at any replica, ten times of ten', async () => {
    await present().found();
    await expect.poll(async () => (await said(0, 'node list')).match(/ ready/g)?.length, SOON).toBe(3);
    mkdirSync(local('fast'));
    await said(0, `pool create fast --node quorate-1 --path ${local('fast')}`);
    for (let round = 0; round < 10; round += 1) {
      writeFileSync(local('fast', `${round}.raw`), 'manual');
      rmSync(local('fast', `${round - 1}.raw`), { force: true });
      const { first } = JSON.parse(await said(round % 3, 'pool scan fast --wait --json'));
      expect(first).toEqual({ appeared: [`${round}.raw`], missing: round === 0 ? [] : [`${round - 1}.raw`] });
    }
    await expect.poll(() => said(2, 'pool show fast'), SOON).toMatch(/8\.raw +quorate-1 +missing/);
    await expect.poll(() => said(2, 'pool list'), SOON).toMatch(/fast +quorate-1 .*ready/);
  });

  it('tries a shared pool, and says what it has found', async () => {
    mkdirSync(local('nas'));
    expect(await refused(1, `pool create nas ${ALL} --path ${local('nas')}`)).toContain('is not marked as shared');
    expect(await said(1, `pool create nas ${ALL} --path ${local('nas')} --shared`)).toContain(
      'file locking works across nodes',
    );
  });

  it('takes an image by upload, and leaves nothing of one that is none', async () => {
    writeFileSync(local('none.qcow2'), 'no image');
    expect(await refused(0, `image create none --file ${local('none.qcow2')}`)).toContain('IMAGE_INVALID');
    await said(0, 'vm create seed --image tiny --memory 16M --pool nas --no-start');
    const disk = readdirSync(local('nas')).find((name) => name.startsWith('seed-')) ?? '';
    execFileSync('qemu-img', ['convert', '-c', '-f', 'qcow2', '-O', 'qcow2', local('nas', disk), local('guest.qcow2')]);
    expect(await said(2, `image create guest --file ${local('guest.qcow2')}`)).toMatch(/Name +guest\nState +ready/);
    expect(JSON.parse(await said(1, 'file list --json')).files).toMatchObject([{ name: 'guest.image' }]);
  });

  it('backs a machine up by schedule while it runs, to another host', async () => {
    await said(1, 'vm create web1 --image guest --memory 16M --node quorate-0');
    expect(await refused(1, 'image delete guest --yes')).toContain('IN_USE');
    expect(await typed('web1', 'CCCW')).toBe('disk 3');
    await said(2, 'schedule set nightly --every 5s --overlap skip --kind vm.backup --payload {"vm":"web1"}');
    await expect.poll(async () => (await backups()).some(({ verification }) => verification?.passed), SOON).toBe(true);
    await said(2, 'schedule delete nightly --yes');
    expect(await said(2, 'vm backup create web1 --node quorate-2')).toMatch(/Verification +passed/);
    expect((await backups()).map(({ place }) => place)).not.toContainEqual(
      expect.objectContaining({ node: 'quorate-0' }),
    );
  });

  it('finishes a backup whose replica dies, and leaves nothing of the attempt', async () => {
    const payload = { vm: 'web1', node: 'quorate-1' };
    const asked = await said(1, `job enqueue vm.backup --payload ${JSON.stringify(payload)} --json`);
    const { id } = JSON.parse(asked).job;
    const copies = (index: number) =>
      readdirSync(path.join(at(index).dataDir, 'node', 'pools', 'local')).filter((name) => name.includes(id));
    await expect.poll(() => copies(0).length, { ...SOON, interval: 5 }).toBeGreaterThan(0);
    // The host that is to keep it: whichever replica runs the job, the attempt ends.
    await at(1).killAll();
    at(1).start();
    await said(2, `job wait ${id}`);
    // The manifest, the disk and the cloud-init seed.
    expect([copies(0), copies(1).length]).toEqual([[], 3]);
  });

  it('restores it when the machine and its host are gone', async () => {
    const [{ id } = { id: '' }] = await backups();
    await said(1, 'vm create spare --image guest --memory 16M --node quorate-1');
    await said(1, 'vm backup create spare --node quorate-0 --no-verify');
    await at(0).killAll();
    for (const { pid } of nodeProcessesBelow(at(0).dataDir)) process.kill(pid, 'SIGKILL');
    rmSync(path.join(at(0).dataDir, 'node'), { recursive: true });
    await expect.poll(async () => (await at(2).quorate(['node', 'list'])).stdout, SOON).toMatch(/quorate-0 +not.ready/);
    expect(await said(2, `vm backup restore ${id} --name web2 --node quorate-2 --start`)).toContain(
      'as VM web2 on node quorate-2. The VM is running.',
    );
    expect(await typed('web2', 'D')).toBe('disk 3');
    expect(await said(1, `vm backup show ${id}`)).toContain('| Hello from the tiny guest');
  });

  it('says what a host has of machines and of backups before it is removed', async () => {
    expect(await refused(1, 'node delete quorate-0 --yes')).toMatch(
      /quorate-0 still hosts these VMs: .*web1; node quorate-0 stores the only copy of backups of these VMs: spare/,
    );
    expect(await said(1, 'node delete quorate-0 --force --yes')).toMatch(/VMs removed from the cluster: .*web1/);
  });
});
