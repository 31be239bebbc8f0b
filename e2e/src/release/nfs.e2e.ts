/**
 * Tests VM disks on NFS 3, 4.1 and 4.2, with and without root_squash, on a real host with the packaged agent. The steps
 * share the host and the NFS server, because every boot takes a long time under emulation.
 */

import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { NFS_EXPORT_OPTIONS, NFS_MOUNT_OPTIONS, NFS_OWNER_ID } from '@quorate/core/nodes/pool-file-system';
import { MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { addLinuxImage, LINUX_GUEST } from '../harness/linux-guests';
import { createVmHelpers } from '../harness/node-host';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { NfsServer, RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';
import { expectSuccess } from '../harness/run-command';

type Share = { readonly pool: string; readonly mount: string; readonly options: string; readonly owner?: string };

const O_DIRECT = 0o40000;
const TINY = '--image tiny --memory 16M --network none';
const NO_SQUASH = { options: 'rw,sync,no_root_squash' };
const SQUASH = { options: 'rw,sync,root_squash', owner: 'nobody' };
/** The settings that the guide and the error messages recommend. */
const RECOMMENDED = { mount: NFS_MOUNT_OPTIONS, options: NFS_EXPORT_OPTIONS, owner: String(NFS_OWNER_ID) };

const WORKING = [
  { pool: 'v42', version: '4.2', mount: 'defaults', ...NO_SQUASH },
  { pool: 'v42-squash', version: '4.2', ...RECOMMENDED },
  { pool: 'v41', version: '4.1', mount: 'vers=4.1', ...NO_SQUASH },
  { pool: 'v41-squash', version: '4.1', mount: 'vers=4.1', ...SQUASH },
  { pool: 'v3', version: '3', mount: 'vers=3', ...NO_SQUASH },
  { pool: 'v3-squash', version: '3', mount: 'vers=3', ...SQUASH },
];
const BAD_EXPORTS = [
  { pool: 'root-owned', options: 'rw,sync', reason: 'With root_squash' },
  { pool: 'all-squash', options: 'rw,sync,all_squash', owner: 'nobody', reason: 'can read the disks of other VMs' },
  { pool: 'subtree', options: 'rw,sync,no_root_squash,subtree_check', reason: "a VM's user cannot" },
];

describe('VM disks on NFS', { timeout: 4 * STEP_TIMEOUT_MS }, () => {
  const getHosts = useRealHosts('nfs', { block: 172, story: true });
  let nfs: NfsServer;
  let host: RealNode;

  const replica = () => getHosts().cluster.replica(0);
  const getVm = (name: string) => createVmHelpers(replica()).vm(name);
  const tryCli = (command: string) => replica().quorate(command.split(' '), { timeoutMs: STEP_TIMEOUT_MS });
  const cli = async (command: string): Promise<string> => {
    const result = await tryCli(command);
    expectSuccess(command, result);
    return result.stdout;
  };
  const readError = async (command: string) => (await tryCli(command)).stderr.replaceAll(/\s+/g, ' ');
  /** Exports and mounts a directory, and returns the command that creates its pool. */
  const share = async ({ pool, mount, ...settings }: Share): Promise<string> => {
    await host.mountNfs(await nfs.addExport(pool, settings), `/mnt/${pool}`, mount);
    return `storage create ${pool} --shared --path /mnt/${pool} --node h1`;
  };

  /** Runs qemu-io commands in the VM's process, through the device of a disk, and expects that they succeed. */
  const runIo = async (name: string, slot: number, commands: readonly string[]): Promise<void> => {
    const { id } = (await getVm(name)).metadata;
    for (const command of commands) {
      const line = `qemu-io -d disk-device${slot}/virtio-backend "${command}"`;
      expect(await host.qmp(id, 'human-monitor-command', { 'command-line': line })).toBe('');
    }
    const log = await host.run(`tail -n ${3 * commands.length} ${host.getVmDir(id)}/qemu.log`);
    expect(log).not.toContain('failed');
    expect(log).toContain('bytes at offset');
  };

  /** Expects that the VM uses direct I/O, and that its user can open no disk by its path, even outside the sandbox. */
  const expectDirectAndPrivate = async (name: string, pool: string): Promise<void> => {
    const { pid, disks } = (await getVm(name)).status;
    for (const { volume } of disks) {
      const file = `/mnt/${pool}/${volume}`;
      const output = await host.run(`cd /proc/${pid}; uid=$(stat -c %u .)
        grep flags fdinfo/$(find fd -lname ${file} -printf '%f' -quit)
        setpriv --reuid=$uid --regid=$uid --clear-groups sh -c 'true <${file}; true >>${file}; true' 2>&1`);
      expect(Number.parseInt(/\d+/.exec(output)?.[0] ?? '', 8) & O_DIRECT).toBe(O_DIRECT);
      expect(output.match(/Permission denied/g)).toHaveLength(2);
    }
  };

  const testDisks = async (settings: (typeof WORKING)[number]): Promise<void> => {
    const { pool, version } = settings;
    const vm = `on-${pool}`;
    expect(await cli(await share(settings))).toContain(`(NFS ${version}`);
    await cli(`vm create ${vm} ${TINY} --disk 64M --pool ${pool}`);
    await cli(`vm disk create ${vm} 64M`);
    await expectDirectAndPrivate(vm, pool);
    for (const slot of [0, 1]) await runIo(vm, slot, ['write -P 1 8197k 1k']);

    const file = `/srv/${pool}/${(await getVm(vm)).status.disks[1]?.volume}`;
    await runIo(vm, 1, ['write -f -P 2 16M 2M', 'discard 16M 2M', 'read -P 0 16M 2M']);
    // Only NFS 4.2 can punch holes.
    if (version === '4.2') expect(512 * Number(await nfs.run(`stat -c %b ${file}`))).toBeLessThan(MIB);

    await cli(`vm snapshot create ${vm} before --memory`);
    await cli(`vm resize ${vm} 2G --disk 1`);
    await runIo(vm, 1, ['write -P 3 8197k 1k', 'write -P 3 1500M 4k']);
    await cli(`vm snapshot revert ${vm} before --yes`);
    expect(await getVm(vm)).toMatchObject({ status: { state: 'running', detail: null } });
    await runIo(vm, 1, ['read -P 1 8197k 1k', 'write 32M 4k']);
    await cli(`vm stop ${vm} --force`);
  };

  it('have a server and a node', async () => {
    const { cluster, addNfsServer, addNode } = getHosts();
    await cluster.bootstrap();
    [nfs, host] = await Promise.all([addNfsServer(), addNode('h1')]);
  });

  for (const settings of WORKING)
    it(`support writes, discards and reverts, and stay private, in pool ${settings.pool}`, () => testDisks(settings));

  it('cannot be stored on an unsafe export, and the error shows an export that works', async () => {
    for (const { reason, ...settings } of BAD_EXPORTS) {
      const error = await readError(await share({ ...settings, mount: 'defaults' }));
      expect(error).toContain(reason);
      expect(error).toContain(`/srv/${settings.pool} NODES(${NFS_EXPORT_OPTIONS})`);
      expect(await nfs.run(`ls -A /srv/${settings.pool}`)).toBe('');
    }
  });

  it('cannot be stored on an unsafe mount, and the error shows a mount command that works', async () => {
    for (const [pool, mount] of Object.entries({ soft: 'soft', nolock: 'vers=3,nolock' })) {
      const error = await readError(await share({ pool, mount, ...NO_SQUASH }));
      expect(error).toContain(`mount -t nfs -o ${NFS_MOUNT_OPTIONS} ${nfs.address}:/srv/${pool} /mnt/${pool}`);
    }
  });

  it('boot Linux on a default mount', async () => {
    await addLinuxImage(replica());
    await cli(`vm create linux --image ${LINUX_GUEST.image} --memory 128M --disk 1G --network none --pool v42`);
    const write = 'echo stored | dd of=/dev/vda bs=512 seek=1000001 conv=sync,notrunc,fsync && echo $((6 * 7))';
    expect(await host.runInGuest((await getVm('linux')).metadata.id, write)).toContain('42');
    expect(await getVm('linux')).toMatchObject({ status: { state: 'running', detail: null } });
    await cli('vm delete linux --yes');
  });

  it('can be imported, moved, cloned, backed up and restored with root_squash', async () => {
    const file = path.join(getHosts().cluster.dir, 'blank.vmdk');
    execFileSync('qemu-img', ['create', '-q', '-f', 'vmdk', file, '64M']);
    await cli(`image create blank --file ${file} --pool v42-squash`);
    await cli('vm migrate on-v3-squash --pool v42-squash');
    await cli('vm clone on-v3-squash copy --start');
    await runIo('copy', 1, ['write -P 4 40M 4k']);
    await cli('host set --trust h1');
    await cli('backup create copy --pool v41-squash --no-verify');
    await cli('vm delete copy --yes');
    const { backups } = ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', { vm: 'copy' }));
    await cli(`restore ${backups[0]?.id} --start`);
    await runIo('copy', 1, ['read -P 4 40M 4k', 'write -P 5 48M 4k']);
    await cli('vm wait --restore copy');
    await runIo('copy', 1, ['read -P 4 40M 4k', 'read -P 5 48M 4k']);
    await cli('vm delete copy --yes');
  });

  it('include UEFI variables and TPM state in a snapshot with root_squash', async () => {
    // QEMU 10.0.13, which emulates the test host, has aborted in this step. The VM runs without KVM, because this step
    // tests only the access to the VM's files.
    const firmware = '--firmware uefi --tpm --emulate';
    await cli(`vm create uefi --memory 128M --disk 64M --network none ${firmware} --pool v42-squash`);
    await cli('vm snapshot create uefi before --memory');
    await cli('vm snapshot revert uefi before --yes');
    expect(await getVm('uefi')).toMatchObject({ status: { state: 'running', detail: null } });
    await cli('vm delete uefi --yes');
  });

  it('of HA VMs are rejected on NFS 3, also after a remount', async () => {
    const reason = "NFS 3 may accept a failed host's delayed writes";
    await cli('vm set on-v41 --ha');
    const commands = [
      `vm create steady ${TINY} --pool v3 --ha`,
      'vm set on-v3 --ha',
      'vm disk create on-v41 64M --pool v3',
      'vm migrate on-v41 --pool v3',
    ];
    for (const command of commands) expect(await readError(command), command).toContain(reason);
    await host.run(`umount -l /mnt/v41; mount -o vers=3 ${nfs.address}:/srv/v41 /mnt/v41`);
    expect(await readError('vm start on-v41')).toContain(reason);
    const isReported = async () =>
      JSON.stringify(await replica().query('cluster.status')).includes('POOL_MOUNT_UNSAFE');
    await getHosts().waitFor(isReported, 'the health check for the unsafe mount');
  });
});
