/** Tests storage pools, images and VM backups through the CLI, on three real replicas that are also nodes. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListVmBackupsOutputSchema, VmBackupTaskSchema } from '@quorate/core/api/vm-backups';
import { describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';

const POLL = { timeout: 90_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
const ALL_NODES = '--node quorate-0 --node quorate-1 --node quorate-2';

describe.skipIf(!hasQemu())('storage', { timeout: 240_000 }, () => {
  const getCluster = useCluster('storage', { count: 3, founders: 3, block: 144, story: true, config });
  const replicaAt = (index: number) => getCluster().replica(index);
  const runCli = async (index: number, args: string) =>
    expectSuccess(args, await replicaAt(index).quorate(args.split(' '))).stdout;
  const getCliError = async (index: number, args: string) => (await replicaAt(index).quorate(args.split(' '))).stderr;
  const localPath = (...names: string[]): string => path.join(getCluster().dir, ...names);
  const backups = async () => ListVmBackupsOutputSchema.parse(await replicaAt(1).query('vmBackups.list', {})).backups;
  /**
   * Types keys on the VM's console after the guest's greeting, and returns the first "disk N" line that the guest
   * prints.
   */
  const typeOnConsole = async (name: string, keys: string): Promise<string | undefined> => {
    let text = '';
    let isTyped = false;
    const respondToOutput = (chunk: string): string | null => {
      text += chunk;
      if (isTyped) return /disk \d+\s/.test(text) ? '\u001d' : null;
      if (!text.includes('I)gnore')) return null;
      text = '';
      isTyped = true;
      return keys;
    };
    await replicaAt(1).quorate(['vm', 'console', name], { respondToOutput });
    return /disk \d+/.exec(text)?.[0];
  };

  it('scans a single-node pool through any replica, ten times in a row', async () => {
    await getCluster().bootstrap();
    await expect.poll(async () => (await runCli(0, 'node list')).match(/ ready/g)?.length, POLL).toBe(3);
    mkdirSync(localPath('fast'));
    await runCli(0, `storage create fast --node quorate-1 --path ${localPath('fast')}`);
    for (let round = 0; round < 10; round += 1) {
      writeFileSync(localPath('fast', `${round}.raw`), 'manual');
      rmSync(localPath('fast', `${round - 1}.raw`), { force: true });
      const { first } = JSON.parse(await runCli(round % 3, 'storage scan fast --wait --json'));
      expect(first).toEqual({ discovered: [`${round}.raw`], missing: round === 0 ? [] : [`${round - 1}.raw`] });
    }
    await expect.poll(() => runCli(2, 'storage show fast'), POLL).toMatch(/8\.raw +quorate-1 +missing/);
    await expect.poll(() => runCli(2, 'storage list'), POLL).toMatch(/fast +quorate-1 .*ready/);
  });

  it('probes a shared pool and reports the result', async () => {
    mkdirSync(localPath('nas'));
    expect(await getCliError(1, `storage create nas ${ALL_NODES} --path ${localPath('nas')}`)).toContain(
      'is not marked as shared',
    );
    expect(await runCli(1, `storage create nas ${ALL_NODES} --path ${localPath('nas')} --shared`)).toContain(
      'file locking works across hosts',
    );
  });

  it('creates an image from an upload, and leaves nothing behind for an invalid image', async () => {
    writeFileSync(localPath('none.qcow2'), 'no image');
    expect(await getCliError(0, `image create none --file ${localPath('none.qcow2')}`)).toContain('IMAGE_INVALID');
    await runCli(0, 'vm create seed --image tiny --memory 16M --pool nas --no-start');
    const disk = readdirSync(localPath('nas')).find((name) => name.startsWith('seed-')) ?? '';
    execFileSync('qemu-img', [
      'convert',
      '-c',
      '-f',
      'qcow2',
      '-O',
      'qcow2',
      localPath('nas', disk),
      localPath('guest.qcow2'),
    ]);
    expect(await runCli(2, `image create guest --file ${localPath('guest.qcow2')}`)).toMatch(
      /Name +guest\nState +ready/,
    );
    await expect.poll(() => runCli(1, 'image show guest'), POLL).toContain('survives the loss of any one host');
    expect(JSON.parse(await runCli(1, 'file list --json')).files).toEqual([]);
  });

  it('backs up a running VM to another node on a schedule', async () => {
    await runCli(1, 'vm create web1 --image guest --memory 16M --node quorate-0');
    expect(await getCliError(1, 'image delete guest --yes')).toContain('IN_USE');
    expect(await typeOnConsole('web1', 'CCCW')).toBe('disk 3');
    await runCli(2, 'job schedule set nightly --every 5s --overlap skip --kind vm.backup --payload {"vm":"web1"}');
    await expect
      .poll(async () => (await backups()).some(({ verification }) => verification?.outcome === 'passed'), POLL)
      .toBe(true);
    await runCli(2, 'job schedule delete nightly --yes');
    expect(await runCli(2, 'backup create web1 --node quorate-2')).toMatch(/Verification +passed/);
    expect((await backups()).map(({ place }) => place)).not.toContainEqual(
      expect.objectContaining({ node: 'quorate-0' }),
    );
  });

  it('keeps using the same node by default, so that backups are incremental', async () => {
    const backUp = async (replica: number) =>
      JSON.parse(await runCli(replica, 'backup create web1 --no-verify --json'));
    const { repository } = await backUp(0);
    for (const replica of [1, 2]) expect(await backUp(replica)).toMatchObject({ repository, isIncremental: true });
  });

  it('copies a backup from a node to a shared pool, and manages that repository', async () => {
    const copy = JSON.parse(await runCli(0, `backup copy ${(await backups())[0]?.id} --pool nas --json`));
    expect(await runCli(1, 'backup create web1 --pool nas --node quorate-2 --no-verify')).toContain(copy.repository);
    expect(await runCli(1, `backup delete ${copy.id} --yes`)).toContain('Deleted VM backup');
    await runCli(2, `backup repository prune ${copy.repository}`);
    await runCli(0, `backup delete --undo ${copy.id}`);
    await runCli(1, `backup verify ${copy.id}`);
    await runCli(1, `backup delete ${copy.id} --yes`);
    const purge = ['backup', 'purge', copy.id, '--confirm', 'purge', '--config', replicaAt(0).configFile];
    expect((await replicaAt(0).quorated(purge)).stdout).toContain('1 VM backup.');
    expect(await runCli(2, `backup repository prune ${copy.repository}`)).toContain('Freed');
    expect(await runCli(0, `backup repository check ${copy.repository} --read-data`)).toContain('has no errors');
    expect(await runCli(1, 'backup repository list')).toMatch(/pool nas +1 .*passed/);
    expect(await runCli(1, `backup repository password ${copy.repository}`)).toMatch(/^[0-9a-f]{64}\n$/);
    const { text: metrics } = await replicaAt(2).call({ path: '/metrics', token: getCluster().adminToken() });
    expect(metrics).toContain(`quorate_vm_backup_repository_intact{repository="${copy.repository}"} 1`);
    expect(metrics).toMatch(/^quorate_vm_backup_latest_timestamp_seconds\{vm="web1"\} [1-9]/m);
  });

  it('finishes a backup after the replica that stores it crashes', async () => {
    const request = { vm: 'web1', node: 'quorate-1' };
    // The frozen destination keeps the backup from finishing before the crash.
    process.kill(replicaAt(1).pid() ?? expect.fail('quorate-1 is not running'), 'SIGSTOP');
    const { id } = VmBackupTaskSchema.parse(await replicaAt(2).mutate('vmBackups.create', request));
    await expect.poll(() => replicaAt(2).query('jobs.show', { id }), POLL).not.toMatchObject({ phase: 'queued' });
    await replicaAt(1).killAll();
    replicaAt(1).start();
    await runCli(2, `job wait ${id}`);
    await replicaAt(1).waitReady();
    expect((await backups())[0]).toMatchObject({ id, verification: { outcome: 'passed' } });
  });

  it('restores a backup after the VM and its host are lost', async () => {
    const [{ id } = { id: '' }] = await backups();
    await runCli(1, 'vm create spare --image guest --memory 16M --node quorate-1');
    const spare = JSON.parse(await runCli(1, 'backup create spare --node quorate-2 --no-verify --json'));
    await runCli(1, `backup copy ${spare.id} --node quorate-0`);
    await runCli(1, `backup delete ${spare.id} --yes`);
    await replicaAt(0).killAll();
    for (const { pid } of findNodeProcesses(replicaAt(0).dataDir)) process.kill(pid, 'SIGKILL');
    rmSync(path.join(replicaAt(0).dataDir, 'node'), { recursive: true });
    await expect
      .poll(async () => (await replicaAt(2).quorate(['node', 'list'])).stdout, POLL)
      .toMatch(/quorate-0 +not.ready/);
    expect(await runCli(2, `restore ${id} --name web2 --node quorate-2 --start`)).toContain(
      'as VM web2 on host quorate-2. The VM is running.',
    );
    expect(await typeOnConsole('web2', 'D')).toBe('disk 3');
    expect(await runCli(1, `backup show ${id}`)).toContain('| Hello from the tiny guest');
  });

  it("lists a node's VMs and backups before the node is removed", async () => {
    expect(await getCliError(1, 'host remove quorate-0 --yes')).toMatch(
      /quorate-0 still has these VMs: .*web1\. quorate-0 stores the only copy of backups of these VMs: spare/,
    );
    expect(await runCli(1, 'host remove quorate-0 --force --yes')).toMatch(/VMs removed from the cluster: .*web1/);
  });
});
